"""Many topics on three nodes at format level 7: each is created and published to once, while the bundles split. Then the
node with the most topics is killed, under producers that publish all the time.

With three copies on three nodes no ledger can be created while one is away, so the node is started again at once.
Usage: topics.py [topics] [bundles at first]
"""

import collections
import concurrent.futures
import itertools
import os
import pathlib
import statistics
import sys
import tempfile
import threading
import time

import pulsar

from common import MIB, admin, connect
from cluster import LocalCluster

NAMESPACE = "public/many"
THREADS = 64
# Topics used through one client, which remembers something of each.
ROUND = 5000
# Topics that are read after the kill, and topics of the killed node that are busy.
SAMPLE, BUSY = 2000, 15
SECONDS_MAX, MEMORY_MAX, TAKEOVER_SECONDS_MAX, BUSY_SECONDS_MAX = 3600, 3e9, 60, 1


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
    """Returns the number of topics of each bundle."""
    base = f"/admin/v2/namespaces/{NAMESPACE}"
    bounds, counts = admin(node, "GET", f"{base}/bundles")["boundaries"], collections.Counter()
    for lower, upper in zip(bounds, bounds[1:]):
        page = {"next": ""}
        while page["next"] is not None:
            page = admin(node, "GET", f"{base}/{lower}_{upper}/loggedTopics?limit=1000&from={page['next']}")
            counts[f"{NAMESPACE}/{lower}_{upper}"] += len(page["topics"])
    return counts


def owned(node):
    cluster, address = admin(node, "GET", "/admin/v2/clusters")[0], node.http.removeprefix("http://")
    return admin(node, "GET", f"/admin/v2/brokers/{cluster}/{address}/ownedNamespaces")


def topics_of(node, count):
    """Returns the numbers of topics that a node serves."""
    is_served = lambda number: admin(node, "GET", f"/lookup/v2/topic/persistent/{NAMESPACE}/t{number}")["brokerUrl"] == node.pulsar
    return list(itertools.islice(filter(is_served, itertools.count()), count))


def longest_wait(producer, stop):
    """Publishes until `stop`, and returns the longest time that a message took."""
    longest = 0
    while not stop.wait(0.01):
        began = time.monotonic()
        producer.send(b"busy")
        longest = max(longest, time.monotonic() - began)
    return longest


def main(topics=1_000_000, bundles=4):
    os.environ["SEAWALL_FORMAT_LEVEL"] = "7"
    with tempfile.TemporaryDirectory() as folder, LocalCluster(folder) as cluster:
        admin(cluster.nodes[0], "PUT", f"/admin/v2/namespaces/{NAMESPACE}", {"bundles": {"numBundles": bundles}})
        # Without retention, busy topics lose their first message at the next trim.
        forever = {"retentionTimeInMinutes": -1, "retentionSizeInMB": -1}
        admin(cluster.nodes[0], "POST", f"/admin/v2/namespaces/{NAMESPACE}/retention", forever)
        began = time.monotonic()
        for first in range(0, topics, ROUND):
            for_each(cluster, publish, range(first, min(first + ROUND, topics)))
        took, memory = time.monotonic() - began, peak_memory(cluster)
        counts = count_topics(cluster.nodes[0])
        print(f"{topics} topics in {took:.0f} s and {len(counts)} bundles; the nodes took up to {memory / MIB:.0f} MiB", flush=True)
        shares = {node: sum(counts[bundle] for bundle in owned(node)) for node in cluster.nodes}
        victim = max(shares, key=shares.get)
        client, stop = connect(cluster.service_url), threading.Event()
        producers = [client.create_producer(f"{NAMESPACE}/t{number}", send_timeout_millis=0) for number in topics_of(victim, BUSY)]
        with concurrent.futures.ThreadPoolExecutor(BUSY) as pool:
            waits = pool.map(longest_wait, producers, itertools.repeat(stop))
            try:
                time.sleep(3)
                memory = peak_memory(cluster)
                victim.kill()
                began = time.monotonic()
                victim.start()
                sample = range(0, topics, max(1, topics // SAMPLE))
                for_each(cluster, read_and_publish, sample)
                takeover = time.monotonic() - began
            finally:
                stop.set()
            waits = sorted(waits)
        client.close()
        memory = max(memory, peak_memory(cluster))
        print(f"topics of the nodes: {sorted(shares.values())}. After kill -9 of the last, its busy topics waited "
              f"{statistics.median(waits):.2f} s (at most {waits[-1]:.2f} s); {len(sample)} topics were read and published to "
              f"within {takeover:.1f} s; up to {memory / MIB:.0f} MiB", flush=True)
        assert count_topics(victim).total() == topics
        assert took < SECONDS_MAX and memory < MEMORY_MAX
        assert takeover < TAKEOVER_SECONDS_MAX and statistics.median(waits) < BUSY_SECONDS_MAX


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
