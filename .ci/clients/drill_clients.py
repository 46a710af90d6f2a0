"""The clients of drills.py: pulsar-client and librdkafka, with default settings wherever a pause is measured."""

import collections
import contextlib
import threading
import time
from concurrent.futures import Future

import pulsar
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from drill_cluster import TOPIC_PATH
from kafka_kit import PATIENCE, until
from secured import pulsar_url

TOPICS = 18
# The time between two messages of a topic, and so the shortest pause that can be seen.
INTERVAL = 0.1
# New clients, in seconds: the time between two starts, and the time after which one gives up; and their number at a time.
Attempts = collections.namedtuple("Attempts", "interval timeout concurrent")
# Frequent attempts measure the time of a failover. On a busy machine they would slow each other down until all time out.
FREQUENT, PATIENT = Attempts(1, 10, 15), Attempts(8, 60, 4)
EARLIEST = pulsar.InitialPosition.Earliest
QUIET = pulsar.FileLogger(pulsar.LoggerLevel.Error, "/dev/null")

now = time.monotonic


def background(function, *arguments):
    """Calls a function in a thread that does not delay the end of the process. Returns its future."""
    future = Future()

    def call():
        try:
            future.set_result(function(*arguments))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=call, daemon=True).start()
    return future


def in_parallel(function, items):
    return [future.result() for future in [background(function, item) for item in items]]


class Load:
    """A producer and a consumer that stay connected throughout a drill, and what they have seen on each topic."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.topics = [f"{self.name.lower()}-{number}" for number in range(TOPICS)]
        # By topic: the position of each acknowledged number, the numbers delivered, and the times of first events.
        self.acknowledged, self.delivered = ({topic: kind() for topic in self.topics} for kind in (dict, set))
        self.times = {kind: {topic: [] for topic in self.topics} for kind in ("publishing", "delivery")}
        self.errors, self.stopping = collections.Counter(), threading.Event()
        self.connect()
        self.publisher, self.receiver = background(self.publish), background(self.receive)

    def publish(self):
        number = 0
        while not self.stopping.wait(INTERVAL - now() % INTERVAL):
            for topic in self.topics:
                self.send(topic, number, b"%d %s" % (number, b"x" * 100))
            number += 1

    def note_receipt(self, topic, number, position):
        self.acknowledged[topic][number] = position
        self.times["publishing"][topic].append(now())

    def note_delivery(self, topic, value):
        if (number := number_of(value)) is not None and number not in self.delivered[topic]:
            self.delivered[topic].add(number)
            self.times["delivery"][topic].append(now())

    def pause(self, kind, since, end, begun_before=True):
        """Returns the longest time without an event on one topic, and whether every topic had events again at the end."""
        longest, resumed = 0, True
        for all_times in self.times[kind].values():
            times = [since] * begun_before + [at for at in all_times if since < at < end] + [end]
            longest = max([longest, *(later - earlier for earlier, later in zip(times, times[1:]))])
            resumed &= len(times) > 1 and end - times[-2] < min(5, (end - since) / 2)
        return longest, resumed

    def silent_topics(self, since, kinds=("publishing", "delivery")):
        """Returns the topics without a receipt or without a delivery after that time."""
        for future in self.publisher, self.receiver:
            if future.done():
                future.result()
        return [f"{kind} on {topic}" for kind in kinds for topic, times in self.times[kind].items() if not times or times[-1] < since]

    def await_progress(self):
        since = now()
        until(lambda: not self.silent_topics(since), lambda: f"no {self.silent_topics(since)}; errors: {dict(self.errors)}")

    def lost(self, nodes):
        """Reads all topics with a new client. Returns the acknowledged messages that are not at their positions."""
        acknowledged = {topic: dict(numbers) for topic, numbers in self.acknowledged.items()}
        stored = self.read(nodes)
        return [(topic, number, position) for topic, numbers in acknowledged.items() for number, position in numbers.items()
                if stored[topic].get(position) != number]

    def finish(self):
        """Stops publishing, and waits until the consumer has every acknowledged message."""
        self.stopping.set()
        self.publisher.result()
        missing = lambda: {topic: count for topic in self.topics if (count := len(set(self.acknowledged[topic]) - self.delivered[topic]))}
        until(lambda: not missing(), lambda: f"the {self.name} consumer misses {missing()}", pause=0.2)

    def await_new_client(self, nodes, since, plan=FREQUENT):
        """Starts one new client after the other. Returns the time until the first has published and read on every topic."""
        def attempt():
            self.serve_new_client(nodes, plan.timeout)
            return now() - since

        attempts = []
        while not (served := [one.result() for one in attempts if one.done() and not one.exception()]):
            assert now() < since + PATIENCE, f"no new {self.name} client is served: {[one.exception() for one in attempts if one.done()][-1:]}"
            if sum(not one.done() for one in attempts) < plan.concurrent:
                attempts.append(background(attempt))
            # Clients that wait in vain would use up the processors of a small machine.
            time.sleep(plan.interval if len(attempts) < 20 else PATIENT.interval)
        return min(served)


def number_of(value):
    """Returns the number of a message of the load, or None for one of a new client."""
    return None if value == b"new" else int(value.split()[0])


def pulsar_client(cluster, nodes, **options):
    url = pulsar_url([node.host for node in nodes])
    return contextlib.closing(pulsar.Client(url, logger=QUIET, **cluster.security.pulsar_options(), **options))


def position_of(identity):
    return identity.ledger_id(), identity.entry_id()


class PulsarLoad(Load):
    name = "Pulsar"

    def connect(self):
        self.client = pulsar_client(self.cluster, self.cluster.nodes).thing
        # This subscription keeps all messages for the final comparison.
        in_parallel(lambda topic: self.client.subscribe(topic, "keep").close(), self.topics)
        self.consumer = self.client.subscribe(self.topics, "load", initial_position=EARLIEST)
        self.producers = dict(zip(self.topics, in_parallel(self.client.create_producer, self.topics)))

    def send(self, topic, number, value):
        def done(result, identity):
            if result == pulsar.Result.Ok:
                self.note_receipt(topic, number, position_of(identity))
            else:
                self.errors[str(result)] += 1

        self.producers[topic].send_async(value, done)

    def receive(self):
        while True:
            message = self.consumer.receive()
            self.note_delivery(message.topic_name().rsplit("/", 1)[1], message.data())
            self.consumer.acknowledge(message)

    def serve_new_client(self, nodes, seconds):
        def serve(topic):
            identity = client.create_producer(topic, send_timeout_millis=seconds * 1000).send(b"new")
            reader = client.create_reader(topic, identity, receiver_queue_size=1, start_message_id_inclusive=True)
            assert reader.read_next(seconds * 1000).data() == b"new"

        with pulsar_client(self.cluster, nodes, operation_timeout_seconds=seconds) as client:
            in_parallel(serve, self.topics)

    def read(self, nodes):
        def read_topic(topic):
            last, stored = max(dict(self.acknowledged[topic]).values()), {}
            reader = client.create_reader(topic, pulsar.MessageId.earliest)
            while last not in stored and reader.has_message_available():
                message = reader.read_next(PATIENCE * 1000)
                stored[position_of(message.message_id())] = number_of(message.data())
            return stored

        with pulsar_client(self.cluster, nodes, operation_timeout_seconds=PATIENCE) as client:
            return {topic: read_topic(topic) for topic in self.topics}


def create_topics(options, *topics, **more):
    admin = AdminClient(options)
    for future in admin.create_topics([NewTopic(topic, 1, **more) for topic in topics], request_timeout=PATIENCE).values():
        future.result()


def kafka_consumer(options, group, **more):
    more = {name.replace("_", "."): value for name, value in more.items()}
    return contextlib.closing(Consumer(options | {"group.id": group, "auto.offset.reset": "earliest"} | more))


def produce(producer, topics, value, seconds=PATIENCE):
    """Publishes one record to each topic. Returns their positions."""
    results = []
    for topic in topics:
        producer.produce(topic, value, on_delivery=lambda error, record: results.append(error or TopicPartition(record.topic(), 0, record.offset())))
    producer.flush(seconds)
    assert [type(one) for one in results] == [TopicPartition] * len(topics), f"{len(topics)} records were published with the results {results}"
    return results


def next_record(consumer, seconds=PATIENCE):
    record = consumer.poll(seconds)
    assert record is not None and not record.error(), f"no record arrives: {record is not None and record.error()}"
    return record


class KafkaLoad(Load):
    name = "Kafka"

    def connect(self):
        options = self.cluster.kafka_options(self.cluster.nodes)
        create_topics(options, *self.topics)
        self.producer, self.consumer = Producer(options), kafka_consumer(options, "load").thing
        self.consumer.subscribe(self.topics)
        background(self.serve_receipts)

    def serve_receipts(self):
        while True:
            self.producer.poll(1)

    def send(self, topic, number, value):
        def done(error, record):
            if error:
                self.errors[error.name()] += 1
            else:
                self.note_receipt(topic, number, record.offset())

        self.producer.produce(topic, value, on_delivery=done)

    def receive(self):
        while True:
            if (record := self.consumer.poll(1)) is None:
                continue
            if record.error():
                self.errors[record.error().name()] += 1
            else:
                self.note_delivery(record.topic(), record.value())

    def serve_new_client(self, nodes, seconds):
        options = self.cluster.kafka_options(nodes)
        positions = produce(Producer(options), self.topics, b"new", seconds)
        with kafka_consumer(options, "new", enable_auto_commit=False, fetch_wait_max_ms=50) as consumer:
            consumer.assign(positions)
            unread, deadline = set(self.topics), now() + seconds
            while unread:
                assert now() < deadline, f"{unread} are not read"
                unread.discard(next_record(consumer, seconds).topic())

    def read(self, nodes):
        stored, unfinished, deadline = {topic: {} for topic in self.topics}, set(self.topics), now() + PATIENCE
        with kafka_consumer(self.cluster.kafka_options(nodes), "check", enable_auto_commit=False, enable_partition_eof=True,
                            fetch_wait_max_ms=20) as consumer:
            consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in self.topics])
            while unfinished:
                assert now() < deadline, f"{unfinished} are not read to their ends"
                for record in consumer.consume(5000, 0.1):
                    if record.error():
                        assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
                        unfinished.discard(record.topic())
                    else:
                        stored[record.topic()][record.offset()] = number_of(record.value())
        return stored


class KafkaOperations:
    """Operations that must work while a node is away, by new clients of the others. Each has topics of its own, in several bundles."""

    NAMES = ["create topics", "delete topics", "join a group", "commit a transaction"]

    def __init__(self, cluster):
        self.cluster = cluster
        options = cluster.kafka_options(cluster.nodes)
        topics = [*self.named("kafka-delete"), *self.named("group"), *self.named("transaction")]
        create_topics(options, *topics)
        produce(Producer(options), topics, b"before")

    @staticmethod
    def named(prefix):
        return [f"{prefix}-{number}" for number in range(4)]

    def start(self, nodes):
        """Starts all operations. Returns a future for the duration of each."""
        def timed(name):
            began = now()
            getattr(self, name.replace(" ", "_"))()
            return now() - began

        self.nodes, self.options = nodes, self.cluster.kafka_options(nodes)
        return {name: background(timed, name) for name in self.NAMES}

    def create_topics(self):
        topics = self.named("kafka-create")
        create_topics(self.options, *topics)
        with kafka_consumer(self.options, "create", enable_auto_commit=False) as consumer:
            consumer.assign(produce(Producer(self.options), topics, b"during"))
            assert sorted(next_record(consumer).topic() for _ in topics) == topics

    def delete_topics(self):
        admin, topics = AdminClient(self.options), self.named("kafka-delete")
        for future in admin.delete_topics(topics, request_timeout=PATIENCE).values():
            future.result()
        until(lambda: not set(topics) & set(admin.list_topics(timeout=PATIENCE).topics), lambda: "deleted topics are listed", pause=0.2)

    def join_a_group(self):
        def join(group):
            with kafka_consumer(self.options, group, enable_auto_commit=False) as consumer:
                consumer.subscribe([group])
                assert next_record(consumer).value() == b"before"
                consumer.commit(asynchronous=False)
                assert consumer.committed([TopicPartition(group, 0)], PATIENCE)[0].offset == 1

        in_parallel(join, self.named("group"))

    def commit_a_transaction(self):
        producer, topics = Producer(self.options | {"transactional.id": "drill"}), self.named("transaction")
        producer.init_transactions(PATIENCE)
        producer.begin_transaction()
        positions = produce(producer, topics, b"during")
        producer.commit_transaction(PATIENCE)
        with kafka_consumer(self.options, "transaction", enable_auto_commit=False, isolation_level="read_committed") as consumer:
            consumer.assign(positions)
            assert sorted(next_record(consumer).topic() for _ in topics) == topics


class Operations(KafkaOperations):
    """The same with both protocols, and the operations that Kafka does not have."""

    NAMES = [*KafkaOperations.NAMES, "unload topics", "roll ledgers"]

    def __init__(self, cluster):
        super().__init__(cluster)
        self.nodes = cluster.nodes

        def prepare(topic):
            client.subscribe(topic, "drill").close()
            client.create_producer(topic).send(b"before")

        with self.client() as client:
            in_parallel(prepare, [*self.named("delete"), *self.named("unload")])
        create_topics(cluster.kafka_options(cluster.nodes), *self.named("roll"), config={"retention.bytes": str(1 << 20)})

    def client(self):
        return pulsar_client(self.cluster, self.nodes, operation_timeout_seconds=PATIENCE)

    def admin(self, method, path):
        return self.cluster.ask(self.nodes[0], f"/admin/v2/{TOPIC_PATH}/{path}".rstrip("/"), method)

    def create_topics(self):
        def create(topic):
            self.admin("PUT", topic)
            consumer = client.subscribe(topic, "drill")
            client.create_producer(topic).send(b"during")
            assert consumer.receive(PATIENCE * 1000).data() == b"during"

        super().create_topics()
        with self.client() as client:
            in_parallel(create, self.named("create"))

    def delete_topics(self):
        super().delete_topics()
        in_parallel(lambda topic: self.admin("DELETE", f"{topic}?force=true"), self.named("delete"))
        assert not [name for name in self.admin("GET", "") if "/delete-" in name], "deleted topics are listed"

    def unload_topics(self):
        """Also checks that an acknowledgement is stored: the message is not delivered again after the unload."""
        def unload(topic):
            consumer = client.subscribe(topic, "drill")
            consumer.acknowledge(consumer.receive(PATIENCE * 1000))
            consumer.close()
            self.admin("PUT", f"{topic}/unload")
            client.create_producer(topic).send(b"during")
            assert client.subscribe(topic, "drill").receive(PATIENCE * 1000).data() == b"during", "an acknowledgement is lost"

        with self.client() as client:
            in_parallel(unload, self.named("unload"))

    def roll_ledgers(self):
        """A ledger that is larger than the `retention.bytes` of its topic ends within `broker.trim_interval`."""
        def roll(topic):
            producer = client.create_producer(topic)
            ledger = [producer.send(bytes(300_000)) for _ in range(4)][0].ledger_id()
            until(lambda: producer.send(b"during").ledger_id() != ledger, lambda: f"{topic} stays in ledger {ledger}", pause=0.5)

        with self.client() as client:
            in_parallel(roll, self.named("roll"))


class Flood:
    """A Kafka producer of records of 1 KiB that no consumer reads."""

    def __init__(self, cluster):
        self.cluster, self.topics = cluster, [f"flood-{number}" for number in range(TOPICS)]
        create_topics(cluster.kafka_options(cluster.nodes), *self.topics)

    def run(self, nodes, seconds, rate=None):
        """Publishes at this rate, or as fast as records are acknowledged. Returns the acknowledged records per second."""
        errors, value, sent = [], bytes(1024), 0
        producer = Producer(self.cluster.kafka_options(nodes) | {
            "queue.buffering.max.messages": 20_000, "delivery.report.only.error": True, "on_delivery": lambda error, _: errors.append(error)})
        produce_round = lambda: [producer.produce(topic, value) for topic in self.topics for _ in range(20)]
        produce_round()
        assert producer.flush(PATIENCE) == 0, "records are not acknowledged"
        began = now()
        while now() < began + seconds:
            if len(producer) > 19_000 or rate and sent > rate * (now() - began):
                producer.poll(0.005)
            else:
                sent += len(produce_round())
        assert producer.flush(PATIENCE) == 0 and not errors, f"records are not acknowledged: {errors[:1]}"
        return sent / (now() - began)
