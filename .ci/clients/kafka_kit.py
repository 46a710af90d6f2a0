"""Code that the tests with Kafka's clients share. It observes topics and groups through librdkafka."""

import contextlib
import subprocess
import tempfile
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PATIENCE = 120


def settings(address, **more):
    """Returns the settings of a client without log lines. Underscores stand for dots."""
    return {"bootstrap.servers": address, "log_level": 0, **{name.replace("_", "."): value for name, value in more.items()}}


def until(condition, describe, seconds=PATIENCE, pause=0.05):
    """Waits for a true result and returns it. `describe()` explains a failure."""
    deadline = time.monotonic() + seconds
    while not (found := condition()):
        assert time.monotonic() < deadline, f"after {seconds} s: {describe()}"
        time.sleep(pause)
    return found


def create(address, *topics, partitions=1):
    client = AdminClient(settings(address))
    for created in client.create_topics([NewTopic(topic, partitions) for topic in topics]).values():
        created.result()


def partitions_of(consumer, topic):
    found = consumer.list_topics(topic, PATIENCE).topics[topic]
    assert found.partitions, f"{topic}: {found.error}"
    return [TopicPartition(topic, number, OFFSET_BEGINNING) for number in found.partitions]


def read(address, topic, isolation="read_committed"):
    """Yields the messages of a topic up to its end."""
    own = settings(address, group_id="observer", enable_auto_commit=False, enable_partition_eof=True, check_crcs=True,
                   isolation_level=isolation, fetch_wait_max_ms=10, auto_offset_reset="error")
    with contextlib.closing(Consumer(own)) as consumer:
        partitions = partitions_of(consumer, topic)
        consumer.assign(partitions)
        unfinished = {one.partition for one in partitions}
        while unfinished:
            for message in until(lambda: consumer.consume(5000, 0.02), lambda: f"partitions {unfinished} of {topic} do not end", pause=0):
                if message.error():
                    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                    unfinished.discard(message.partition())
                else:
                    yield message


def committed(address, group, topic):
    """Returns the offsets of a group by partition."""
    with contextlib.closing(Consumer(settings(address, group_id=group))) as consumer:
        return {one.partition: one.offset for one in consumer.committed(partitions_of(consumer, topic), PATIENCE)}


class Program(subprocess.Popen):
    """A process whose lines of output go to a function. It is killed at the end of `with`, where a failure shows its log."""

    def __init__(self, command, on_line=print, **options):
        self.log = tempfile.TemporaryFile("a+", errors="replace")
        super().__init__(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log, text=True, **options)
        self.reader = threading.Thread(target=self.pass_lines, args=[on_line], daemon=True)
        self.reader.start()

    def pass_lines(self, on_line):
        for line in self.stdout:
            # A killed process may leave half a line.
            if line.endswith("\n"):
                on_line(line[:-1])

    def finish(self, seconds=PATIENCE):
        """Waits for the end of the process and of its output. Returns its exit code."""
        self.wait(seconds)
        self.reader.join()
        return self.returncode

    def whole_log(self):
        self.log.seek(0)
        return self.log.read()

    def __exit__(self, failure, *_):
        self.kill()
        self.finish()
        if failure and (log := self.whole_log()):
            print(f"--- log of {' '.join(map(str, self.args))[-100:]}\n{log[-3000:]}", flush=True)
