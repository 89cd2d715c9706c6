import static org.junit.jupiter.api.Assertions.assertEquals;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;

/** Run it with: trial serve --port 0 --topic orders -- mvn test */
class FailoverTest {
    static void control(String path, String json) throws Exception {
        var request = HttpRequest.newBuilder(URI.create(System.getenv("KAFKA_TRIAL_CONTROL") + "/" + path))
            .POST(HttpRequest.BodyPublishers.ofString(json));
        var response = HttpClient.newHttpClient().send(request.build(), HttpResponse.BodyHandlers.ofString());
        assertEquals(200, response.statusCode(), response.body());
    }

    @Test
    void anOrderIsDeliveredAlthoughItsLeaderCrashes() throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            assertEquals(0, producer.send(new ProducerRecord<>("orders", "one pizza")).get().offset());

            control("step", "{\"crash\": {\"node\": \"leader(orders-0)\"}}");
            var delivery = producer.send(new ProducerRecord<>("orders", "two pizzas"));
            control("step", "{\"skip-time\": {\"by\": \"10s\"}}");
            control("wait", "{\"until\": \"orders-0.leader-epoch >= 1\"}");

            assertEquals(1, delivery.get().offset());
        }
    }
}
