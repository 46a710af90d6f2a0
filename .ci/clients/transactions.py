"""Transactions of the unmodified Java client, against one node: the Python client has none. Kafka's consumers see their outcome."""

import subprocess
import tempfile

from kafka_kit import read
from node import Node

with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node:
    program = [".ci/clients/java/Transactions.java", node.service_url]
    done = subprocess.run(["java", "-cp", "target/java/*", *program], timeout=300)
    assert done.returncode == 0, node.last_log()
    for topic in "target-Shared-false", "target-Shared-true":
        assert sorted(one.value() for one in read(node.kafka_address, topic)) == [b"m%d" % number for number in range(100, 130)]
        assert len(list(read(node.kafka_address, topic, "read_uncommitted"))) > 30
    node.stop()
print("transactions: ok")
