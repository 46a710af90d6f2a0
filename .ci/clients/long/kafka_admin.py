"""Kafka's own tools administer three nodes with access control. The calls of web consoles and of a schema registry's start are replayed."""

import contextlib
import json
import os
import pathlib
import queue
import re
import subprocess
import tempfile

import common  # noqa: F401
from cluster import BINARY, LocalCluster
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from kafka_java import classes, java
from kafka_kit import PATIENCE, Program, settings, until

GROUPS = "consumer.group.ConsumerGroupCommand"


class Tools:
    def __init__(self, folder, cluster, token, program, lines):
        self.folder, self.cluster, self.program, self.lines = folder, cluster, program, lines
        self.login = settings(cluster.kafka_address, security_protocol="SASL_PLAINTEXT", sasl_mechanism="PLAIN", sasl_username="admin", sasl_password=token)
        for user, mechanism, module, password in ("admin", "PLAIN", "plain.Plain", token), ("ann", "SCRAM-SHA-512", "scram.Scram", "pencil"):
            (folder / user).write_text(
                f"bootstrap.servers={cluster.kafka_address}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n"
                f'sasl.jaas.config=org.apache.kafka.common.security.{module}LoginModule required username="{user}" password="{password}";')

    def run(self, tool, arguments, *patterns, user="admin"):
        """Runs a tool, whose output must match every pattern."""
        print(tool, "--bootstrap-server", self.cluster.kafka_address, "--command-config", self.folder / user, arguments, file=self.program.stdin, flush=True)
        output = "\n".join(iter(lambda: self.lines.get(timeout=PATIENCE), "."))
        assert all(re.search(pattern, output) for pattern in patterns), f"{tool} {arguments}: not {patterns}\n{output}"
        return output

    def file(self, **content):
        (self.folder / "request.json").write_text(json.dumps({"version": 1, **content}))
        return self.folder / "request.json"

    def send(self, topic, records):
        """Sends records of partition, key and value. Returns the codes of their errors."""
        errors, producer = set(), Producer(self.login | {"compression.type": "lz4"})
        for partition, key, value in records:
            producer.produce(topic, value, key, partition, on_delivery=lambda error, _: errors.add(error and error.code()))
        assert producer.flush(PATIENCE) == 0
        return errors


def check_topics(tools):
    run, cluster = tools.run, tools.cluster
    run("TopicCommand", "--create --topic orders --partitions 2 --replication-factor 3 --config retention.ms=7200001", "Created topic orders")
    run("TopicCommand", "--create --topic orders", "exists already")
    run("TopicCommand", "--create --topic large --config max.message.bytes=99000000", "it must be 1 to 5242880")
    cluster.admin("topics", "create-subscription", "orders", "--subscription", "billing")
    run("TopicCommand", "--alter --topic orders --partitions 6", "exit 0")
    run("TopicCommand", "--alter --topic orders --partitions 5", "can only grow")
    for partition in range(2, 6):
        assert cluster.admin("topics", "subscriptions", f"orders-partition-{partition}") == ["billing"]
    run("TopicCommand", "--describe --topic orders", "PartitionCount: 6.*Configs: retention.ms=7200001\n", r"Partition: 5\sLeader: \d")
    assert cluster.admin("topics", "get-retention", "orders")["retentionTimeInMinutes"] == 121

    records = [(number % 6, None, "v") for number in range(60)]
    run("ConfigCommand", "--topic orders --alter --add-config cleanup.policy=[compact,delete] --delete-config retention.ms", "Completed")
    assert tools.send("orders", records) == {KafkaError.INVALID_RECORD}
    run("ConfigCommand", "--topic orders --describe --all", "cleanup.policy=compact,delete", "retention.ms=604800000")
    run("ConfigCommand", "--topic orders --alter --delete-config cleanup.policy", "Completed")
    assert tools.send("orders", records) == {None}
    run("ConfigCommand", "--entity-type brokers --describe --all", "num.partitions=1")
    run("ConfigCommand", "--broker-defaults --alter --add-config log.retention.ms=1", "policies of namespaces")

    run("DeleteRecordsCommand", f"--offset-json-file {tools.file(partitions=[dict(topic='orders', partition=1, offset=4)])}", "low_watermark: 4")
    run("GetOffsetShell", "--topic orders --time earliest", "orders:0:0\norders:1:4")
    run("GetOffsetShell", "--topic orders", "orders:5:10")
    run("LogDirsCommand", "--describe", *(f'"orders-{partition}","size":[1-9]' for partition in range(6)))
    run("LeaderElectionCommand", "--election-type preferred --topic orders --partition 0", "already elected")
    run("reassign.ReassignPartitionsCommand", "--list", "No partition reassignments")
    run(GROUPS, "--group team --topic orders --reset-offsets --to-earliest --execute", r"team +orders +1 +4")
    run(GROUPS, "--group team --describe", r"team +orders +1 +4 +10 +6")
    run(GROUPS, "--list", "team")


def check_users(tools):
    run = tools.run
    run("ConfigCommand", "--user ann --alter --add-config SCRAM-SHA-512=[password=pencil]", "Completed")
    run("ConfigCommand", "--user ann --describe", "SCRAM-SHA-512=iterations=4096")
    run("ConfigCommand", "--user ann --alter --add-config producer_byte_rate=1", "not for clients")
    run(GROUPS, "--group team --describe", "GroupAuthorizationException", user="ann")
    run("AclCommand", "--add --allow-principal User:ann --consumer --topic orders --group team", "Adding ACLs")
    run("AclCommand", "--list --topic orders", r"principal=User:ann, host=\*, operation=READ, permissionType=ALLOW")
    run(GROUPS, "--group team --describe", r"team +orders +1 +4 +10 +6", user="ann")
    run("TopicCommand", "--delete --topic orders", "TopicAuthorizationException", user="ann")
    run("console", "", r"brokers=3 configured=4 records=56 sizes=6 offsets=6 acls=3 users=\[ann\]")
    run("AclCommand", "--remove --force --topic orders")
    assert "orders" not in run("TopicCommand", "--list", "exit 0", user="ann")


def check_deletion(tools):
    tools.run(GROUPS, "--group team --delete", "was successful")
    tools.run("TopicCommand", "--delete --topic orders", "exit 0")
    for node in tools.cluster.nodes:
        assert tools.cluster.admin("topics", "list", "public/default", node=node) == []
    tools.run("TopicCommand", "--create --topic orders --partitions 6", "Created topic orders")
    tools.run("GetOffsetShell", "--topic orders", *(f"orders:{partition}:0" for partition in range(6)))


def check_registry(tools):
    def first_offset():
        with contextlib.closing(Consumer(tools.login | {"group.id": "observer", "enable.auto.commit": False, "check.crcs": True})) as consumer:
            consumer.assign([TopicPartition("_schemas", 0, 1)])
            return consumer.poll(PATIENCE).offset()

    tools.run("registry", "", "compact 0:noop=null")
    assert tools.send("_schemas", [(0, f"s{number % 2}", str(number)) for number in range(1, 101)]) == {None}
    tools.run("ConfigCommand", "--topic _schemas --alter --add-config segment.ms=1", "Completed")
    until(lambda: first_offset() == 99, lambda: "nothing is compacted")
    tools.run("DeleteRecordsCommand", f"--offset-json-file {tools.file(partitions=[dict(topic='_schemas', partition=0, offset=-1)])}", "PolicyViolation")
    tools.cluster.admin("topics", "unload", "_schemas")
    tools.run("registry", "", "compact 0:noop=null 99:s1=99 100:s0=100 101:noop=null")


def check_revocation(tools):
    """A producer that is connected loses its session."""
    errors = []
    producer = Producer(tools.login | {"error_cb": lambda error: errors.append(error.code())})

    def stores():
        producer.produce("orders", "v", partition=0)
        return producer.flush(3) == 0

    until(stores, lambda: errors)
    subprocess.run([BINARY, "tokens", "revoke", "--list", tools.folder / "revoked", tools.folder / "token"], check=True)
    until(lambda: not stores() and KafkaError._AUTHENTICATION in errors, lambda: errors, pause=0.5)


with tempfile.TemporaryDirectory() as name:
    folder, lines = pathlib.Path(name), queue.Queue()
    (folder / "revoked").touch()
    (folder / "key").write_text(os.urandom(32).hex())
    subprocess.run([BINARY, "tokens", "create", "--key", folder / "key", "--role", "admin", "--output", folder / "token"], check=True)
    os.environ.update(SEAWALL_ACCESS_ENABLED="true", SEAWALL_ACCESS_TOKEN_KEYS=f"{folder}/key", SEAWALL_ACCESS_SUPERUSERS="admin",
                      SEAWALL_TOKEN_FILE=f"{folder}/token", SEAWALL_BROKER_TRIM_INTERVAL="1s", SEAWALL_ACCESS_REVOKED_TOKENS=f"{folder}/revoked")
    with LocalCluster(folder / "nodes") as cluster, Program(java("Administration", path=classes("Administration")), lines.put) as program:
        # Nodes of a local cluster take no settings from the environment, unless they are started one by one.
        for node in cluster.nodes:
            node.stop()
            node.start()
        tools = Tools(folder, cluster, (folder / "token").read_text().strip(), program, lines)
        for check in check_topics, check_users, check_deletion, check_registry, check_revocation:
            check(tools)
print("Kafka's administration: ok, nine tools, the calls of consoles, two starts of a schema registry")
