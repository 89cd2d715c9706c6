import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes an invoice for each order, at least once. With an argument, it makes that mistake. */
public class Billing {
    static final List<String> MISTAKES = List.of("no-idempotence", "commit-before-flush", "ignore-errors");

    public static void main(String[] args) throws Exception {
        String mistake = args.length > 0 ? args[0] : "";
        if (args.length > 0 && !MISTAKES.contains(mistake)) {
            throw new IllegalArgumentException("expected one of " + MISTAKES);
        }
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        var producer = new KafkaProducer<String, String>(
            Map.of("bootstrap.servers", servers, "client.id", "billing-out", "enable.idempotence", !mistake.equals("no-idempotence")),
            new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<String, String>(
            Map.of("bootstrap.servers", servers, "client.id", "billing-in", "group.id", "billing",
                "isolation.level", "read_committed",
                "auto.offset.reset", "earliest", "enable.auto.commit", false, "max.poll.records", 10),
            new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("orders"));
        while (true) {
            var orders = consumer.poll(Duration.ofMillis(100));
            if (orders.isEmpty()) {
                continue;
            }
            List<Future<RecordMetadata>> deliveries = new ArrayList<>();
            orders.forEach(order -> deliveries.add(producer.send(new ProducerRecord<>("invoices", order.key(), order.value()))));
            if (mistake.equals("commit-before-flush")) {
                consumer.commitSync();
            }
            producer.flush();
            if (!mistake.equals("ignore-errors")) {
                // An error ends the process. Its order is not committed, so the next process reads it again.
                for (var delivery : deliveries) {
                    delivery.get();
                }
            }
            if (!mistake.equals("commit-before-flush")) {
                consumer.commitSync();
            }
        }
    }
}
