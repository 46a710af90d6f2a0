import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** The driver of Kafka's own client; see ../../kafka_drivers.py. */
public class Driver {
    static String address;
    static volatile boolean isLeaving;

    static Map<String, Object> settings() {
        return new HashMap<>(Map.of("bootstrap.servers", address));
    }

    static void create(String topic, int partitions) throws Exception {
        try (var admin = Admin.create(settings())) {
            admin.createTopics(List.of(new NewTopic(topic, Optional.of(partitions), Optional.empty()))).all().get();
        }
    }

    static void produce(String topic, int first, int count, String codec, String mode) throws Exception {
        var settings = settings();
        settings.put("compression.type", codec);
        if (!mode.equals("plain")) settings.put("transactional.id", topic);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            if (!mode.equals("plain")) {
                producer.initTransactions();
                producer.beginTransaction();
            }
            var sent = new ArrayList<Future<RecordMetadata>>();
            for (int key = first; key < first + count; key++) {
                sent.add(producer.send(new ProducerRecord<>(topic, "" + key, key + "-" + "x".repeat(60))));
            }
            for (var one : sent) one.get();
            if (mode.equals("commit")) producer.commitTransaction();
            if (mode.equals("abort")) producer.abortTransaction();
        }
    }

    static void show(ConsumerRecord<String, String> one) {
        System.out.println("record " + one.partition() + " " + one.offset() + " " + one.key() + " " + one.value());
    }

    static void consume(String topic, String group, String protocol) {
        var settings = settings();
        settings.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest"));
        if (protocol.equals("consumer")) settings.put("group.protocol", protocol);
        if (protocol.equals("committed")) settings.put("isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (!isLeaving) {
                consumer.poll(Duration.ofMillis(200)).forEach(Driver::show);
                System.out.println(consumer.assignment().stream().map(one -> " " + one.partition()).reduce("owns", String::concat));
            }
        }
    }

    static void seek(TopicPartition partition, long time) {
        try (var consumer = new KafkaConsumer<>(settings(), new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seek(partition, consumer.offsetsForTimes(Map.of(partition, time)).get(partition).offset());
            show(consumer.poll(Duration.ofMinutes(1)).iterator().next());
        }
    }

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        address = arguments[1];
        Thread member = null;
        for (var input = new Scanner(System.in); input.hasNext(); System.out.println("done")) {
            switch (input.next()) {
                case "create" -> create(input.next(), input.nextInt());
                case "produce" -> produce(input.next(), input.nextInt(), input.nextInt(), input.next(), input.next());
                case "seek" -> seek(new TopicPartition(input.next(), input.nextInt()), input.nextLong());
                case "join" -> {
                    String topic = input.next(), group = input.next(), protocol = input.next();
                    isLeaving = false;
                    member = new Thread(() -> consume(topic, group, protocol));
                    member.start();
                }
                case "leave" -> {
                    isLeaving = true;
                    member.join();
                }
            }
        }
        System.exit(0);
    }
}
