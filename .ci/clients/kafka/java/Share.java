import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Share groups, for kafka_share.py. Usage: Share ADDRESS */
public class Share {
    static final Duration MOMENT = Duration.ofMillis(50);
    static Map<String, Object> common;
    static Admin admin;
    static Producer<String, String> producer;

    static void same(Object found, Object expected) {
        if (!Objects.equals(found, expected)) throw new AssertionError("found " + found + ", expected " + expected);
    }

    static void configure(String group, String name, String value) throws Exception {
        var resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        var change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get();
        same(admin.describeConfigs(List.of(resource)).all().get().get(resource).get(name).value(), value);
    }

    /** Fills a topic for the group of the same name. */
    static void fill(String name, int partitions, int count) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, partitions, (short) 1))).all().get();
        configure(name, "share.auto.offset.reset", "earliest");
        for (int number = 0; number < count; number++) producer.send(new ProducerRecord<>(name, number % partitions, null, "" + number));
        producer.flush();
    }

    static ShareConsumer<String, String> member(String name, String acknowledgement, String acquisition) {
        var own = new HashMap<>(common);
        own.putAll(Map.of("group.id", name, "share.acknowledgement.mode", acknowledgement, "share.acquire.mode", acquisition));
        var consumer = new KafkaShareConsumer<>(own, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        return consumer;
    }

    static ShareConsumer<String, String> member(String name) {
        return member(name, "explicit", "batch_optimized");
    }

    /** Expects records as value:delivery, and acknowledges them with these types in turn. */
    static void expect(ShareConsumer<String, String> consumer, String expected, AcknowledgeType... types) {
        var found = new ArrayList<String>();
        for (var record : consumer.poll(Duration.ofSeconds(60))) {
            if (types.length > 0) consumer.acknowledge(record, types[found.size() % types.length]);
            found.add(record.value() + ":" + record.deliveryCount().get());
        }
        same(String.join(" ", found), expected);
        if (types.length > 0) consumer.commitSync().values().forEach(error -> same(error, Optional.empty()));
    }

    static Long start(String name) throws Exception {
        var all = admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).all().get().get(name);
        return Optional.ofNullable(all.get(new TopicPartition(name, 0))).map(one -> one.startOffset()).orElse(null);
    }

    static void divide() throws Exception {
        fill("many", 3, 10_000);
        var seen = new HashSet<String>();
        try (var one = member("many", "implicit", "record_limit"); var other = member("many", "implicit", "batch_optimized")) {
            while (seen.size() < 10_000 || admin.describeShareGroups(List.of("many")).all().get().get("many").members().size() < 2)
                for (var consumer : List.of(one, other)) consumer.poll(MOMENT).forEach(record -> same(seen.add(record.value()), true));
            one.commitSync();
            other.commitSync();
        }
        same(start("many"), 3334L);
        admin.deleteShareGroups(List.of("many")).all().get();
        same(admin.listGroups().all().get().size(), 0);
    }

    static void retry() throws Exception {
        fill("few", 1, 3);
        configure("few", "share.record.lock.duration.ms", "3000");
        configure("few", "share.delivery.count.limit", "4");
        try (var closing = member("few")) {
            expect(closing, "0:1 1:1 2:1");
        }
        try (var stuck = member("few"); var other = member("few")) {
            expect(stuck, "0:2 1:2 2:2");
            expect(other, "0:3 1:3 2:3", AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT);
            same(start("few"), 1L);
            expect(other, "1:4", AcknowledgeType.RENEW);
            expect(other, "1:4", AcknowledgeType.RELEASE);
            same(start("few"), 3L);
        }
        admin.alterShareGroupOffsets("few", Map.of(new TopicPartition("few", 0), 1L)).all().get();
        try (var again = member("few")) {
            expect(again, "1:1 2:1", AcknowledgeType.ACCEPT);
        }
        admin.deleteShareGroupOffsets("few", Set.of("few")).all().get();
        same(start("few"), null);
    }

    public static void main(String[] arguments) throws Exception {
        common = Map.of("bootstrap.servers", arguments[0], "linger.ms", 10_000);
        admin = Admin.create(common);
        producer = new KafkaProducer<>(common, new StringSerializer(), new StringSerializer());
        divide();
        retry();
        try (var consumer = member("both")) {
            expect(consumer, "0:1 1:1 2:1 3:1 4:1 5:1 6:1 7:1 8:1 9:1", AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE);
        }
    }
}
