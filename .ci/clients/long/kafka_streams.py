"""Kafka Streams counts words exactly once on three nodes, while it and each role are killed. Usage: kafka_streams.py [rounds]"""

import collections
import contextlib
import json
import pathlib
import random
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Producer

from kafka_roles import TRANSACTION, coordinator, kill_and_start, roles
from cluster import LocalCluster
from kafka_java import classes, java
from kafka_kit import PATIENCE, Program, create, read, settings, until


def write_lines(address, stopping):
    """Returns how often each word was written."""
    producer, written, errors = Producer(settings(address, enable_idempotence=True)), collections.Counter(), set()
    while not stopping.wait(0.05):
        words = [f"word{random.randrange(50)}" for _ in range(5)]
        producer.produce("lines", " ".join(words), on_delivery=lambda error, _: errors.add(error))
        written.update(words)
    assert producer.flush(PATIENCE) == 0 and errors == {None}, errors
    return written


def counts(address):
    """Returns the last count of each word, which must have risen in steps of one."""
    found = collections.Counter()
    for one in read(address, "counts"):
        word, count = one.key().decode(), int.from_bytes(one.value(), "big")
        found[word] += 1
        assert count == found[word], f"{word}: {count} follows {found[word] - 1}"
    return found


def main(rounds=3):
    with tempfile.TemporaryDirectory() as folder, LocalCluster(folder) as cluster, ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        address, stopping = cluster.kafka_address, threading.Event()
        stack.callback(stopping.set)
        create(address, "lines", "counts", partitions=3)
        start = lambda: stack.enter_context(Program(java("WordCount", address, folder, path=classes("WordCount"))))

        def await_progress():
            before = counts(address).total()
            until(lambda: counts(address).total() > before, lambda: f"the count stays at {before}", pause=1)

        def transaction_coordinator():
            process = json.loads(pathlib.Path(folder, "words/kafka-streams-process-metadata").read_text())["processId"]
            return coordinator(cluster, f"words-{process}-1", TRANSACTION)

        victims = roles(cluster, "counts", "words") | {"coordinator of the transactions": transaction_coordinator}
        application, writing = start(), pool.submit(write_lines, address, stopping)
        for _ in range(rounds):
            for victim in victims.items():
                await_progress()
                kill_and_start(*victim)
            await_progress()
            application.kill()
            application.wait()
            application = start()
        stopping.set()
        written = writing.result()
        until(lambda: counts(address) == written, lambda: f"{counts(address).total()} of {written.total()} words are counted", pause=1)
        aborted = sum(1 for _ in read(address, "counts", "read_uncommitted")) - written.total()
        assert counts(address) == written
    print(f"Kafka Streams: ok, {written.total()} words counted exactly, {aborted} aborted counts, {rounds * (len(victims) + 1)} kills")


main(*map(int, sys.argv[1:]))
