import java.io.File;
import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.SecureRandom;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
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
    private static final String SERVERS = "localhost:9001,localhost:9002,localhost:9003";
    private static final int NODES = 3;

    public static void main(String[] arguments) throws Exception {
        // If this Java does not allow it, the warm-up fails, and not each node.
        reseed();
        runCluster();
        // Java forgets the names that it has resolved.
        Thread.sleep(31_000);
        System.gc();
        System.out.println("The JVM is warm");
        while (!Files.exists(Path.of(arguments[0]))) {
            Thread.sleep(1);
        }
        reseed();
        kafka.Kafka.main(arguments);
    }

    /** Otherwise all processes would draw the same ids, and a controller would not notice that a broker has restarted. */
    private static void reseed() throws Exception {
        SecureRandom source = new SecureRandom();
        // Java buffers up to this many bytes of /dev/urandom.
        source.nextBytes(new byte[1 << 16]);
        ((AtomicLong) hidden("java.util.Random", "seedUniquifier")).set(source.nextLong() | 1);
        ((AtomicLong) hidden("java.util.concurrent.ThreadLocalRandom", "seeder")).set(source.nextLong());
        ((Random) hidden("java.lang.Math$RandomNumberGeneratorHolder", "randomNumberGenerator")).setSeed(source.nextLong());
    }

    private static Object hidden(String type, String name) throws Exception {
        Field field = Class.forName(type).getDeclaredField(name);
        field.setAccessible(true);
        return field.get(null);
    }

    private static void copy(File from, Path to) throws Exception {
        if (from.isFile()) {
            Files.write(to, Files.readAllBytes(from.toPath()));
            return;
        }
        Files.createDirectory(to);
        for (File file : from.listFiles()) {
            copy(file, to.resolve(file.getName()));
        }
    }

    private static KafkaRaftServer start(int id) throws Exception {
        Path data = Path.of("/kafka/data-" + id);
        if (!Files.exists(data)) {
            copy(new File("formatted"), data);
            Files.writeString(data.resolve("meta.properties"), "version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAg\nnode.id=" + id);
        }
        Properties settings = new Properties();
        settings.load(Files.newBufferedReader(Path.of("warm.properties")));
        settings.put("node.id", "" + id);
        settings.put("log.dirs", data.toString());
        settings.put("process.roles", "broker,controller");
        settings.put("listeners", "PLAINTEXT://localhost:" + id + ",CONTROLLER://localhost:1" + id);
        KafkaRaftServer server = new KafkaRaftServer(KafkaConfig.fromProps(settings, false), Time.SYSTEM);
        // It returns only when a majority runs.
        new Thread(server::startup).start();
        return server;
    }

    private static void runCluster() throws Exception {
        List<KafkaRaftServer> servers = new ArrayList<>();
        for (int node = 0; node < NODES; node++) {
            servers.add(start(9001 + node));
        }
        Thread.sleep(10_000);
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", SERVERS))) {
            admin.createTopics(List.of(new NewTopic("warm", NODES, (short) NODES))).all().get();
            boolean hasNewGroups = admin.describeFeatures().featureMetadata().get().finalizedFeatures().containsKey("group.version");
            // Restarts run the code of elections and of loading logs.
            for (int node = 0; node < NODES; node++) {
                copyRecords(node == 1 && hasNewGroups ? "consumer" : "classic");
                servers.get(node).shutdown();
                servers.set(node, start(9001 + node));
                Thread.sleep(15_000);
            }
        }
        List<Thread> stopping = new ArrayList<>();
        servers.forEach(server -> stopping.add(new Thread(server::shutdown)));
        stopping.forEach(Thread::start);
        for (Thread thread : stopping) {
            thread.join();
        }
    }

    private static void copyRecords(String protocol) throws Exception {
        Map<String, Object> producing = Map.of("bootstrap.servers", SERVERS, "transactional.id", "warm");
        Map<String, Object> consuming =
                Map.of("bootstrap.servers", SERVERS, "group.id", protocol, "group.protocol", protocol, "isolation.level", "read_committed");
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer());
                KafkaConsumer<String, String> consumer = new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("warm"));
            while (consumer.assignment().isEmpty()) {
                consumer.poll(Duration.ofMillis(100));
            }
            producer.initTransactions();
            for (int count = 0; count < 25; count++) {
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
