"""VerifiableProducer, VerifiableConsumer and ProducerPerformance on three nodes while each role is killed in turn.

Usage: kafka_tools.py [seconds] [records a second]
"""

import collections
import contextlib
import itertools
import json
import pathlib
import sys
import tempfile
import time

from kafka_roles import kill_and_start, roles
from cluster import LocalCluster
from kafka_java import java
from kafka_kit import Program, committed, create, read, until

PROTOCOLS = ["classic", "consumer"]


class Events:
    """The output of a verifiable client."""

    def __init__(self):
        self.records, self.errors, self.committed = set(), [], collections.Counter()

    def note(self, line):
        match event := json.loads(line) if line.startswith("{") else line:
            case {"name": "producer_send_success" | "record_data", "partition": partition, "offset": offset, "value": value}:
                self.records.add((partition, offset, int(value)))
                if offset < self.committed[partition]:
                    self.errors.append(f"again after its commit: {event}")
            case {"name": "offsets_committed", "success": True, "offsets": offsets}:
                for one in offsets:
                    self.committed[one["partition"]] = one["offset"]
            case {"name": "producer_send_error"}:
                self.errors.append(event)


def stored(address, topic, count):
    """Returns the records of a topic, which must be each number once, in order and without gaps between offsets."""
    records = sorted((one.partition(), one.offset(), int(one.value())) for one in read(address, topic))
    numbers = [number for *_, number in records]
    assert sorted(numbers) == [*range(count)], f"{topic}: {len(numbers)} records with {len(set(numbers))} of {count} numbers"
    for before, after in itertools.pairwise(records):
        assert before[0] != after[0] or (before[1] + 1 == after[1] and before[2] < after[2]), (topic, before, after)
    return records


def main(seconds=600, rate=500):
    count = seconds * rate
    with tempfile.TemporaryDirectory() as folder, LocalCluster(folder) as cluster, contextlib.ExitStack() as stack:
        address = cluster.kafka_address

        def start(tool, on_line, options):
            return stack.enter_context(Program(java(f"org.apache.kafka.tools.{tool}", "--bootstrap-server", address, *options.split()), on_line))

        create(address, "verified", "performance", partitions=6)
        # The tool would switch off the client's retries, and idempotence with them.
        pathlib.Path(folder, "producer").write_text("enable.idempotence=true\nretries=2147483647\n")
        sent, groups, summary = Events(), {protocol: Events() for protocol in PROTOCOLS}, []
        for name, events in groups.items():
            start("VerifiableConsumer", events.note, f"--topic verified --group-id {name} --group-protocol {name} --verbose")
        producers = [
            start("VerifiableProducer", sent.note, f"--topic verified --max-messages {count} --throughput {rate} --command-config {folder}/producer"),
            start("ProducerPerformance", summary.append, f"--topic performance --num-records {count} --throughput {rate} --payload-monotonic"),
        ]
        turns, kills = itertools.cycle([turn for group in groups for turn in roles(cluster, "verified", group).items()]), 0
        while producers[0].poll() is None:
            # Every client must recover from every kill.
            goal = min(count, len(sent.records) + 1)
            until(lambda: all(len(one.records) >= goal for one in groups.values()), lambda: f"{[len(one.records) for one in (sent, *groups.values())]} records")
            time.sleep(2)
            kill_and_start(*next(turns))
            kills += 1
        assert [one.finish() for one in producers] == [0, 0] and not sent.errors, sent.errors[:3]
        assert summary[-1].startswith(f"{count} records sent"), summary[-1]
        stored(address, "performance", count)
        records = stored(address, "verified", count)
        assert sent.records == set(records), "records are not at their acknowledged offsets"
        ends = {partition: offset + 1 for partition, offset, _ in records}
        for name, events in groups.items():
            until(lambda: events.records == sent.records, lambda: f"{name} has {len(events.records)} records")
            assert not events.errors, events.errors[:3]
            acknowledged, found = dict(events.committed), committed(address, name, "verified")
            assert acknowledged and all(offset <= found[at] <= ends[at] for at, offset in acknowledged.items()), (acknowledged, found)
    print(f"  {summary[-1]}\nKafka's tools: ok, {2 * count} records, none lost or repeated, {kills} kills")


main(*map(int, sys.argv[1:]))
