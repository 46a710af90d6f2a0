"""Checks the explanation of a stuck subscription, by HTTP and by `seawall admin`, for every way to get stuck.

Usage: why.py [NAME...], for example `why.py delayed no_consumer`; all without arguments.
"""

import datetime
import re
import subprocess
import sys
import tempfile
import time

import pulsar

from common import Node, admin, connect
from node import BINARY


def subscribe(client, topic, name="c", kind=pulsar.ConsumerType.Shared, **options):
    return client.subscribe(topic, "s", consumer_type=kind, consumer_name=name, **options)


def publish(client, topic, count, **options):
    """Returns the places of the messages as they are written in explanations."""
    producer = client.create_producer(topic, batching_enabled=False)
    places = [producer.send(b"%d" % number, **options) for number in range(count)]
    producer.close()
    return [f"{place.ledger_id()}:{place.entry_id()}" for place in places]


def no_consumer(node, client, topic):
    subscribe(client, topic).close()
    publish(client, topic, 3)
    return "No consumer is connected; 3 entries wait"


def no_permits(node, client, topic):
    subscribe(client, topic, "idle", receiver_queue_size=2)
    publish(client, topic, 3)
    return "idle granted no permits"


def unacknowledged_of_a_consumer(node, client, topic):
    admin(node, "PUT", topic)
    admin(node, "POST", f"{topic}/maxUnackedMessagesOnConsumer", 2)
    subscribe(client, topic, "hoarder")
    publish(client, topic, 3)
    return "unacknowledged messages per consumer is reached: 2 messages are not acknowledged by hoarder"


def unacknowledged_of_the_subscription(node, client, topic):
    admin(node, "PUT", topic)
    admin(node, "POST", f"{topic}/maxUnackedMessagesOnSubscription", 2)
    subscribe(client, topic)
    publish(client, topic, 3)
    return "unacknowledged messages per subscription is reached: 2 messages are not acknowledged"


def key_held(node, client, topic):
    """The first consumer holds a message of every key; the second takes over some of these keys."""
    kind = pulsar.ConsumerType.KeyShared
    subscribe(client, topic, "first", kind)
    held = {key: publish(client, topic, 1, partition_key=key)[0] for key in map(str, range(20))}
    subscribe(client, topic, "second", kind)
    for key, before in held.items():
        waiting = publish(client, topic, 1, partition_key=key)[0]
        if "Message" in explanation(node, topic):
            return f"Message {waiting} waits until first has acknowledged .*{before}"
    raise AssertionError("the second consumer took over none of the keys")


def delayed(node, client, topic):
    subscribe(client, topic)
    due = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0) + datetime.timedelta(hours=1)
    publish(client, topic, 1, deliver_at=int(due.timestamp() * 1000))
    return f"delayed until {due:%Y-%m-%dT%H:%M:%S}"


def dispatch_rate(node, client, topic):
    admin(node, "PUT", topic)
    admin(node, "POST", f"{topic}/dispatchRate", {"dispatchThrottlingRateInMsg": 1, "ratePeriodInSecond": 60})
    subscribe(client, topic)
    publish(client, topic, 5)
    return r"dispatch rate limit allows the next message in [1-5]?\d{4} ms"


WAYS = [
    no_consumer, no_permits, unacknowledged_of_a_consumer, unacknowledged_of_the_subscription, key_held, delayed,
    dispatch_rate,
]


def explanation(node, topic):
    """Returns what HTTP and the command say, once the subscription is idle."""
    time.sleep(0.2)
    (answer,) = admin(node, "GET", f"{topic}/subscription/s/why")
    command = [BINARY, "admin", "--admin-url", node.admin_url, "subscriptions", "why", topic, "s"]
    printed = subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
    without_times = [re.sub(r"\d+ ms", "", text) for text in (answer["why"], printed)]
    assert without_times[0] == without_times[1], f"HTTP says {answer['why']!r}, the command {printed!r}"
    return printed


def main():
    wrong = 0
    with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node:
        client = connect(node.service_url)
        for way in WAYS:
            if sys.argv[1:] and way.__name__ not in sys.argv[1:]:
                continue
            expected = way(node, client, way.__name__)
            found = explanation(node, way.__name__)
            is_right = re.search(expected, found)
            wrong += not is_right
            print(f"  {way.__name__}: {found}" + ("" if is_right else f" (expected: {expected})"), flush=True)
        client.close()
        node.stop()
    assert not wrong, f"{wrong} explanations are wrong"
    print("why: ok")


main()
