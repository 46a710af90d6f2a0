"""Runs the commands of docs/operating/guides.md as they are written there, on a secured cluster of processes of this machine.

A client publishes meanwhile and another one reads. In the end every acknowledged message is stored under its id. Usage:
guides.py [--careless] [part of a guide's title]...; without one, all guides. A careless operator runs every command twice,
and lets wiped nodes start with their old settings before following a guide.
"""

import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import pulsar

import machines
import secured
from cluster import BINARY
from three_nodes import Publisher, Reader, check_messages, connect

HERE = pathlib.Path(__file__).resolve()
PAGE = HERE.parents[2] / "docs/operating/guides.md"
TOPIC = "guides"
COMMANDS_MAX = 10
# Only shortens the wait for repair.
QUICK_REPAIR = 'repair.audit_interval = "2s"\nrepair.replicator_interval = "1s"\nrepair.open_tail_grace = "2s"\n'
LOST_DISKS = "Losing all disks of a node"


def read_page():
    """The files of the page, and the blocks of commands of each guide."""
    text = PAGE.read_text()
    blocks = lambda part: re.findall(r"^```(?:sh|toml)\n(.*?)^```$", part, re.M | re.S)
    files, *guides = text.split("\n## ")
    files = {re.match(r"# ([\w.]+)", block)[1]: block for block in blocks(files)}
    return files, {guide.split("\n")[0]: blocks(guide) for guide in guides}


class Site:
    """Machines with nodes, and a folder in which commands are run."""

    service_url = property(lambda self: secured.pulsar_url(map(machines.address, self.clients_know)))
    client_options = property(lambda self: self.security.pulsar_options())

    def __init__(self, folder, files, clients_know, is_careless=False):
        self.is_careless = is_careless
        self.clients_know = clients_know
        network = f"127.{random.randrange(1, 255)}.{random.randrange(255)}"
        os.environ |= {"MACHINES": folder, "MACHINES_NETWORK": network, "SEAWALL_BINARY": str(pathlib.Path(BINARY).resolve())}
        self.home, programs = pathlib.Path(folder) / "home", pathlib.Path(folder) / "bin"
        for made in (self.home, programs):
            made.mkdir()
        for name in ("ssh", "scp", "curl", "seawall"):
            (programs / name).write_text(f'#!/bin/sh\nexec "{sys.executable}" -S "{machines.__file__}" {name} "$@"\n')
            (programs / name).chmod(0o755)
        self.environment = os.environ | {"PATH": f"{programs}:{os.environ['PATH']}"}
        for name, content in files.items():
            (self.home / name).write_text(content)
        self.run("true")
        self.security = secured.Security(self.home / "pki")

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            print(self.logs(), flush=True)
        self.end()

    def attempt(self, command):
        """Runs a command in a new shell of the operator."""
        began = time.monotonic()
        done = subprocess.run(["bash", "-euo", "pipefail", "-c", f". ./login.sh; {command}"], cwd=self.home, env=self.environment,
                              text=True, stdin=subprocess.DEVNULL, capture_output=True, timeout=300)
        print(f"  {time.monotonic() - began:5.1f} s  {command}", flush=True)
        return done

    def run(self, block):
        for command in block.splitlines():
            for _ in range(2 if self.is_careless else 1):
                done = self.attempt(command)
                assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"

    def logs(self):
        return "\n".join(f"--- {name}\n{machines.Machine(name).last_log()}" for name in self.running())

    def running(self):
        return [name for name in machines.NAMES if (machines.root() / name / "log").exists()]

    def begin_three(self):
        """The cluster of docs/operating/three_nodes.md."""
        for number, name in enumerate("abc", 1):
            done = self.attempt(f"sh configure.sh {name} founder {number}")
            assert done.returncode == 0, done.stderr
            machines.Machine(name).start(waits=False)
        self.wait_until_ready("abc")

    def wait_until_ready(self, names):
        for name in names:
            deadline = time.monotonic() + 120
            while "ready" not in (machines.root() / name / "out").read_text().split():
                assert time.monotonic() < deadline and machines.Machine(name).process(), self.logs()
                time.sleep(0.05)

    def start_wiped(self, name):
        """Starts a node that has lost its metadata, twice, as its service does. It is refused, with harmless advice."""
        machine = machines.Machine(name)
        for _ in range(2):
            machine.start(waits=False)
            deadline = time.monotonic() + 120
            while machine.process():
                assert time.monotonic() < deadline, f"{name} takes part without its disk"
                time.sleep(0.05)
            advice = machine.last_log().splitlines()[-1]
            assert LOST_DISKS in advice and "founders and restore" not in advice, advice

    def end(self):
        for name in self.running():
            machines.Machine(name).stop(signal.SIGKILL)


def from_one(site, publish, blocks):
    machine = machines.Machine("a")
    (machine.folder / "etc/seawall/seawall.toml").write_text('data = "/var/lib/seawall"\nlisten = "a"\n')
    (machine.folder / "etc/default/seawall").write_text("SERVES=standalone --secure\n")
    # As if `pki` had been copied from this node.
    site.security.node("node", machines.address("a"))
    shutil.copytree(site.home / "pki", machine.folder / "var/lib/seawall/security")
    machine.start()
    publisher = publish()
    site.run(blocks[0])
    publisher.wait_for_more(300)
    # Any one of them may fail now.
    machine.stop(signal.SIGKILL)
    publisher.wait_for_more(300)
    machine.start()


def to_five(site, publish, blocks):
    site.begin_three()
    publisher = publish()
    for block in blocks:
        site.run(block)
        publisher.wait_for_more(300)


def replacing(site, publish, blocks):
    site.begin_three()
    publisher = publish()
    site.run(blocks[0])
    publisher.wait_for_more(300)


def lost_disks(site, publish, blocks):
    site.begin_three()
    lose_disks(site, publish(), blocks)


def lose_disks(site, publisher, blocks):
    machine = machines.Machine("b")
    machine.stop(signal.SIGKILL)
    shutil.rmtree(machine.folder / "var/lib/seawall")
    if site.is_careless:
        site.start_wiped("b")
    publisher.wait_for_more(300)
    site.run(blocks[0])
    publisher.wait_for_more(300)
    # Begins only when the new member and the new bookie can stand in for `c`.
    assert site.attempt("sh restart.sh c").returncode == 0
    publisher.wait_for_more(300)


def restoring(site, publish, blocks):
    site.begin_three()
    publisher = publish()
    backup, restore, discard = blocks
    site.run(backup)
    publisher.wait_for_more(500)
    # All at once: a ledger that is begun after the backup would be lost.
    processes = [machines.Machine(name).process() for name in "abc"]
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for process in processes:
            os.kill(process, number)
    for name in "abc":
        machines.Machine(name).stop(signal.SIGKILL)
    for name in "bc":
        shutil.rmtree(machines.root() / name / "var/lib/seawall/metadata-group")
    machines.Machine("a").start(waits=False)
    if site.is_careless:
        site.start_wiped("b")
    site.run(restore)
    site.wait_until_ready("abc")
    assert (machines.root() / "a/var/lib/seawall/metadata-group.replaced-1/identity").exists(), "metadata was deleted"
    publisher.wait_for_more(500)
    site.run(discard)
    if site.is_careless:
        # A second restore would lose the messages since the first one.
        refusals = [done.stderr for done in map(site.attempt, restore.splitlines()) if done.returncode]
        assert len(refusals) == 1 and "nothing was changed" in refusals[0], refusals
        site.wait_until_ready("abc")
        publisher.wait_for_more(300)
        lose_disks(site, publisher, read_page()[1][LOST_DISKS])


def upgrading(site, publish, blocks):
    for name in ("seawall-new.deb", "seawall-old.deb"):
        shutil.copy(os.environ["SEAWALL_BINARY"], site.home / name)
    site.begin_three()
    publisher = publish()
    upgrade, back, finish = blocks
    for name in "abc":
        (machines.Machine(name).folder / "home/seawall-old.deb").hardlink_to(site.home / "seawall-old.deb")
    for block in (upgrade, back, upgrade, finish):
        site.run(block)
        publisher.wait_for_more(200)


# The guides, and the machines that clients know in each.
GUIDES = {
    "From one node to three": (from_one, "abc"),
    "From three nodes to five and back": (to_five, "abc"),
    "Replacing a machine": (replacing, "abd"),
    LOST_DISKS: (lost_disks, "abc"),
    "Restoring metadata from a backup": (restoring, "abc"),
    "Upgrading and going back": (upgrading, "abc"),
}


def try_guide(title, files, blocks, is_careless):
    commands = sum(len(block.splitlines()) for block in blocks)
    assert commands <= COMMANDS_MAX, f"{title}: {commands} commands"
    print(f"{title}: {commands} commands", flush=True)
    follow, clients_know = GUIDES[title]
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as folder, Site(folder, files, clients_know, is_careless) as site:
        clients = []

        def publish():
            """Begins to publish and to read."""
            client = connect(site)
            client.subscribe(TOPIC, "keeper", initial_position=pulsar.InitialPosition.Earliest).close()
            clients.extend([client, Publisher(site, TOPIC), Reader(site, TOPIC)])
            clients[1].wait_for_more(300)
            return clients[1]

        follow(site, publish, blocks)
        client, publisher, reader = clients
        acknowledged, _ = check_messages(client, TOPIC, publisher, reader)
        client.close()
    print(f"  {len(acknowledged)} messages, none lost, {time.monotonic() - began:.0f} s", flush=True)


def main(*words):
    wanted = [word for word in words if word != "--careless"]
    files, guides = read_page()
    files["node.toml"] += QUICK_REPAIR
    assert set(GUIDES) == {title for title, blocks in guides.items() if blocks}, "a guide is not tried"
    for title, blocks in guides.items():
        if not wanted or any(part in title for part in wanted):
            try_guide(title, files, blocks, "--careless" in words)
    print("guides: ok")


if __name__ == "__main__":
    main(*sys.argv[1:])
