import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Copies the topic `in` to the topic `out`, at least once. After a failed write it exits without a commit. */
public class Copier {
    public static void main(String[] arguments) throws Exception {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        Map<String, Object> producing = Map.of("bootstrap.servers", servers);
        Map<String, Object> consuming = Map.of("bootstrap.servers", servers, "group.id", "copier",
                "auto.offset.reset", "earliest", "enable.auto.commit", false);
        var serializer = new ByteArraySerializer();
        var deserializer = new ByteArrayDeserializer();
        try (var producer = new KafkaProducer<>(producing, serializer, serializer);
                var consumer = new KafkaConsumer<>(consuming, deserializer, deserializer)) {
            consumer.subscribe(List.of("in"));
            boolean uncommitted = false;
            while (true) {
                var writes = new ArrayList<Future<?>>();
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    writes.add(producer.send(new ProducerRecord<>("out", record.key(), record.value())));
                }
                for (var write : writes) {
                    write.get();
                    uncommitted = true;
                }
                try {
                    if (uncommitted) {
                        consumer.commitSync();
                        uncommitted = false;
                    }
                } catch (CommitFailedException | RebalanceInProgressException | RetriableException error) {
                    System.err.println("the commit failed, and will be retried: " + error);
                }
            }
        }
    }
}
