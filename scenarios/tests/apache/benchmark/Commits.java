import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** KAFKA-19242. The only member of a group commits during rebalances. It is never removed, so a CommitFailedException is wrong. */
public final class Commits {
    private Commits() {
    }

    public static void main(String[] arguments) throws InterruptedException {
        Map<String, Object> settings = Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"), "group.id", "g",
                "enable.auto.commit", false, "heartbeat.interval.ms", 20, "retry.backoff.ms", 10,
                "partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("a"));
            while (consumer.assignment().isEmpty()) {
                consumer.poll(Duration.ofMillis(100));
            }

            for (int round = 0; round < 100; round++) {
                consumer.enforceRebalance();
                do {
                    consumer.poll(Duration.ZERO);
                    Thread.sleep(7);
                } while (!commits(consumer));
                consumer.poll(Duration.ofMillis(100));
            }
        } catch (CommitFailedException wrong) {
            // A report quotes the last line.
            System.out.println(wrong);
            System.exit(1);
        }
    }

    private static boolean commits(KafkaConsumer<?, ?> consumer) {
        try {
            consumer.commitSync(Map.of(new TopicPartition("a", 0), new OffsetAndMetadata(0)));
            return true;
        } catch (RebalanceInProgressException expected) {
            return false;
        }
    }
}
