"""Seven unmodified Kafka clients with their default settings: `kafka_matrix.py short|long [client …]`.

A short run sends 10,000 records of each client to one node. A long one sends 10,000 with each compression to three nodes, and
writes the table in docs/internals/kafka_clients.md.
"""

import contextlib
import json
import pathlib
import sys
import tempfile
import time
import traceback
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from cluster import LocalCluster
from kafka_drivers import Driver, Kcat, command_of, value_of
from kafka_kit import committed, read, until
from kafka_wire import CODECS, Connection
from node import Node

DOCUMENT = pathlib.Path("docs/internals/kafka_clients.md")
BEGIN, END = "<!-- begin: features -->\n", "<!-- end: features -->\n"
FEATURES = {
    "create": "Create a topic",
    **{codec: f"Produce and consume, compression {codec}" for codec in CODECS},
    "classic": "Group of three, one member is killed",
    "resume": "Commit and resume",
    "seek": "Seek by time",
    "transactions": "Transactions: commit, abort, read committed",
    "consumer": "KIP-848: group of three, kill, commit, resume",
}
# The version of each client, and the features that it lacks.
CLIENTS = {
    "Java": ("4.4.0", []),
    "librdkafka": ("2.16 (Python)", []),
    "franz-go": ("1.22.4", []),
    "sarama": ("1.62.0", ["consumer"]),
    "kafka-python": ("3.0.12", ["consumer"]),
    "KafkaJS": ("2.2.4", ["snappy", "lz4", "zstd", "consumer"]),
    "kcat": ("1.7.1", ["consumer"]),
}
PARTITIONS, PARTITIONS_ON_FIRST_USE = 6, 4
FEW = 100


class Trial:
    """The steps of one client. Each compares what the client reports with what the topic holds."""

    def __init__(self, client, address, is_long):
        self.client, self.address = client, address
        self.codecs = [codec for codec in CODECS if codec not in CLIENTS[client][1]]
        self.count = 10_000 if is_long else 10_000 // len(self.codecs)
        self.partitions = PARTITIONS_ON_FIRST_USE if client == "kcat" else PARTITIONS
        self.stack, self.passed = contextlib.ExitStack(), set()

    def start(self):
        return (Kcat if self.client == "kcat" else Driver)(self.stack, self.command, self.address)

    def create(self, suffix):
        self.topic, self.sent, self.keys = f"{self.client}-{suffix}", 0, []
        self.first.do("create", self.topic, PARTITIONS)

    def produce(self, count, codec="none", mode="plain"):
        self.first.do("produce", self.topic, self.sent, count, codec, mode)
        if mode != "abort":
            self.keys += range(self.sent, self.sent + count)
        self.sent += count

    def stored(self):
        """Returns the records of the topic with their times, after checking that they are those that were produced."""
        found = {(one.partition(), one.offset(), int(one.key()), one.value().decode()): one.timestamp()[1] for one in read(self.address, self.topic)}
        assert sorted(one[2:] for one in found) == [(key, value_of(key)) for key in self.keys], f"{len(found)} records, not the {len(self.keys)} sent"
        assert sorted(found) == sorted(found, key=lambda one: (one[0], one[2])), "records are out of order"
        return found

    def join(self, members, protocol):
        for member in members:
            member.records, member.partitions = [], []
            member.begin("join", self.topic, self.topic, protocol)
        self.await_shares(members)

    def await_shares(self, members):
        shares = lambda: [member.owned() for member in members]
        until(lambda: all(shares()) and sorted(sum(shares(), [])) == [*range(self.partitions)], lambda: f"the members own {shares()}")

    def receive(self, members, expected):
        received = lambda: set().union(*(member.records for member in members))
        until(lambda: received() >= expected, lambda: f"{len(expected - received())} of {len(expected)} records are missing", pause=0.2)
        assert received() == expected, f"unexpected: {sorted(received() - expected)[:5]}"

    def group(self, protocol, codecs, count):
        *survivors, victim = members = [self.first, self.second, self.start()]
        self.join(members, protocol)
        self.produce(count, codecs[0])
        until(lambda: all(member.records for member in members), lambda: "a member gets no records")
        victim.program.kill()
        for codec in codecs[1:]:
            self.produce(count, codec)
        self.await_shares(survivors)
        self.produce(FEW)
        self.receive(members, set(self.stored()))

    def compression(self):
        found = set()
        for address in self.address.split(","):
            with Connection(address) as connection:
                for partition in range(self.partitions):
                    found |= {CODECS[batch[22] & 7] for batch in connection.fetched(self.topic, partition)[1]}
        assert found == set(self.codecs), f"the stored batches have {found}"

    def resume(self, protocol):
        before = set(self.stored())
        self.first.begin("leave")
        if self.client == "kcat":
            # It commits only by closing, which librdkafka cannot do while a rebalance begins.
            self.await_shares([self.second])
        self.second.do("leave")
        self.first.wait()
        offsets = committed(self.address, self.topic, self.topic)
        assert offsets == {partition: offset + 1 for partition, offset, *_ in sorted(before)}, f"committed are {offsets}"
        self.produce(FEW)
        self.join([self.second], protocol)
        self.receive([self.second], set(self.stored()) - before)
        self.second.begin("leave")

    def seek(self):
        records = sorted(pair for pair in self.stored().items() if pair[0][0] == 1)
        moment = records[len(records) * 7 // 10][1]
        expected = next(record for record, at in records if at >= moment)
        self.first.records = []
        self.first.do("seek", self.topic, 1, moment)
        assert self.first.records == [expected] and expected[1] > 0, f"found {self.first.records}, not {expected}"

    def transactions(self):
        self.create("transactions")
        for mode in "commit", "abort", "commit":
            self.produce(FEW, mode=mode)
        assert len([*read(self.address, self.topic, "read_uncommitted")]) > 2 * FEW, "no aborted record is stored"
        self.join([self.first], "committed")
        self.receive([self.first], set(self.stored()))

    def steps(self):
        """Yields the features that have been seen to work."""
        self.command = command_of(self.client)
        self.first, self.second = self.start(), self.start()
        self.create("classic")
        self.group("classic", self.codecs, self.count)
        self.compression()
        yield from ["create", *self.codecs, "classic"]
        self.resume("classic")
        yield "resume"
        self.seek()
        yield "seek"
        if "consumer" not in CLIENTS[self.client][1]:
            self.second.wait()
            self.create("consumer")
            self.group("consumer", ["none"] * 2, self.count // 10)
            self.resume("consumer")
            yield "consumer"
        self.transactions()
        yield "transactions"

    def run(self):
        began = time.monotonic()
        try:
            with self.stack:
                for feature in self.steps():
                    self.passed.add(feature)
            print(f"  {self.client}: ok in {time.monotonic() - began:.0f} s", flush=True)
        except Exception:
            print(f"  {self.client}: FAILED\n{traceback.format_exc()}", flush=True)

    def cell(self, feature):
        return "works" if feature in self.passed else "not in the client" if feature in CLIENTS[self.client][1] else "fails"


def create_on_first_use(node):
    policy = {"allowAutoTopicCreation": True, "topicType": "partitioned", "defaultNumPartitions": PARTITIONS_ON_FIRST_USE}
    url = f"{node.admin_url}/admin/v2/namespaces/public/default/autoTopicCreation"
    urllib.request.urlopen(urllib.request.Request(url, json.dumps(policy).encode(), {"content-type": "application/json"}))


def write_table(trials):
    rows = [["feature", *(f"{client} {version}" for client, (version, _) in CLIENTS.items())], ["---"] * (1 + len(trials))]
    rows += [[title, *(trial.cell(feature) for trial in trials)] for feature, title in FEATURES.items()]
    table, text = "".join(f"| {' | '.join(row)} |\n" for row in rows), DOCUMENT.read_text()
    DOCUMENT.write_text(f"{text.split(BEGIN)[0]}{BEGIN}\n{table}\n{END}{text.split(END)[1]}")


def main(length="short", *chosen):
    is_long = length == "long"
    with tempfile.TemporaryDirectory() as folder, (LocalCluster if is_long else Node)(f"{folder}/data") as server:
        node = server.nodes[0] if is_long else server
        create_on_first_use(node)
        trials = [Trial(client, server.kafka_address, is_long) for client in chosen or CLIENTS]
        with ThreadPoolExecutor(len(trials)) as pool:
            pool.map(Trial.run, trials)
        if is_long and not chosen:
            write_table(trials)
        failed = [trial.client for trial in trials if "fails" in map(trial.cell, FEATURES)]
        assert not failed, f"{node.last_log()}\nfailed: {failed}"
    print(f"Kafka clients: ok, {len(FEATURES)} features with {len(trials)} clients")


main(*sys.argv[1:])
