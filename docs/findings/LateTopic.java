import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;

/** Kafka Streams starts five seconds before its topic exists. Fails if it does not wait for the topic. */
public final class LateTopic {
    private static final String SERVERS = System.getenv("KAFKA_BOOTSTRAP_SERVERS");

    public static void main(String[] args) throws Exception {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("late", Consumed.with(Serdes.String(), Serdes.String())).foreach((key, value) -> { });
        KafkaStreams streams = new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
            "bootstrap.servers", SERVERS,
            "application.id", "queries",
            "group.protocol", "streams",
            "application.server", "localhost:8080")));
        streams.start();

        Thread.sleep(5_000);
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", SERVERS))) {
            admin.createTopics(List.of(new NewTopic("late", 1, (short) 1))).all().get();
        }

        Thread.sleep(20_000);
        System.out.println("Kafka Streams is in the state " + streams.state());
        System.exit(streams.state() == KafkaStreams.State.RUNNING ? 0 : 1);
    }
}
