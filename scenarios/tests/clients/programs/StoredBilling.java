import java.io.FileReader;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

/** Writes an invoice for each order, exactly once, through a RocksDB store and with the security settings that it is given. */
public class StoredBilling {
    public static void main(String[] args) throws Exception {
        var builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(Serdes.String(), Serdes.String()))
            .groupByKey().reduce((former, order) -> order).toStream()
            .to("invoices", Produced.with(Serdes.String(), Serdes.String()));
        var settings = new Properties();
        settings.load(new FileReader(System.getenv("KAFKA_CLIENT_PROPERTIES")));
        settings.putAll(Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "application.id", "billing",
            "processing.guarantee", "exactly_once_v2",
            "state.dir", System.getenv("KAFKA_TRIAL_DIR")));
        var streams = new KafkaStreams(builder.build(), settings);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
