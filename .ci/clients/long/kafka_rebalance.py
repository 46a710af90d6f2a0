"""The time until 900 partitions are owned again after one of ten Java consumers leaves or joins, in Seawall and in Kafka.

Usage: kafka_rebalance.py [runs] [Seawall|Kafka]
"""

import contextlib
import pathlib
import statistics
import subprocess
import sys
import tempfile

from common import Node
from kafka_java import classes, java
from kafka_kit import Program, create, read, until
from kafka_wire import Connection, request
from node import free_port

PARTITIONS, MEMBERS = 900, 10
# The name of each protocol, and Seawall's longest median in seconds.
PROTOCOLS = {"consumer": ("KIP-848", 0.5), "classic": ("classic", 3)}


def start_seawall(stack, folder):
    return stack.enter_context(Node(f"{folder}/node")).kafka_address


def start_kafka(stack, folder):
    address, controller, file = f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}", pathlib.Path(folder, "server.properties")
    file.write_text(f"""
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@{controller}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://{address},CONTROLLER://{controller}
log.dirs={folder}/data
offsets.topic.replication.factor=1
group.initial.rebalance.delay.ms=0
""")
    subprocess.run(java("kafka.tools.StorageTool", "format", "-t", "c2Vhd2FsbC1yZWJhbGFuYw", "-c", file), check=True, stdout=subprocess.DEVNULL)
    stack.enter_context(Program(java("kafka.Kafka", file)))

    def answers():
        with contextlib.suppress(OSError), Connection(address) as connection:
            return connection.offer(request(18, 0)).answer()

    until(answers, lambda: "Kafka does not start")
    return address


def measure(address, protocol, runs):
    """Returns the seconds of each run, by the kind of change."""
    lines = []
    with Program(java("Rebalance", address, protocol, PARTITIONS, MEMBERS, runs, path=classes("Rebalance", "client")), lines.append) as group:
        assert group.finish(None) == 0 and len(lines) == 1 + 2 * runs, lines
    return {change: [float(line.split()[1]) for line in lines if line.startswith(change)] for change in ("leave", "join")}


def main(runs=20, *chosen):
    servers, results, missed = {"Seawall": start_seawall, "Kafka": start_kafka}, [], []
    for server in chosen or servers:
        with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
            address = servers[server](stack, folder)
            create(address, "wide", partitions=PARTITIONS)
            # Waits until all partitions are served.
            assert not list(read(address, "wide"))
            for protocol, (name, limit) in PROTOCOLS.items():
                for change, seconds in measure(address, protocol, int(runs)).items():
                    results.append(f"{server} {name} {change} {statistics.median(seconds):.2f} s")
                    print(f"  {results[-1]} (from {min(seconds):.2f} to {max(seconds):.2f})", flush=True)
                    if server == "Seawall" and statistics.median(seconds) > limit:
                        missed.append(results[-1])
    assert not missed, f"too slow: {missed}"
    print(f"rebalances: ok, medians of {runs}: {', '.join(results)}")


main(*sys.argv[1:])
