import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Works for 10 ms on each record, until it has records of both topics. Prints how many it got of each. */
public class SlowConsumer {
    public static void main(String[] args) throws InterruptedException {
        var partitions = List.of(new TopicPartition(args[1], 0), new TopicPartition(args[2], 0));
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", args[0]), bytes, bytes)) {
            consumer.assign(partitions);
            partitions.forEach(partition -> consumer.seek(partition, 0));
            int first = 0, second = 0;
            for (int last = 0; first == 0 || second == 0; ) {
                Thread.sleep(10L * last);
                var records = consumer.poll(Duration.ofSeconds(1));
                first += records.records(partitions.get(0)).size();
                second += records.records(partitions.get(1)).size();
                last = records.count();
            }
            System.out.println(first + " " + second);
        }
    }
}
