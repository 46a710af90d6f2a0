import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.*;
import org.apache.kafka.common.utils.internals.*;

/** Runs one of Kafka's tools for each line of input, all in one process, and answers with its output and a line `.`. */
public class Administration {
    public static void main(String[] arguments) throws Exception {
        Exit.setExitProcedure((code, message) -> { throw new IllegalStateException("exit " + code); });
        PrintStream out = System.out;
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            var output = new ByteArrayOutputStream();
            System.setOut(new PrintStream(output));
            System.setErr(System.out);
            try {
                switch (words[0]) {
                    case "console" -> console(Utils.loadProps(words[4]));
                    case "registry" -> registry(Utils.loadProps(words[4]));
                    default -> Class.forName("org.apache.kafka.tools." + words[0]).getMethod("main", String[].class)
                        .invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
                }
            } catch (InvocationTargetException ended) {
                System.out.println(ended.getCause());
            } catch (Exception error) {
                error.printStackTrace();
            }
            out.println(output + "\n.");
        }
    }

    /** Makes the calls with which AKHQ and Redpanda Console fill their pages. */
    static void console(Properties settings) throws Exception {
        try (Admin admin = Admin.create(settings)) {
            var brokers = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true)).nodes().get().stream().map(Node::id).toList();
            var resources = new ArrayList<ConfigResource>();
            brokers.forEach(id -> resources.add(new ConfigResource(ConfigResource.Type.BROKER, id.toString())));
            Map<TopicPartition, OffsetSpec> starts = new HashMap<>(), ends = new HashMap<>();
            for (var topic : admin.describeTopics(admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get()).allTopicNames().get().values()) {
                resources.add(new ConfigResource(ConfigResource.Type.TOPIC, topic.name()));
                topic.partitions().forEach(one -> starts.put(new TopicPartition(topic.name(), one.partition()), OffsetSpec.earliest()));
            }
            starts.keySet().forEach(partition -> ends.put(partition, OffsetSpec.latest()));
            var configs = admin.describeConfigs(resources, new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true)).all().get();
            var groups = new HashMap<String, ListConsumerGroupOffsetsSpec>();
            admin.listGroups().all().get().forEach(group -> groups.put(group.groupId(), new ListConsumerGroupOffsetsSpec()));
            admin.describeConsumerGroups(groups.keySet()).all().get();
            admin.listPartitionReassignments().reassignments().get();
            admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get();
            var directories = admin.describeLogDirs(brokers).allDescriptions().get().values().stream().flatMap(all -> all.values().stream());
            System.out.printf("brokers=%d configured=%d records=%d sizes=%d offsets=%d acls=%d users=%s%n", brokers.size(),
                configs.values().stream().filter(config -> !config.entries().isEmpty()).count(), sum(admin, ends) - sum(admin, starts),
                directories.mapToInt(one -> one.replicaInfos().size()).sum(),
                admin.listConsumerGroupOffsets(groups).all().get().values().stream().mapToInt(Map::size).sum(),
                admin.describeAcls(AclBindingFilter.ANY).values().get().size(), admin.describeUserScramCredentials().users().get());
        }
    }

    static long sum(Admin admin, Map<TopicPartition, OffsetSpec> offsets) throws Exception {
        return admin.listOffsets(offsets).all().get().values().stream().mapToLong(one -> one.offset()).sum();
    }

    /** Starts like a schema registry: creates or verifies its topic, writes a tombstone, and reads up to it. */
    static void registry(Properties settings) throws Exception {
        String topic = "_schemas";
        try (Admin admin = Admin.create(settings);
             var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
             var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (!admin.listTopics().names().get().contains(topic)) {
                admin.createTopics(List.of(new NewTopic(topic, 1, (short) 3).configs(Map.of("cleanup.policy", "compact")))).all().get();
            }
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            System.out.print(admin.describeConfigs(List.of(resource)).all().get().get(resource).get("cleanup.policy").value());
            long last = producer.send(new ProducerRecord<>(topic, 0, "noop", null)).get().offset();
            consumer.assign(List.of(new TopicPartition(topic, 0)));
            consumer.seekToBeginning(List.of());
            for (long offset = -1; offset < last; ) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    offset = record.offset();
                    System.out.printf(" %d:%s=%s", offset, record.key(), record.value());
                }
            }
        }
    }
}
