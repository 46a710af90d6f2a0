"""Java's share consumer (kafka/java/Share.java), and a Pulsar consumer that continues its subscription after a crash."""

import subprocess
import tempfile

import pulsar

from kafka_java import classes, java
from kafka_kit import PATIENCE
from node import Node


def connect(node):
    return pulsar.Client(node.service_url, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error))


with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node:
    client = connect(node)
    client.subscribe("both", "both", pulsar.ConsumerType.Shared).close()
    producer = client.create_producer("both", batching_enabled=True, batching_max_publish_delay_ms=60_000)
    for number in range(10):
        producer.send_async(str(number).encode(), lambda *_: None)
    producer.flush()
    client.close()

    subprocess.run(java("Share", node.kafka_address, path=classes("Share", "client")), check=True, timeout=3 * PATIENCE)

    node.kill()
    client = connect(node.start())
    consumer = client.subscribe("both", "both", pulsar.ConsumerType.Shared, batch_index_ack_enabled=True)
    left = [int(consumer.receive(PATIENCE * 1000).data()) for _ in range(5)]
    assert left == [1, 3, 5, 7, 9], left
    client.close()
print("Kafka's share groups: ok")
