import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Time;

/** Runs a small cluster, so that the JVM loads and compiles Kafka's code. Then it waits for its settings, and becomes a node. */
public final class WarmStart {
    private static final String SERVERS = "localhost:9001";

    public static void main(String[] arguments) throws Exception {
        // The second start loads logs.
        for (int start = 0; start < 2; start++) {
            runCluster(start == 0);
        }
        // Java forgets the names that it has resolved.
        Thread.sleep(31_000);
        System.gc();
        System.out.println("The JVM is warm");
        while (!Files.exists(Path.of(arguments[0]))) {
            Thread.sleep(1);
        }
        kafka.Kafka.main(arguments);
    }

    private static KafkaRaftServer start(int id, boolean isController) throws Exception {
        Path data = Path.of("/kafka/data-" + id);
        if (!Files.exists(data)) {
            Files.createDirectory(data);
            Files.writeString(data.resolve("meta.properties"), "version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAg\nnode.id=" + id);
            Files.write(data.resolve("bootstrap.checkpoint"), Files.readAllBytes(Path.of("bootstrap.checkpoint")));
        }
        Properties settings = new Properties();
        settings.load(Files.newBufferedReader(Path.of("warm.properties")));
        settings.put("node.id", "" + id);
        settings.put("log.dirs", data.toString());
        settings.put("process.roles", isController ? "broker,controller" : "broker");
        settings.put("listeners", "PLAINTEXT://localhost:" + id + (isController ? ",CONTROLLER://localhost:9000" : ""));
        KafkaRaftServer server = new KafkaRaftServer(KafkaConfig.fromProps(settings, false), Time.SYSTEM);
        server.startup();
        return server;
    }

    private static void runCluster(boolean isNew) throws Exception {
        List<KafkaRaftServer> servers = new ArrayList<>();
        servers.add(start(9001, true));
        servers.add(0, start(9002, false));
        if (isNew) {
            try (Admin admin = Admin.create(Map.of("bootstrap.servers", SERVERS))) {
                admin.createTopics(List.of(new NewTopic("warm", 2, (short) 2))).all().get();
            }
        }
        copyRecords(isNew ? 60 : 5);
        servers.forEach(KafkaRaftServer::shutdown);
    }

    private static void copyRecords(int transactions) throws Exception {
        Map<String, Object> producing = Map.of("bootstrap.servers", SERVERS, "transactional.id", "warm");
        Map<String, Object> consuming = Map.of("bootstrap.servers", SERVERS, "group.id", "warm", "isolation.level", "read_committed");
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer());
                KafkaConsumer<String, String> consumer = new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("warm"));
            while (consumer.assignment().isEmpty()) {
                consumer.poll(Duration.ofMillis(100));
            }
            producer.initTransactions();
            for (int count = 0; count < transactions; count++) {
                producer.beginTransaction();
                for (int key = 0; key < 10; key++) {
                    producer.send(new ProducerRecord<>("warm", "" + key, "value")).get();
                }
                producer.sendOffsetsToTransaction(Map.of(new TopicPartition("warm", 0), new OffsetAndMetadata(0)), consumer.groupMetadata());
                producer.commitTransaction();
                consumer.poll(Duration.ofMillis(100));
                consumer.commitSync();
            }
        }
    }
}
