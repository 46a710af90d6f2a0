"""Pulsar's Python client and librdkafka read each other's messages, at the default format level and at level 7."""

import base64
import os
import random
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

import pulsar
from confluent_kafka import Consumer, Producer, TopicPartition

from kafka_kit import PATIENCE, create, read, settings
from kafka_wire import CODECS
from node import Node

MILLIS = PATIENCE * 1000
NOW = int(time.time() * 1000)
TEXT = b"compressible " * 50
# Key, value and headers for Kafka; then key, value and properties for Pulsar, whose Python client shows null as empty.
FROM_KAFKA = [
    (("ключ".encode(), TEXT, [("a", b"1"), ("b", b"")]), ("ключ", TEXT, {"a": "1", "b": ""})),
    ((None, b"", None), ("", b"", {})),
    ((b"", None, [("null", None)]), ("", b"", {"null": ""})),
    ((b"\xff\x00", b"\x00", [("raw", b"\xff"), ("twice", b"1"), ("twice", b"2")]),
     (base64.b64encode(b"\xff\x00").decode(), b"\x00", {"raw.b64": "/w==", "twice": "2"})),
]
# Arguments of Pulsar's `send`; then key, value and headers for Kafka.
FROM_PULSAR = [
    (dict(content=TEXT, partition_key="ключ", properties={"a": "1", "b": ""}), ("ключ".encode(), TEXT, [("a", b"1"), ("b", b"")])),
    (dict(content=b""), (None, b"", None)),
    (dict(content=None, partition_key="gone"), (b"gone", None, None)),
    (dict(content=b"\xff", partition_key="routing", ordering_key="ordering"), (b"ordering", b"\xff", None)),
]


def same(found, expected):
    assert found == expected, f"found {str(found)[:2000]}\nexpected {str(expected)[:2000]}"


def subscribe(client, topic):
    return client.subscribe(topic, "s", initial_position=pulsar.InitialPosition.Earliest)


def kafka_producer(address, topic, **more):
    producer = Producer(settings(address, **more))
    # Otherwise the first message may wait a second for the topic's leader.
    producer.list_topics(topic, PATIENCE)
    return producer


def kafka_to_pulsar(address, client, topic):
    consumer = subscribe(client, topic)
    for codec in CODECS:
        producer = kafka_producer(address, topic, compression_type=codec, linger_ms=10_000, enable_idempotence=codec == "zstd")
        for place, ((key, value, headers), _) in enumerate(FROM_KAFKA):
            producer.produce(topic, value, key, headers=headers, timestamp=NOW - place)
        same(producer.flush(PATIENCE), 0)
        for place, (_, expected) in enumerate(FROM_KAFKA):
            one = consumer.receive(MILLIS)
            same((one.partition_key(), one.data(), one.properties()), expected)
            same((one.event_timestamp(), one.message_id().batch_index()), (NOW - place, place))
            consumer.acknowledge(one)
    consumer.close()
    same([(one.key(), one.value(), one.headers()) for one in read(address, topic)], [sent for sent, _ in FROM_KAFKA] * len(CODECS))


def pulsar_to_kafka(address, client, topic):
    expected = []
    for compression in pulsar.CompressionType.__members__.values():
        for batches in False, True:
            producer = client.create_producer(topic, compression_type=compression, batching_enabled=batches, batching_max_publish_delay_ms=10_000)
            for arguments, record in FROM_PULSAR:
                producer.send_async(callback=lambda *_: None, event_timestamp=NOW + len(expected), **arguments)
                expected.append((len(expected), NOW + len(expected), *record))
            producer.flush()
            producer.close()
    found = [(one.offset(), one.timestamp()[1], one.key(), one.value(), one.headers()) for one in read(address, topic)]
    for pair in zip(found, expected, strict=True):
        same(*pair)
    # The third message of a compressed batch.
    consumer, offset = Consumer(settings(address, group_id="seeking", fetch_wait_max_ms=10)), len(expected) - 2
    consumer.assign(consumer.offsets_for_times([TopicPartition(topic, 0, NOW + offset)], PATIENCE))
    same(consumer.poll(PATIENCE).offset(), offset)
    consumer.close()


def chunks(address, client, topic):
    large = random.randbytes(6 << 20)
    producer = client.create_producer(topic, chunking_enabled=True)
    for content in b"before", large, b"after":
        producer.send(content)
    found = list(read(address, topic))
    same([(one.offset(), one.value()) for one in found], [(0, b"before"), (2, large), (3, b"after")])
    assert all(NOW <= one.timestamp()[1] <= time.time() * 1000 for one in found), "without an event time, the publish time counts"


def transactions(address, client, topic):
    consumer, plain = subscribe(client, topic), client.create_producer(topic)
    producer = kafka_producer(address, topic, transactional_id=topic)
    producer.init_transactions(PATIENCE)
    for value, end in (b"aborted", producer.abort_transaction), (b"committed", producer.commit_transaction):
        producer.begin_transaction()
        producer.produce(topic, value)
        producer.flush(PATIENCE)
        plain.send(b"behind " + value)
        try:
            same(consumer.receive(200).data(), "nothing while the transaction is open")
        except pulsar.Timeout:
            end(PATIENCE)
        for expected in [value] * (value == b"committed") + [b"behind " + value]:
            same(consumer.receive(MILLIS).data(), expected)
    everything = [b"aborted", b"behind aborted", b"committed", b"behind committed"]
    same([one.value() for one in read(address, topic)], everything[1:])
    same([one.value() for one in read(address, topic, "read_uncommitted")], everything)


def check(node):
    tests, address = [kafka_to_pulsar, pulsar_to_kafka, chunks, transactions], node.kafka_address
    topics = [test.__name__ for test in tests]
    create(address, *topics)
    client = pulsar.Client(node.service_url, logger=pulsar.FileLogger(pulsar.LoggerLevel.Error, os.devnull))
    contents = lambda topic: [(one.offset(), one.value()) for one in read(address, topic)]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda test: test(address, client, test.__name__), tests))
        client.close()
        before = list(pool.map(contents, topics))
        node.kill()
        node.start()
        same(list(pool.map(contents, topics)), before)


for level in {}, {"SEAWALL_FORMAT_LEVEL": "7"}:
    os.environ.update(level)
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node:
        check(node)
print("Kafka and Pulsar on the same topics: ok")
