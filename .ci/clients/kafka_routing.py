"""Requests that reach the wrong one of three brokers: each names the leader or refuses, and none answers for another."""

import tempfile
from struct import pack, unpack_from

from cluster import LocalCluster
from kafka_kit import create, until
from kafka_wire import Connection, array, batch, record, request, string

NOT_LEADER, NOT_COORDINATOR, INVALID_REQUEST, NO_SUCH_ID = 6, 16, 42, 105


def compact(content):
    """Returns a short string of a flexible version."""
    return bytes([len(content) + 1]) + content


def ask(node, *parts):
    with Connection(node.kafka_address) as connection:
        return connection.offer(request(*parts)).answer()


def leader_hints(nodes):
    """Returns the leader and its id."""
    produce = b"\0\0" + pack(">hi", -1, 30_000) + b"\2" + compact(b"t") + b"\2" + bytes(4) + compact(batch(record(b""))) + bytes(3)
    fetch = b"\0" + pack(">iiiibii", -1, 0, 0, 1, 0, 0, -1) + b"\2" + compact(b"t") + b"\2" + pack(">iiqiqi", 0, -1, 0, -1, -1, 1) + b"\0\0\1\1\0"
    leader = until(lambda: next((node for node in nodes if ask(node, 0, 10, produce)[9:11] == bytes(2)), None), lambda: "no broker takes a batch")
    host, port = leader.kafka_address.split(":")
    endpoint = compact(host.encode()) + pack(">i", int(port))
    for other in set(nodes) - {leader}:
        produced, fetched = ask(other, 0, 10, produce), ask(other, 1, 12, fetch)
        assert unpack_from(">h", produced, 9) == unpack_from(">h", fetched, 19) == (NOT_LEADER,) and endpoint in produced, produced
        number = produced[produced.index(endpoint) - 4:][:4]
        # The tagged field of 9 bytes begins with the leader's id.
        assert b"\1\0\x09" + number in produced and b"\1\1\x09" + number in fetched, (produced, fetched)
    return leader, int.from_bytes(number, "big")


with tempfile.TemporaryDirectory() as folder, LocalCluster(f"{folder}/nodes") as cluster:
    create(cluster.kafka_address, "t")
    leader, number = leader_hints(cluster.nodes)
    for node in cluster.nodes:
        configs = ask(node, 32, 1, array([b"\4" + string(str(number)) + pack(">i", -1)]) + b"\0")
        assert unpack_from(">h", configs, 8)[0] == (0 if node is leader else INVALID_REQUEST), configs

    def described():
        return sorted(unpack_from(">h", ask(node, 65, 0, b"\0\2" + compact(b"id") + b"\0"), 6)[0] for node in cluster.nodes)

    until(lambda: described() == [NOT_COORDINATOR, NOT_COORDINATOR, NO_SUCH_ID], described)
print("Kafka's requests at the wrong broker: ok")
