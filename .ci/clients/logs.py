"""The logs of three nodes at the default level, while one is suspended for 20 s and then one is cut off for 20 s.

Each change of state has a line, and neither repeats nor many topics flood the log. Usage: logs.py [topics [directory to keep]]
"""

import collections
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pulsar

from drill_cluster import TOPIC_PATH, Seawall
from drills import isolated, prepare_machine
from kafka_kit import PATIENCE, until
from secured import admin_url, pulsar_url
from three_nodes import QUIET

FAULT_SECONDS = 20
# As in src/telemetry/repeats.rs: three lines and a summary in each interval.
INTERVAL_SECONDS, LINES_MAX = 10, 4
SUBJECT = r"\b(?:address|bookie|broker|bundle|epoch|member|protocol|source|term)=\S+"
# The lines of the other nodes, and of the node itself, during a fault and after it.
OTHERS_DURING = ["new metadata leader", "metadata member lost", "bookie unreachable", "bookie no longer registered",
                 "broker no longer registered", "ledgers are under-replicated", "bundle taken"]
OTHERS_AFTER = ["metadata member is back", "bookie registered", "broker registered", "repair begun", "repair finished"]
SESSIONS = [line for role in ("broker", "bookie") for line in (f"the {role}'s metadata session has expired", f"the {role} has a new metadata session")]
OWN = {"SIGSTOP": ([], ["this process did not run", *SESSIONS]),
       "partition": (["no metadata quorum", "broker not ready"], ["metadata quorum is back", "broker ready again", *SESSIONS])}


def publish(cluster, topics):
    """Publishes to all topics in turn, until the process ends."""
    client = pulsar.Client(pulsar_url(node.host for node in cluster.nodes), operation_timeout_seconds=PATIENCE, logger=QUIET,
                           **cluster.security.pulsar_options())
    create = lambda number: client.create_producer(f"t{number}", batching_enabled=False, send_timeout_millis=0)
    with ThreadPoolExecutor(8) as pool:
        producers = list(pool.map(create, range(topics)))
    for producer in producers:
        producer.send(b"first")

    def run(_keeps=client):
        while True:
            for producer in producers:
                producer.send_async(b"message", lambda *_: None)
                time.sleep(max(0.005, 2 / topics))

    threading.Thread(target=run, daemon=True).start()


def check_fault(cluster, fault, topics):
    victim = cluster.choose_victim([f"t{number}" for number in range(20)], leads=True)
    others = cluster.others(victim)
    began, starts = time.monotonic(), {node: len(node.log.read_text()) for node in cluster.nodes}
    log = lambda nodes: "".join(node.log.read_text()[starts[node]:] for node in nodes)

    def expect(nodes, messages):
        missing = lambda: [words for words in messages if words not in log(nodes)]
        until(lambda: not missing(), lambda: f"{fault}: no line {missing()} in\n{log(nodes)}", PATIENCE + topics, pause=0.5)

    if fault == "SIGSTOP":
        victim.process.send_signal(signal.SIGSTOP)
    else:
        victim.firewall(f"ip saddr {{ {', '.join(node.host for node in others)} }} drop")
        for node in others:
            node.firewall(f"ip saddr {victim.host} drop")
    time.sleep(FAULT_SECONDS)
    # Bundles move on a lookup, for which the client would wait until its connection times out.
    for number in range(20):
        cluster.security.request(f"{admin_url(others[0].host)}/lookup/v2/topic/{TOPIC_PATH}/t{number}", timeout=PATIENCE)
    expect(others, OTHERS_DURING)
    expect([victim], OWN[fault][0])
    victim.process.send_signal(signal.SIGCONT)
    for node in cluster.nodes:
        node.firewall()
    expect([victim], OWN[fault][1])
    expect(others, OTHERS_AFTER)
    cluster.await_ready(*cluster.nodes)
    time.sleep(INTERVAL_SECONDS)
    allowed = LINES_MAX * (2 + (time.monotonic() - began) // INTERVAL_SECONDS)
    for node in cluster.nodes:
        text = log([node])
        assert not re.search("permanent|for good", text), text
        kinds = collections.Counter((re.sub(r" \w+=.*", "", line.split(": ", 1)[1]), *re.findall(SUBJECT, line)) for line in text.splitlines())
        print(f"  {fault} of node {victim.name}, {topics} topics: {kinds.total()} lines on node {node.name}", flush=True)
        assert max(kinds.values()) <= allowed, (kinds.most_common(3), text)


def check(topics, directory):
    cluster = Seawall(directory, {})
    cluster.start()
    publish(cluster, topics)
    for fault in OWN:
        check_fault(cluster, fault, topics)
    print("logs: ok", flush=True)


def main(topics="1000", keep=None):
    if os.environ.get("LOGS_INSIDE"):
        # The nodes and the client's threads end with this process, the first of its namespace.
        try:
            check(int(topics), pathlib.Path(keep))
        except BaseException:
            sys.excepthook(*sys.exc_info())
            os._exit(1)
        os._exit(0)
    if obstacle := prepare_machine():
        print(f"logs: SKIPPED: {obstacle}")
        sys.exit(1 if os.environ.get("SEAWALL_DRILLS_REQUIRED") else 0)
    with tempfile.TemporaryDirectory() as directory:
        sys.exit(subprocess.run(isolated(sys.executable, __file__, topics, keep or directory), env=os.environ | {"LOGS_INSIDE": "1"}).returncode)


if __name__ == "__main__":
    main(*sys.argv[1:])
