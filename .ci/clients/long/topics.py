"""Many topics on three nodes at format level 7: each is created and published to once, then a node is killed.

With three copies on three nodes no ledger can be created while one is away, so the node is started again at once.
Usage: topics.py [topics] [bundles]
"""

import concurrent.futures
import os
import pathlib
import sys
import tempfile
import time

import pulsar

from common import MIB, admin, connect
from cluster import LocalCluster

NAMESPACE = "public/many"
THREADS = 64
# Topics used through one client, which remembers something of each.
ROUND = 5000
SAMPLE = 500
SECONDS_MAX, MEMORY_MAX, TAKEOVER_SECONDS_MAX = 3600, 3e9, 60


def publish(client, number):
    producer = client.create_producer(f"{NAMESPACE}/t{number}", send_timeout_millis=0)
    producer.send(str(number).encode())
    producer.close()


def read_and_publish(client, number):
    reader = client.create_reader(f"{NAMESPACE}/t{number}", pulsar.MessageId.earliest)
    assert reader.read_next(60_000).data() == str(number).encode(), number
    reader.close()
    publish(client, number)


def for_each(cluster, work, numbers):
    client = connect(cluster.service_url)
    with concurrent.futures.ThreadPoolExecutor(THREADS) as pool:
        list(pool.map(lambda number: work(client, number), numbers))
    client.close()


def peak_memory(cluster):
    """Returns the sum of the nodes' highest resident memory, in bytes."""
    statuses = (pathlib.Path(f"/proc/{node.process_id}/status").read_text() for node in cluster.nodes)
    return sum(int(status.split("VmHWM:")[1].split()[0]) * 1024 for status in statuses)


def count_topics(node):
    base = f"/admin/v2/namespaces/{NAMESPACE}"
    bounds, count = admin(node, "GET", f"{base}/bundles")["boundaries"], 0
    for lower, upper in zip(bounds, bounds[1:]):
        page = {"next": ""}
        while page["next"] is not None:
            page = admin(node, "GET", f"{base}/{lower}_{upper}/loggedTopics?limit=1000&from={page['next']}")
            count += len(page["topics"])
    return count


def main(topics=1_000_000, bundles=128):
    os.environ["SEAWALL_FORMAT_LEVEL"] = "7"
    with tempfile.TemporaryDirectory() as folder, LocalCluster(folder) as cluster:
        # `cluster local` passes no settings on to its nodes.
        for node in cluster.nodes:
            node.stop()
            node.start()
        admin(cluster.nodes[0], "PUT", f"/admin/v2/namespaces/{NAMESPACE}", {"bundles": {"numBundles": bundles}})
        began = time.monotonic()
        for first in range(0, topics, ROUND):
            for_each(cluster, publish, range(first, min(first + ROUND, topics)))
        took, memory = time.monotonic() - began, peak_memory(cluster)
        print(f"{topics} topics in {took:.0f} s; the nodes took up to {memory / MIB:.0f} MiB", flush=True)
        owner = admin(cluster.nodes[0], "GET", f"/lookup/v2/topic/persistent/{NAMESPACE}/t0")["brokerUrl"]
        victim = next(node for node in cluster.nodes if node.pulsar == owner)
        victim.kill()
        began = time.monotonic()
        victim.start()
        sample = range(0, topics, max(1, topics // SAMPLE))
        for_each(cluster, read_and_publish, sample)
        takeover = time.monotonic() - began
        print(f"{len(sample)} topics were read and published to {takeover:.1f} s after kill -9")
        assert count_topics(victim) == topics
        assert took < SECONDS_MAX and takeover < TAKEOVER_SECONDS_MAX
        assert max(memory, peak_memory(cluster)) < MEMORY_MAX


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
