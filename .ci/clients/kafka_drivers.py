"""Installs seven Kafka clients below target/kafka and controls them.

A driver (in the directory `kafka`) gets the client's name and the address as arguments. It reads one command in each line, and
prints `done` after it:

    create TOPIC PARTITIONS
    produce TOPIC FIRST COUNT CODEC plain|commit|abort    numbered records; the last two in a transaction
    join TOPIC GROUP classic|consumer|committed           consumes from now on; `committed` is classic with read_committed
    leave                                                 commits and leaves the group
    seek TOPIC PARTITION TIME                             prints the first record from that time on

It prints `owns PARTITION…` when its assignment changes, and `record PARTITION OFFSET KEY VALUE`. Settings are the client's
defaults, except that a new group begins at the earliest offset.
"""

import os
import re
import shutil
import subprocess
import sys

from kafka_java import SOURCES, built, classes, java
from kafka_kit import PATIENCE, Program, read, until


def value_of(number):
    return f"{number}-" + "x" * 60


def go(name, *command):
    """Returns a program that is built with the modules of kafka/go. Optimizing it would take longer than running it."""
    def build(folder):
        subprocess.run(["go", command[0], "-buildvcs=false", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w", "-o", folder / name, *command[1:]],
                       cwd=SOURCES / "go", env=dict(os.environ, CGO_ENABLED="0", GOGC="400"), check=True)

    return built(name, (SOURCES / "go").iterdir(), build) / name


def install_kafkajs(folder):
    subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", folder, "kafkajs@2.2.4"], check=True)
    shutil.copy(SOURCES / "driver.js", folder)


def install_kcat(folder):
    download = "apt-get download -qq 'kcat=1.7.1-*' librdkafka1 libyajl2 libsasl2-2"
    script = f"{download} || (apt-get update -qq && {download}); for one in *.deb; do dpkg -x $one .; done"
    subprocess.run(["bash", "-ec", script], cwd=folder, check=True)


def command_of(client):
    """Installs a client. Returns the command of its driver, or of kcat itself."""
    match client:
        case "Java":
            return java("Driver", client, path=classes("Driver", "client"))
        case "franz-go" | "sarama":
            return [go("driver", "build", "."), client]
        case "KafkaJS":
            return ["node", built("kafkajs", [SOURCES / "driver.js"], install_kafkajs) / "driver.js", client]
        case "kcat":
            folder = built("kcat", [], install_kcat)
            return ["env", f"LD_LIBRARY_PATH={next(folder.glob('usr/lib/*-linux-*'))}", folder / "usr/bin/kcat"]
    return [sys.executable, SOURCES / "driver.py", client]


class Reports:
    """The output of a driver."""

    def __init__(self):
        self.partitions, self.records, self.done = [], [], 0

    def note(self, line):
        match line.split():
            case ["done"]:
                self.done += 1
            case ["owns", *partitions]:
                self.partitions = [*map(int, partitions)]
            case ["record", partition, offset, key, value]:
                self.records.append((int(partition), int(offset), int(key), value))


class Driver(Reports):
    def __init__(self, stack, command, address):
        super().__init__()
        self.program, self.sent = stack.enter_context(Program([*command, address], self.note)), 0

    def begin(self, *words):
        self.sent += 1
        print(*words, file=self.program.stdin, flush=True)

    def wait(self):
        until(lambda: self.done == self.sent or self.program.poll() is not None, lambda: "the command is not done", pause=0.02)
        assert self.done == self.sent, f"the driver ended with {self.program.returncode}"

    def do(self, *words):
        self.begin(*words)
        self.wait()

    def owned(self):
        return self.partitions


class Kcat(Reports):
    """The commands of a driver, each as a call of kcat."""

    FORMAT = ["-u", "-f", "record %p %o %k %s\n"]

    def __init__(self, stack, command, address):
        super().__init__()
        self.stack, self.command, self.address = stack, [*command, "-b", address], address

    def start(self, *options):
        return self.stack.enter_context(Program([*self.command, *map(str, options)], self.note))

    def do(self, *words):
        match words:
            case "create", topic, _:
                # It has no such command, so the broker creates the topic at its first use.
                program = self.start("-L", "-t", topic)
            case "produce", topic, first, count, codec, mode:
                program = self.start("-P", "-t", topic, "-K:", "-z", codec, *([] if mode == "plain" else [f"-Xtransactional.id={topic}"]))
                print(*(f"{key}:{value_of(key)}" for key in range(first, first + count)), sep="\n", file=program.stdin, flush=True)
                if mode == "abort":
                    # The next producer with this id aborts the transaction.
                    until(lambda: any(int(one.key()) >= first for one in read(self.address, topic, "read_uncommitted")), lambda: "nothing is sent")
                    return program.kill()
                program.stdin.close()
            case "join", topic, group, _:
                self.program = self.start("-G", group, "-Xauto.offset.reset=earliest", *self.FORMAT, topic)
                return
            case "leave",:
                program = self.program
                program.terminate()
            case "seek", topic, partition, time:
                program = self.start("-C", "-t", topic, "-p", partition, "-o", f"s@{time}", "-c1", *self.FORMAT)
        assert program.finish(PATIENCE) == 0, f"kcat failed to {words[0]}"

    begin = do

    def wait(self):
        pass

    def owned(self):
        changes = re.findall(r"assigned: (.*)|revoked: ", self.program.whole_log()) or [""]
        return [*map(int, re.findall(r"\[(\d+)\]", changes[-1]))]
