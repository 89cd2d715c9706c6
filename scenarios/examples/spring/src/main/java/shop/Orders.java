package shop;

import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.NewTopic;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

/** Takes orders over HTTP, passes them through a topic, and stores each one once. */
@SpringBootApplication
@RestController
public class Orders {
    public record Order(String id) {}

    private final KafkaTemplate<String, String> kafka;
    private final JdbcClient database;

    Orders(KafkaTemplate<String, String> kafka, JdbcClient database) {
        this.kafka = kafka;
        this.database = database;
    }

    static void main(String[] arguments) {
        SpringApplication.run(Orders.class, arguments);
    }

    /** Responds only after Kafka has acknowledged the order. */
    @PostMapping("/orders")
    void accept(@RequestBody Order order) throws ExecutionException, InterruptedException {
        try {
            kafka.send("orders", order.id(), order.id()).get();
        } catch (ExecutionException | RuntimeException failure) {
            // After a fatal error, a producer would refuse all later records.
            kafka.getProducerFactory().reset();
            throw failure;
        }
    }

    /** Kafka can deliver an order again, so the insert ignores a known one. */
    @KafkaListener(topics = "orders", groupId = "billing")
    void store(String id) {
        database.sql("insert into orders values (?) on conflict do nothing").param(id).update();
    }

    @Bean
    static NewTopic topic() {
        return TopicBuilder.name("orders").partitions(3).build();
    }

    /** By default, Spring skips a record after ten failures, such as those of a short outage of the database. */
    @Bean
    static DefaultErrorHandler retryForever() {
        return new DefaultErrorHandler(new FixedBackOff(1000, FixedBackOff.UNLIMITED_ATTEMPTS));
    }
}
