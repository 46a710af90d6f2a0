"""Groups with librdkafka: a change of protocol while members run, a restart without a rebalance, offsets and their lag, and
a consumer that closes during a rebalance."""

import contextlib
import json
import os
import subprocess
import tempfile
import time
import urllib.request

from confluent_kafka import OFFSET_INVALID, Consumer, ConsumerGroupTopicPartitions, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions

from kafka_kit import PATIENCE, committed, create, settings, until
from node import BINARY, Node

CLASSIC = dict(heartbeat_interval_ms=500)
COOPERATIVE = dict(CLASSIC, partition_assignment_strategy="cooperative-sticky")
CONSUMER = dict(group_protocol="consumer")


class Group:
    """Consumers of which no two may own the same partition."""

    def __init__(self, address, name, topic, partitions):
        self.address, self.name, self.topic, self.partitions = address, name, topic, partitions
        self.owned, self.changes = {}, 0

    def add(self, own):
        def assigned(consumer, partitions):
            new = {(one.topic, one.partition) for one in partitions}
            assert not any(new & others for others in self.owned.values()), f"{new} while {self.owned}"
            self.owned[consumer] |= new
            self.changes += len(new)

        def revoked(consumer, partitions):
            self.owned[consumer] -= {(one.topic, one.partition) for one in partitions}

        consumer = Consumer(settings(self.address, group_id=self.name, enable_auto_commit=False, **own))
        self.owned[consumer] = set()
        consumer.subscribe([self.topic], on_assign=assigned, on_revoke=revoked)
        self.settle()

    def remove_oldest(self):
        consumer = next(iter(self.owned))
        consumer.close()
        del self.owned[consumer]
        if self.owned:
            self.settle()

    def is_even(self):
        for consumer in self.owned:
            consumer.poll(0)
        return all(len(owned) * len(self.owned) == self.partitions for owned in self.owned.values())

    def settle(self):
        until(self.is_even, lambda: self.owned, pause=0.01)


def migrate(node, admin, name, classic):
    group = Group(node.kafka_address, name, "six", 6)
    kinds = []
    for own in [classic, classic, CONSUMER, None, None, classic, None]:
        group.add(own) if own else group.remove_oldest()
        kinds.append(admin.describe_consumer_groups([name])[name].result().type.name)
    assert kinds == ["CLASSIC"] * 2 + ["CONSUMER"] * 4 + ["CLASSIC"], kinds
    assert admin.delete_consumer_groups([name])[name].exception().args[0].code() == KafkaError.NON_EMPTY_GROUP
    return group


def follow_topics(node, admin):
    group = Group(node.kafka_address, "pattern", "^si.*", 6)
    group.add(CONSUMER)
    create(node.kafka_address, "single")
    admin.create_partitions([NewPartitions("single", 2)])["single"].result()
    group.partitions = 8
    group.settle()
    return group


@contextlib.contextmanager
def captured_log():
    """Yields a function that returns librdkafka's log. A Python logger would get it only during a poll."""
    with tempfile.TemporaryFile("a+") as log, open(os.dup(2)) as original:
        os.dup2(log.fileno(), 2)
        try:
            yield lambda: os.pread(log.fileno(), 1 << 24, 0).decode()
        finally:
            os.dup2(original.fileno(), 2)


def close_during_rebalance(address):
    """Closes a consumer that has heard of a rebalance since its last poll. Apache Kafka 4.4 gives the same results.

    The coordinator accepts a commit during the rebalance. But close() alone sends LeaveGroup first, and then a commit without a member id.
    """
    create(address, "closing")
    producer = Producer(settings(address))
    producer.produce("closing", b"x")
    assert producer.flush(PATIENCE) == 0
    for group, commits, expected in ("closes", False, OFFSET_INVALID), ("commits", True, 1):
        own = settings(address, group_id=group, auto_commit_interval_ms=86_400_000, auto_offset_reset="earliest", **CLASSIC)
        with captured_log() as log, contextlib.closing(Consumer(own)) as newcomer:
            member = Consumer(own | {"debug": "cgrp", "log_level": 7})
            member.subscribe(["closing"])
            assert member.poll(PATIENCE).value() == b"x"
            newcomer.subscribe(["closing"])
            until(lambda: "delegating revoke" in log(), log)
            if commits:
                member.commit(asynchronous=False)
            member.close()
            assert committed(address, group, "closing") == {0: expected}, log()


def restart(node, groups):
    """Kills the node while offsets wait for their transaction."""
    producer = Producer(settings(node.kafka_address, transactional_id="copier"))
    producer.init_transactions(PATIENCE)
    for offset, end in [(1, producer.abort_transaction), (2, producer.flush)]:
        assert committed(node.kafka_address, groups[0].name, "six")[0] == OFFSET_INVALID
        producer.begin_transaction()
        for _ in range(5 * (offset - 1)):
            producer.produce("six", b"x", partition=0)
        member = next(iter(groups[0].owned)).consumer_group_metadata()
        producer.send_offsets_to_transaction([TopicPartition("six", 0, offset)], member, PATIENCE)
        end(PATIENCE)
    changes = [group.changes for group in groups]
    node.kill()
    node.start()
    producer.commit_transaction(PATIENCE)
    assert committed(node.kafka_address, groups[0].name, "six")[0] == 2
    for group in groups:
        next(iter(group.owned)).commit(offsets=[TopicPartition("six", 1, 0)], asynchronous=False)
    time.sleep(2)
    assert all(group.is_even() for group in groups) and changes == [group.changes for group in groups]


def show_lag(node):
    with urllib.request.urlopen(f"{node.admin_url}/admin/v2/persistent/public/default/six/kafka-groups") as answer:
        found = [(one["group"], one["type"], one["members"], one["lag"]) for one in json.load(answer)]
    # The end of the transaction has an offset too.
    assert found == [("cooperative", "classic", 1, 0), ("eager", "classic", 1, 4), ("pattern", "consumer", 1, 0)], found
    shown = subprocess.check_output([BINARY, "admin", "--admin-url", node.admin_url, "topics", "stats", "six-partition-0"], text=True)
    assert shown.split()[-5:] == ["eager", "classic", "Stable", "1", "4"], shown


def forget(node):
    admin = AdminClient(settings(node.kafka_address))

    def offsets():
        return admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("eager")])["eager"].result().topic_partitions

    assert [(one.topic, one.offset) for one in offsets()] == [("six", 2), ("six", 0)], offsets()
    admin.delete_topics(["six"])["six"].result()
    create(node.kafka_address, "six")
    assert not offsets() and committed(node.kafka_address, "eager", "six") == {0: OFFSET_INVALID}
    admin.delete_consumer_groups(["eager"])["eager"].result()
    assert {one.group_id for one in admin.list_consumer_groups().result().valid} == {"cooperative", "pattern"}


def main():
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node:
        admin = AdminClient(settings(node.kafka_address))
        create(node.kafka_address, "six", partitions=6)
        groups = [migrate(node, admin, "eager", CLASSIC), migrate(node, admin, "cooperative", COOPERATIVE), follow_topics(node, admin)]
        restart(node, groups)
        show_lag(node)
        for group in groups:
            group.remove_oldest()
        forget(node)
        close_during_rebalance(node.kafka_address)
    print("Kafka's groups: ok")


if __name__ == "__main__":
    main()
