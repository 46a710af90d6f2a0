"""Metadata is restored from a backup that is older than ledgers, topics, deletions and a bookie.

Topics open again and go on. What is missing is what the page of the guides says, and no message id is given twice.
"""

import shutil
import signal
import tempfile
import time

import pulsar

import machines
from guides import Site, read_page
from three_nodes import connect, read_all

RESTORE = "Restoring metadata from a backup"


def publish(client, topic, numbers):
    producer = client.create_producer(topic, send_timeout_millis=60_000)
    places = {}
    for number in numbers:
        identity = producer.send(b"%d " % number)
        places[identity.ledger_id(), identity.entry_id()] = number
    producer.close()
    return places


def unload(site, *topics):
    """The topic's next message begins a new ledger."""
    for topic in topics:
        site.run(f"seawall admin --admin-url https://a:8443 topics unload {topic}")


def restore_one_of_living_group(site):
    """The others are alive, so the node must not found a group of its own, nor join them with an old state."""
    machine, data = machines.Machine("c"), "/var/lib/seawall"
    machine.stop()
    command = f"ssh c sudo seawall admin metadata restore {data}/backup --data {data}"
    refused = site.attempt(command)
    assert refused.returncode == 1 and "holds metadata" in refused.stderr, refused
    site.run(f"{command} --replace --earlier-restores 1")
    machine.start(waits=False)
    deadline = time.monotonic() + 60
    while machine.process():
        assert time.monotonic() < deadline, "a restored node takes part in a living group"
        time.sleep(0.1)
    assert "with another disk" in log_of("c") or "did not begin with the same metadata" in log_of("c"), machine.last_log()


def log_of(name):
    return (machines.root() / name / "log").read_text(errors="replace")


def main():
    files, guides = read_page()
    # Bookies delete at once what metadata does not know.
    files["node.toml"] += 'bookie.garbage_interval = "1s"\n'
    backup, restore, discard = guides[RESTORE]
    with tempfile.TemporaryDirectory() as folder, Site(folder, files, "abc") as site:
        site.begin_three()
        client = connect(site)
        before = {topic: publish(client, topic, range(100)) for topic in ("rolled", "consumed")}
        client.subscribe("consumed", "s", initial_position=pulsar.InitialPosition.Earliest).close()
        site.run(backup)

        after = publish(client, "rolled", range(100, 150))
        unload(site, "rolled", "consumed")
        later = publish(client, "rolled", range(150, 200))
        publish(client, "consumed", range(100, 110))
        site.run("seawall admin --admin-url https://a:8443 topics truncate consumed")
        created = publish(client, "created", range(10))
        site.run("sh configure.sh d no-metadata")
        machines.Machine("d").start()
        # Bookies delete the first ledger of `consumed`, which the backup lists.
        time.sleep(5)
        client.close()
        for name in "abcd":
            machines.Machine(name).stop(signal.SIGKILL)
        for name in "abc":
            shutil.rmtree(machines.root() / name / "var/lib/seawall/metadata-group")
        site.run(restore)
        site.wait_until_ready("abc")
        machines.Machine("d").start()

        client = connect(site)
        stored = read_all(client, "rolled")
        assert stored == before["rolled"] | after, "the ledger that was open at the backup is not complete"
        new = publish(client, "rolled", range(200, 250))
        assert min(new) > max(later), "a message id may be given twice"
        assert read_all(client, "rolled") == stored | new
        publish(client, "consumed", range(110, 120))
        consumer = client.subscribe("consumed", "s")
        found = [int(consumer.receive(timeout_millis=30_000).data()) for _ in range(10)]
        assert found[-1] == 119, found
        consumer.close()
        assert min(publish(client, "created", range(10))) > max(created)
        time.sleep(3)
        for words in ("had deleted this ledger after the backup", "kept ledgers that metadata does not know"):
            assert any(words in log_of(name) for name in "abcd"), f"nothing {words}"
        site.run(discard)
        restore_one_of_living_group(site)
        publish(client, "rolled", range(250, 260))
        client.close()
    print("old backup: ok")


main()
