"""A standalone node becomes the first node of a cluster of three while an unmodified client publishes.

The steps of docs/operating/three_nodes.md, "Grow a standalone node". In the end the first node is killed, and
publishing continues on the other two. No acknowledged message is lost, no id is given twice.
"""

import json
import pathlib
import tempfile
import time

import pulsar

from cluster import ClusterNode, LocalCluster
from node import Node, free_port
from three_nodes import Publisher, Reader, check_messages, connect

TOPIC = "grows"


class GrowingCluster(LocalCluster):
    """Nodes started one by one; the first one begins as a standalone node."""

    def __init__(self, folder):
        super().__init__(folder, 3)
        self.rpc = [f"127.0.0.1:{free_port()}" for _ in range(3)]
        for number in (1, 2, 3):
            home = pathlib.Path(folder) / f"node-{number}"
            home.mkdir()
            ports = [free_port() for _ in range(3)]
            node = ClusterNode(number, None, f"pulsar://127.0.0.1:{ports[0]}", f"http://127.0.0.1:{ports[1]}", home)
            node.ports = ports
            self.nodes.append(node)

    def configure(self, node, copies):
        host, port = self.rpc[node.number - 1].split(":")
        founders = [f"1@{self.rpc[0]}"] if node.number == 1 else []
        # A new member greets a majority of these before it takes part, so they must be members already.
        members = self.rpc[:max(1, node.number - 1)]
        (node.folder / "seawall.toml").write_text(f"""
roles = ["metadata", "bookie", "broker"]
data = "{node.folder}/data"
[rpc]
host = "{host}"
port = {port}
advertised = "{host}:{port}"
[metadata]
addresses = {json.dumps(members)}
member = {node.number}
founders = {json.dumps(founders)}
[replication]
ensemble = {copies}
write_quorum = {copies}
ack_quorum = {min(copies, 2)}
[pulsar]
host = "127.0.0.1"
port = {node.ports[0]}
advertised = "127.0.0.1:{node.ports[0]}"
[http]
host = "127.0.0.1"
port = {node.ports[1]}
[grpc]
host = "127.0.0.1"
port = {node.ports[2]}
[kafka]
host = "127.0.0.1"
port = 0
""")

    def add_member(self, node):
        """As a learner first, then as a voter once it has caught up."""
        number, address = str(node.number), self.rpc[node.number - 1]
        self.admin("metadata", "add", number, address, "--learner")
        deadline = time.monotonic() + 60
        while True:
            group = self.nodes[0].get("/admin/v2/metadata")
            roles = {row["member"]: row["role"] for row in group["members"]}
            if roles.get(node.number) == "voter":
                return
            assert time.monotonic() < deadline, f"member {number} does not become a voter: {group}"
            try:
                self.admin("metadata", "add", number, address)
            except AssertionError as error:
                print(f"  (not yet: {str(error)[-120:]})", flush=True)
            time.sleep(0.2)


def main():
    with tempfile.TemporaryDirectory() as folder:
        cluster = GrowingCluster(folder)
        first, *others = cluster.nodes
        standalone = Node(first.folder / "data", *first.ports).start()
        client = connect(cluster)
        client.subscribe(TOPIC, "keeper", initial_position=pulsar.InitialPosition.Earliest).close()
        publisher, reader = Publisher(cluster, TOPIC), Reader(cluster, TOPIC)
        try:
            publisher.wait_for_more(300)
            since = time.monotonic()
            standalone.stop()
            cluster.configure(first, 1)
            first.start()
            publisher.wait_for_more(300)
            print(f"  restarted as a member: {publisher.longest_gap(since) * 1000:.0f} ms", flush=True)
            for node in others:
                cluster.configure(node, 3)
            # Their brokers wait for an ack quorum of bookies.
            starts = [node.begin() for node in others]
            for ready in starts:
                ready()
            for node in others:
                cluster.add_member(node)
                publisher.wait_for_more(100)
            since = time.monotonic()
            first.stop()
            cluster.configure(first, 3)
            first.start()
            publisher.wait_for_more(500)
            print(f"  restarted with three copies: {publisher.longest_gap(since) * 1000:.0f} ms", flush=True)
            since = time.monotonic()
            first.kill()
            publisher.wait_for_more(300)
            print(f"  first node killed: {publisher.longest_gap(since) * 1000:.0f} ms", flush=True)
            first.start()
            publisher.wait_for_more(100)
            acknowledged, places = check_messages(client, TOPIC, publisher, reader)
            client.close()
            print(f"{len(acknowledged)} acknowledged, {len(places)} stored", flush=True)
        finally:
            standalone.kill()
            for node in cluster.nodes:
                if node.process and node.process.poll() is None:
                    node.kill()
    print("growing: ok")


main()
