"""The tests of franz-go's `pkg/kgo` against one node. Usage: kafka_franz.py [records] [pattern of tests]"""

import os
import re
import subprocess
import sys
import tempfile

from common import Node
from kafka_drivers import go
from kafka_java import SOURCES

PACKAGE = "github.com/twmb/franz-go/pkg/kgo"
# Tests that are not run, each with the reason. No other may skip itself.
EXCEPTIONS = {
    "TestConsumeRegex": "needs the topic __consumer_offsets",
    "TestConsumeRegexShareSkipsInternal": "needs the topic __consumer_offsets",
    "Test848RegexBrokerResolves": "needs the topic __consumer_offsets",
    "TestIssueFetchLargerThanBrokerMaxReadBytes": "needs a batch of more than 5 MiB",
    "TestIssueProduceBrokerTooOldFailsRecords": "skips itself if Produce 2 is listed, as it is for older versions of librdkafka",
    "TestOAuthAuth": "needs a broker that accepts unsigned tokens",
    "TestSCRAMAuth": "needs a second port with a login",
    "TestSCRAMAuthBadCredentials": "needs a second port with a login",
}
# In these, a member that is about to quit does not commit the partitions that it loses. Its records are read twice if a rebalance
# reaches it within its first second, which needs faster rebalances than Kafka's and a busy machine. They get a second attempt.
RACY = r"TestGroupETL(/.*/848.*)?"


def run(program, sources, environment, pattern):
    """Returns the names of the tests by their results."""
    command = [program, "-test.v", "-test.parallel=4", "-test.timeout=20m", "-test.run", pattern, "-test.skip", f"^({'|'.join(EXCEPTIONS)})$"]
    results = {"PASS": set(), "FAIL": set(), "SKIP": set()}
    with subprocess.Popen(command, cwd=sources, env=environment, stdout=subprocess.PIPE, text=True, errors="replace") as tests:
        for line in tests.stdout:
            print(line, end="", flush=True)
            if found := re.match(r" *--- (\w+): (\S+)", line):
                results[found[1]].add(found[2])
    assert results["FAIL"] or (tests.returncode == 0 and results["PASS"]), f"the tests ended with {tests.returncode}"
    return results


def main(records="2000", pattern="^Test"):
    program = go("kgo", "test", "-c", "-vet=off", PACKAGE)
    sources = subprocess.check_output(["go", "list", "-f", "{{.Dir}}", PACKAGE], cwd=SOURCES / "go", text=True).strip()
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node:
        environment = {"KGO_LOG_LEVEL": "none", **os.environ, "KGO_SEEDS": node.kafka_address, "KGO_TEST_RF": "1", "KGO_TEST_RECORDS": records}
        results = run(program, sources, environment, pattern)
        is_repeated = len(results["FAIL"]) > 1 and all(re.fullmatch(RACY, name) for name in results["FAIL"])
        if is_repeated:
            again = run(program, sources, environment, "^TestGroupETL$")
            results.update(FAIL=again["FAIL"], PASS=results["PASS"] | again["PASS"])
        assert not results["FAIL"], f"{node.last_log()}\nfailed: {sorted(results['FAIL'])}"
        assert not results["SKIP"], f"skipped: {sorted(results['SKIP'])}"
        node.stop()
    passed = [name for name in results["PASS"] if "/" not in name]
    print(f"franz-go: ok, {len(passed)} tests passed, {len(EXCEPTIONS)} exceptions" + is_repeated * ", TestGroupETL at its second attempt")


main(*sys.argv[1:])
