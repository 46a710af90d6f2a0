"""A distributed Connect worker copies a file through a topic, across restarts of the worker and of the node."""

import contextlib
import pathlib
import tempfile
import types

from common import Node, admin
from kafka_java import classes, java
from kafka_kit import Program, read, until
from node import free_port

LINES = 5000
WORKER = """
group.id=workers
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
exactly.once.source.support=enabled
consumer.isolation.level=read_committed
plugin.discovery=service_load
scheduled.rebalance.max.delay.ms=0
"""


def prepare(folder, node, url):
    """Writes the worker's files, and returns its command."""
    (folder / "worker").write_text(f"{WORKER}bootstrap.servers={node.kafka_address}\nlisteners={url}\n")
    (folder / "source").write_text("".join(f"{number}\n" for number in range(LINES)))
    (folder / "sink").touch()
    services = folder / "META-INF/services"
    services.mkdir(parents=True)
    for kind in "Source", "Sink":
        (services / f"org.apache.kafka.connect.{kind.lower()}.{kind}Connector").write_text(f"Files${kind}\n")
    return java("org.apache.kafka.connect.cli.ConnectDistributed", folder / "worker", path=f"{folder}:{classes('Files')}")


def main(folder, node, stack):
    rest = types.SimpleNamespace(admin_url=f"http://127.0.0.1:{free_port()}")
    command = prepare(folder, node, rest.admin_url)
    copied = lambda: [*map(int, (folder / "sink").read_text().split())]

    def configure(name, **config):
        with contextlib.suppress(OSError):
            return admin(rest, "PUT", f"/connectors/{name}/config", {"connector.class": f"Files${name.title()}", "file": str(folder / name), **config})

    def await_lines(count):
        assert count <= LINES, "the file was copied before the last restart"
        until(lambda: len(set(copied())) >= count, lambda: f"{len(set(copied()))} lines: {admin(rest, 'GET', '/connectors?expand=status')}", pause=0.2)

    def restart_node():
        node.kill()
        node.start()

    worker = stack.enter_context(Program(command))
    until(lambda: configure("sink", topics="copied") and configure("source", topic="copied"), lambda: "the worker takes no connectors", pause=1)
    await_lines(100)
    worker.terminate()
    worker.finish()
    restart_node()
    worker = stack.enter_context(Program(command))
    await_lines(len(copied()) + 200)
    assert len(lines := copied()) == len(set(lines)), "lines are repeated after an orderly stop"
    restart_node()
    await_lines(len(set(copied())) + 200)
    worker.kill()
    worker.finish()
    assert len(set(copied())) < LINES
    stack.enter_context(Program(command))
    await_lines(LINES)
    assert [int(one.value()) for one in read(node.kafka_address, "copied")] == [*range(LINES)], "the source has lost or repeated lines"
    # A sink repeats what it has written since its last commit.
    assert [*dict.fromkeys(copied())] == [*range(LINES)]
    print(f"Kafka Connect: ok, {LINES} lines across two restarts of the worker and two of the node")


with tempfile.TemporaryDirectory() as folder, Node(f"{folder}/node") as node, contextlib.ExitStack() as stack:
    main(pathlib.Path(folder), node, stack)
