import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes an invoice for each order, exactly once. With the argument `offsets-outside`, it makes that mistake. */
public class BillingOnce {
    public static void main(String[] args) {
        boolean commitsOutside = args.length > 0;
        if (commitsOutside && !args[0].equals("offsets-outside")) {
            throw new IllegalArgumentException("expected no argument, or offsets-outside");
        }
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        var producer = new KafkaProducer<String, String>(
            Map.of("bootstrap.servers", servers, "client.id", "billing-out", "transactional.id", "billing"),
            new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<String, String>(
            Map.of("bootstrap.servers", servers, "client.id", "billing-in", "group.id", "billing", "isolation.level", "read_committed",
                "auto.offset.reset", "earliest", "enable.auto.commit", false, "max.poll.records", 10),
            new StringDeserializer(), new StringDeserializer());
        // The client retries what it can. Any other error ends the process, and the next one continues after the last transaction.
        producer.initTransactions();
        consumer.subscribe(List.of("orders"));
        while (true) {
            var orders = consumer.poll(Duration.ofMillis(100));
            if (orders.isEmpty()) {
                continue;
            }
            producer.beginTransaction();
            orders.forEach(order -> producer.send(new ProducerRecord<>("invoices", order.key(), order.value())));
            if (commitsOutside) {
                producer.commitTransaction();
                consumer.commitSync();
            } else {
                producer.sendOffsetsToTransaction(orders.nextOffsets(), consumer.groupMetadata());
                producer.commitTransaction();
            }
        }
    }
}
