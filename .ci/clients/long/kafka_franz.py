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


def main(records="2000", pattern="^Test"):
    program = go("kgo", "test", "-c", "-vet=off", PACKAGE)
    sources = subprocess.check_output(["go", "list", "-f", "{{.Dir}}", PACKAGE], cwd=SOURCES / "go", text=True).strip()
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node:
        environment = {"KGO_LOG_LEVEL": "none", **os.environ, "KGO_SEEDS": node.kafka_address, "KGO_TEST_RF": "1", "KGO_TEST_RECORDS": records}
        command = [program, "-test.v", "-test.parallel=4", "-test.timeout=20m", "-test.run", pattern, "-test.skip", f"^({'|'.join(EXCEPTIONS)})$"]
        results = {"PASS": set(), "FAIL": set(), "SKIP": set()}
        with subprocess.Popen(command, cwd=sources, env=environment, stdout=subprocess.PIPE, text=True, errors="replace") as tests:
            for line in tests.stdout:
                print(line, end="", flush=True)
                if found := re.match(r" *--- (\w+): (\S+)", line):
                    results[found[1]].add(found[2])
        assert tests.returncode == 0 and results["PASS"], f"{node.last_log()}\nfailed: {sorted(results['FAIL'])}"
        assert not results["SKIP"], f"skipped: {sorted(results['SKIP'])}"
        node.stop()
    passed = [name for name in results["PASS"] if "/" not in name]
    print(f"franz-go: ok, {len(passed)} tests passed, {len(EXCEPTIONS)} exceptions")


main(*sys.argv[1:])
