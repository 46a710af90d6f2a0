import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the seconds until a group has shared the topic `wide` evenly again: `Rebalance ADDRESS PROTOCOL PARTITIONS MEMBERS RUNS`. */
public class Rebalance {
    static final Map<TopicPartition, Member> owners = new ConcurrentHashMap<>();
    static final Deque<Member> members = new ArrayDeque<>();

    static class Member extends Thread implements ConsumerRebalanceListener {
        final Consumer<String, String> consumer;
        volatile int owned;

        Member(Map<String, Object> settings) {
            consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            members.add(this);
        }

        public void run() {
            consumer.subscribe(List.of("wide"), this);
            try {
                // The client takes each step of a rebalance at its next poll.
                while (true) consumer.poll(Duration.ofMillis(20));
            } catch (WakeupException leaving) {
                consumer.close();
            }
        }

        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            for (var one : partitions) {
                if (owners.put(one, this) != null) throw new IllegalStateException(one + " has two owners");
            }
            owned += partitions.size();
        }

        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            for (var one : partitions) {
                if (owners.remove(one, this)) owned--;
            }
        }
    }

    static void measure(String name, int partitions, Runnable change) throws Exception {
        long began = System.nanoTime();
        change.run();
        while (!members.stream().allMatch(one -> one.owned == partitions / members.size())) {
            if (System.nanoTime() - began > 180e9) throw new TimeoutException("shares: " + members.stream().map(one -> one.owned).toList());
            Thread.sleep(5);
        }
        System.out.println(name + " " + (System.nanoTime() - began) / 1e9);
        // The next change comes at any time between two heartbeats.
        Thread.sleep(ThreadLocalRandom.current().nextLong(1000, 6000));
    }

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", arguments[1], "group.protocol", arguments[1]);
        int partitions = Integer.parseInt(arguments[2]);
        while (members.size() < Integer.parseInt(arguments[3])) new Member(settings);
        measure("start", partitions, () -> members.forEach(Thread::start));
        for (int run = 0; run < Integer.parseInt(arguments[4]); run++) {
            measure("leave", partitions, members.remove().consumer::wakeup);
            measure("join", partitions, new Member(settings)::start);
        }
        System.exit(0);
    }
}
