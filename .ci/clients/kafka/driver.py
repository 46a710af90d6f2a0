"""The driver of librdkafka and kafka-python; see ../kafka_drivers.py."""

import logging
import os
import sys
import threading

CLIENT, ADDRESS = sys.argv[1:]
leaving = threading.Event()


def say(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def numbered(first, count):
    return [(b"%d" % key, b"%d-" % key + b"x" * 60) for key in range(first, first + count)]


def in_transaction(producer, mode, send):
    if mode == "plain":
        return send()
    producer.init_transactions()
    producer.begin_transaction()
    send()
    producer.commit_transaction() if mode == "commit" else producer.abort_transaction()


class Librdkafka:
    BASE = {"bootstrap.servers": ADDRESS}

    def create(self, topic, partitions):
        client = admin.AdminClient(self.BASE)
        client.create_topics([admin.NewTopic(topic, partitions)])[topic].result()

    def produce(self, topic, first, count, codec, mode):
        producer = library.Producer(self.BASE | {"compression.type": codec} | ({} if mode == "plain" else {"transactional.id": topic}))

        def send():
            errors = []
            for key, value in numbered(first, count):
                producer.produce(topic, value, key, on_delivery=lambda error, _: errors.append(error))
            producer.flush()
            assert errors == [None] * count, set(errors)

        in_transaction(producer, mode, send)

    def show(self, one):
        assert not one.error(), one.error()
        say("record", one.partition(), one.offset(), one.key().decode(), one.value().decode())

    def consume(self, topic, group, protocol):
        chosen = {"group.protocol": protocol} if protocol == "consumer" else {}
        consumer = library.Consumer(self.BASE | {"group.id": group, "auto.offset.reset": "earliest"} | chosen)
        consumer.subscribe([topic])
        while not leaving.is_set():
            if (message := consumer.poll(0.1)) is not None:
                self.show(message)
            else:
                say("owns", *(one.partition for one in consumer.assignment()))
        # If a rebalance begins after the last poll, close() leaves the group before it commits, and the commit is refused
        # (close_during_rebalance in ../kafka_groups.py).
        try:
            consumer.commit(asynchronous=False)
        except library.KafkaException as error:
            assert error.args[0].code() == library.KafkaError._NO_OFFSET, error
        consumer.close()

    def seek(self, topic, partition, time):
        consumer = library.Consumer(self.BASE | {"group.id": "seeking"})
        consumer.assign(consumer.offsets_for_times([library.TopicPartition(topic, partition, time)]))
        self.show(consumer.poll())
        consumer.close()


class KafkaPython:
    BASE = {"bootstrap_servers": ADDRESS.split(",")}

    def create(self, topic, partitions):
        client = library.KafkaAdminClient(**self.BASE)
        client.create_topics({topic: {"num_partitions": partitions}})
        client.close()

    def produce(self, topic, first, count, codec, mode):
        producer = library.KafkaProducer(
            **self.BASE, compression_type=None if codec == "none" else codec, transactional_id=None if mode == "plain" else topic)

        def send():
            for sent in [producer.send(topic, value, key) for key, value in numbered(first, count)]:
                sent.get()

        in_transaction(producer, mode, send)
        producer.close()

    def show(self, one):
        say("record", one.partition, one.offset, one.key.decode(), one.value.decode())

    def consume(self, topic, group, protocol):
        chosen = {"isolation_level": "read_committed"} if protocol == "committed" else {}
        consumer = library.KafkaConsumer(topic, **self.BASE, group_id=group, auto_offset_reset="earliest", **chosen)
        # A leader that learns of the topic late joins again, and never finishes that if a poll times out meanwhile.
        consumer.partitions_for_topic(topic)
        while not leaving.is_set():
            for message in sum(consumer.poll(500).values(), []):
                self.show(message)
            say("owns", *(one.partition for one in consumer.assignment()))
        consumer.close()

    def seek(self, topic, partition, time):
        consumer, place = library.KafkaConsumer(**self.BASE), library.TopicPartition(topic, partition)
        consumer.assign([place])
        consumer.seek(place, consumer.offsets_for_times({place: time})[place].offset)
        self.show(next(consumer))
        consumer.close()


if CLIENT == "librdkafka":
    import confluent_kafka as library
    from confluent_kafka import admin
    driver = Librdkafka()
else:
    import kafka as library
    logging.basicConfig(level=logging.INFO, format="%(relativeCreated)d %(message).200s")
    driver = KafkaPython()

for line in sys.stdin:
    command, *arguments = (int(word) if word.isdigit() else word for word in line.split())
    if command == "join":
        leaving.clear()
        member = threading.Thread(target=driver.consume, args=arguments, daemon=True)
        member.start()
    elif command == "leave":
        leaving.set()
        member.join()
    else:
        getattr(driver, command)(*arguments)
    say("done")
