import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

/** Writes an invoice for each order, exactly once, with Kafka Streams. */
public class BillingStreams {
    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(Serdes.String(), Serdes.String()))
            .to("invoices", Produced.with(Serdes.String(), Serdes.String()));
        var streams = new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "application.id", "billing",
            "processing.guarantee", "exactly_once_v2",
            // Runs in parallel must not share their state.
            "state.dir", System.getenv("KAFKA_TRIAL_DIR"))));
        // Not at ERROR: by then the last thread may have ended, and the JVM with it, with exit code 0.
        streams.setStateListener((state, former) -> {
            if (state == KafkaStreams.State.PENDING_ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
