import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;

/** Counts the records of each key. Arguments: the brokers, a directory for its state, and optionally the protocol. */
public class Counter {
    public static void main(String[] args) {
        var config = new Properties();
        config.putAll(Map.of("application.id", "counter", "bootstrap.servers", args[0], "state.dir", args[1],
                "processing.guarantee", "exactly_once_v2", "statestore.cache.max.bytes", "0",
                "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
                "topic.segment.ms", "200", "topic.min.cleanable.dirty.ratio", "0", "session.timeout.ms", "6000"));
        if (args.length > 2) config.put("group.protocol", args[2]);
        var builder = new StreamsBuilder();
        builder.<String, String>stream("words").groupByKey().count(Materialized.as("counts"))
                .toStream().mapValues(count -> count.toString()).to("counts");
        var streams = new KafkaStreams(builder.build(), config);
        streams.setStateListener((state, former) -> System.out.println(state));
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
