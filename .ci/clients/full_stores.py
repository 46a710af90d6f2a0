"""Fills the disks and the metadata store of three nodes, with Pulsar's and Kafka's clients (docs/operating/full_stores.md).

Each node gets a small tmpfs in a mount namespace of this script. Without an argument: level 7 with small limits and short
intervals. `long`: levels 6 and 7 with the default settings, which takes 3 GB of memory; `long 6` only that level.
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

import pulsar
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from cluster import LocalCluster
from kafka_kit import create, settings, until

MIB = 1 << 20
SMALL = {
    "BOOKIE_FREE_SPACE_LOW_BYTES": 32 * MIB,
    "PULSAR_MESSAGE_BYTES_MAX": MIB,
    "BOOKIE_JOURNAL_FILE_BYTES": 2 * MIB,
    "BOOKIE_WRITE_CACHE_BYTES": 4 * MIB,
    "BOOKIE_CHECKPOINT_INTERVAL": "1s",
    "BROKER_TRIM_INTERVAL": "2s",
}
QUIET = pulsar.ConsoleLogger(pulsar.LoggerLevel.Error)
TOPICS = "/admin/v2/persistent/public/default"


def http(cluster, method, path, body=None):
    """Returns the status and the text of the answer. Follows redirections."""
    url = cluster.nodes[0].http + path
    while True:
        data = json.dumps(body).encode() if body is not None else None
        request = urllib.request.Request(url, data, {"content-type": "application/json"}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            if error.code != 307:
                return error.code, error.read().decode()
            url = error.headers["location"]


def admin(cluster, method, path, body=None):
    status, text = http(cluster, method, path, body)
    assert status < 300, (method, path, status, text)
    return text


class Clients:
    def __init__(self, cluster):
        self.pulsar = pulsar.Client(cluster.service_url, logger=QUIET, operation_timeout_seconds=120)
        self.kafka = Producer(settings(cluster.kafka_address, enable_idempotence=True, message_timeout_ms=120_000))
        self.group = Consumer(settings(cluster.kafka_address, group_id="group"))
        self.producers = {}
        self.receipts = {}

    def send(self, topic, count=1, size=10):
        """Sends messages at once. Returns False if any is refused because storage is full."""
        if topic not in self.producers:
            self.producers[topic] = self.pulsar.create_producer(topic, batching_enabled=False, send_timeout_millis=120_000)
        results = []
        for _ in range(count):
            self.producers[topic].send_async(bytes(size), lambda result, _: results.append(result))
        until(lambda: len(results) == count, lambda: f"{topic} stalls", pause=0.002)
        assert set(results) <= {pulsar.Result.Ok, pulsar.Result.ProducerBlockedQuotaExceededException}, set(results)
        self.receipts[topic] = self.receipts.get(topic, 0) + results.count(pulsar.Result.Ok)
        return set(results) == {pulsar.Result.Ok}

    def kafka_send(self, topic):
        errors = []
        self.kafka.produce(topic, b"x", on_delivery=lambda error, _: errors.append(error))
        self.kafka.flush()
        assert errors[0] is None or errors[0].code() == KafkaError.POLICY_VIOLATION, errors
        return errors[0] is None

    def consume(self, topic, count):
        consumer = self.pulsar.subscribe(topic, "s", initial_position=pulsar.InitialPosition.Earliest, receiver_queue_size=50)
        for _ in range(count):
            consumer.acknowledge(consumer.receive(120_000))
        consumer.close()

    def commit(self, offset):
        [done] = self.group.commit(offsets=[TopicPartition("kafka", 0, offset)], asynchronous=False)
        assert done.error is None, done

    def committed(self):
        return self.group.committed([TopicPartition("kafka", 0)], 120)[0].offset

    def close(self):
        self.pulsar.close()
        self.group.close()


def backlog(cluster, topic):
    return json.loads(admin(cluster, "GET", f"{TOPICS}/{topic}/stats"))["subscriptions"]["s"]["msgBacklog"]


def restart(cluster):
    for node in cluster.nodes:
        node.kill()
    for wait in [node.begin() for node in cluster.nodes]:
        wait()
    until(lambda: http(cluster, "GET", TOPICS)[0] == 200, lambda: http(cluster, "GET", TOPICS))


def fill(clients, topics, calm_seconds):
    """Publishes until every message has been refused for a while: checkpoints may still free a little space."""
    stored_at = time.monotonic()
    while time.monotonic() - stored_at < calm_seconds:
        if any([clients.send(topic, 40, 100_000) for topic in topics]):
            stored_at = time.monotonic()


def resumes(clients, topic, after):
    began = time.monotonic()
    until(lambda: clients.send(topic), lambda: f"no space after {after}", pause=0.5)
    print(f"  publishing resumed {time.monotonic() - began:.0f} s after {after}", flush=True)


def full_disks(cluster, clients, is_long):
    create(cluster.kafka_address, "kafka")
    assert clients.kafka_send("kafka")
    for topic in ["kept", "deleted"]:
        clients.consume(topic, 0)
    fill(clients, ["kept", "deleted"], 12 if is_long else 3)
    print(f"  full after {sum(clients.receipts.values()) // 10} MB", flush=True)
    assert not clients.kafka_send("kafka")
    status, reason = http(cluster, "GET", "/health/ready")
    assert status == 503 and "full" in reason, reason
    admin(cluster, "GET", "/health/ready?allowReadOnly=true")
    clients.commit(1)
    clients.consume("kept", 5)
    until(lambda: backlog(cluster, "kept") == clients.receipts["kept"] - 5, lambda: backlog(cluster, "kept"))
    clients.producers.pop("deleted").close()
    time.sleep(1)

    restart(cluster)
    assert "/deleted" in admin(cluster, "GET", TOPICS)
    assert backlog(cluster, "kept") == clients.receipts["kept"] - 5
    assert clients.committed() == 1
    # A bookie that starts needs no margin above its limit to be writable.
    fill(clients, ["kept"], 12 if is_long else 3)
    admin(cluster, "DELETE", f"{TOPICS}/deleted?force=true")
    resumes(clients, "kept", "a deletion")
    until(lambda: clients.kafka_send("kafka"), lambda: "Kafka's producer is refused", pause=0.5)
    assert backlog(cluster, "kept") == clients.receipts["kept"] - 5
    if is_long:
        fill(clients, ["kept"], 12)
        clients.consume("kept", clients.receipts["kept"] - 5)
        resumes(clients, "kept", "the backlog was consumed")
    for node in cluster.nodes:
        log = (node.folder / "log").read_text()
        assert "reserve is used up" not in log, log[-4000:]


def full_metadata(cluster, clients, is_long):
    admin(cluster, "PUT", "/admin/v2/tenants/t", {"allowedClusters": ["standalone"]})
    admin(cluster, "PUT", "/admin/v2/namespaces/t/n")
    admin(cluster, "PUT", "/admin/v2/persistent/t/n/topic")
    definition = json.dumps({"type": "record", "name": "R", "doc": "x" * 100_000, "fields": []})
    schema = {"type": "AVRO", "schema": definition, "properties": {}}
    statuses = [http(cluster, "POST", f"/admin/v2/schemas/t/n/{number}/schema", schema)[0] for number in range(12)]
    assert statuses[0] == 200 and statuses[-1] == 507, statuses
    metrics = dict(line.rsplit(" ", 1) for line in admin(cluster, "GET", "/metrics").splitlines() if line.startswith("seawall_metadata_store"))
    assert len(metrics) == 2 and min(map(float, metrics.values())) == MIB, metrics
    assert http(cluster, "PUT", f"{TOPICS}/new")[0] == 507
    if is_long:
        restart(cluster)
        print(f"  after a restart with full metadata, accepted: Pulsar {clients.send('kept')}, Kafka {clients.kafka_send('kafka')}", flush=True)
    clients.consume("kept", 1)
    clients.commit(2)
    for path in ["persistent/t/n/topic", "schemas/t/n/0/schema", "namespaces/t/n", "tenants/t"]:
        admin(cluster, "DELETE", f"/admin/v2/{path}")
    admin(cluster, "PUT", f"{TOPICS}/new")
    resumes(clients, "new", "schemas were deleted")
    until(lambda: clients.kafka_send("kafka"), lambda: "Kafka's producer is refused", pause=0.5)


def run(level, is_long):
    print(f"level {level}", flush=True)
    chosen = {"FORMAT_LEVEL": level, "METADATA_STORE_BYTES_MAX": MIB, **({} if is_long else SMALL)}
    os.environ.update({f"SEAWALL_{name}": str(value) for name, value in chosen.items()})
    with tempfile.TemporaryDirectory() as folder:
        disks = [pathlib.Path(folder, f"node-{number}") for number in (1, 2, 3)]
        for disk in disks:
            disk.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={900 if is_long else 120}m", "tmpfs", disk], check=True)
        try:
            with LocalCluster(folder) as cluster:
                clients = Clients(cluster)
                try:
                    full_disks(cluster, clients, is_long)
                    full_metadata(cluster, clients, is_long)
                except BaseException:
                    print(*(node.last_log() for node in cluster.nodes), sep="\n\n")
                    raise
                clients.close()
        finally:
            subprocess.run(["umount", "--lazy", *disks], check=True)


if __name__ == "__main__":
    if "FULL_STORES_UNSHARED" not in os.environ:
        os.environ["FULL_STORES_UNSHARED"] = "1"
        os.execvp("unshare", ["unshare", "--user", "--map-root-user", "--mount", sys.executable, *sys.argv])
    is_long = sys.argv[1:2] == ["long"]
    for level in sys.argv[2:] or (["6", "7"] if is_long else ["7"]):
        run(level, is_long)
    print("full stores: ok")
