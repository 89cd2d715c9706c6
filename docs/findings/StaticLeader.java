import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A topic grows while the only member of a group restarts. Fails if that member does not get the new partition. */
public final class StaticLeader {
    private static final String SERVERS = System.getenv("KAFKA_BOOTSTRAP_SERVERS");

    public static void main(String[] arguments) throws Exception {
        int before = partitionsAfter(10);
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", SERVERS))) {
            admin.createPartitions(Map.of("orders", NewPartitions.increaseTo(before + 1))).all().get();
        }
        Thread.sleep(1000);
        int after = partitionsAfter(60);
        System.out.println("After 60 s, the only member has " + after + " of " + (before + 1) + " partitions");
        System.exit(after == before + 1 ? 0 : 1);
    }

    private static int partitionsAfter(int seconds) {
        Map<String, Object> settings =
                Map.of("bootstrap.servers", SERVERS, "group.id", "billing", "group.instance.id", "one", "metadata.max.age.ms", 1000);
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            consumer.poll(Duration.ofSeconds(seconds));
            return consumer.assignment().size();
        }
    }
}
