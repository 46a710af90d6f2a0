"""Kills the nodes of a cluster by the roles that they have for Kafka's clients."""

import time

from common import admin
from kafka_kit import until
from kafka_wire import Connection, request, string
from three_nodes import metadata_leader

GROUP, TRANSACTION = b"\0", b"\1"


def leader(cluster, topic):
    broker = admin(cluster.nodes[0], "GET", f"/lookup/v2/topic/persistent/public/default/{topic}-partition-0")["brokerUrl"]
    return next(node for node in cluster.nodes if node.pulsar == broker)


def coordinator(cluster, key, kind=GROUP):
    def find():
        with Connection(cluster.nodes[0].kafka_address) as connection:
            port = int.from_bytes(connection.offer(request(10, 1, string(key) + kind)).answer()[-4:], "big")
        return next((node for node in cluster.nodes if node.kafka_address.endswith(f":{port}")), None)

    return until(find, lambda: f"{key} has no coordinator")


def roles(cluster, topic, group):
    """Returns a function for each role that finds its node. Every node is a bookie of every ledger."""
    return {
        "leader of a partition": lambda: leader(cluster, topic),
        "coordinator of the group": lambda: coordinator(cluster, group),
        "metadata leader": lambda: metadata_leader(cluster),
        "bookie": lambda: cluster.nodes[leader(cluster, topic).number % len(cluster.nodes)],
    }


def kill_and_start(role, find):
    victim = find()
    victim.kill()
    time.sleep(2)
    victim.start()
    print(f"  {role}: node {victim.number} was killed", flush=True)
