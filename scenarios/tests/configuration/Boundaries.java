// Asks Apache Kafka which boundary values of its keys it accepts, and prints
// scenarios/tests/configuration/boundaries-4.3.1.tsv. It needs a new cluster with the broker 1:
//
//     java -Dlog4j2.level=OFF -cp 'KAFKA/libs/*' scenarios/tests/configuration/Boundaries.java HOST:PORT

import java.math.BigInteger;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import java.util.function.BiPredicate;
import java.util.regex.Pattern;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigsOptions;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.config.ConfigResource.Type;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

public class Boundaries {
    static final Map<String, String> FILE = Map.of(
        "node.id", "1",
        "process.roles", "broker",
        "controller.listener.names", "CONTROLLER",
        "controller.quorum.bootstrap.servers", "localhost:9093");

    public static void main(String[] arguments) throws Exception {
        System.out.println("# What Apache Kafka 4.3.1 answered to Boundaries.java: place, key, accepted values, refused values.");
        Map<String, ConfigKey> ofBrokers = KafkaConfig.configDef().configKeys();
        print("file", ofBrokers, Boundaries::isValidFile);
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", arguments[0]))) {
            admin.createTopics(List.of(new NewTopic("t", 1, (short) 1))).all().get();
            print("broker", ofBrokers, changes(admin, Type.BROKER, "1"));
            print("brokers", ofBrokers, changes(admin, Type.BROKER, ""));
            print("topic", LogConfig.configKeys(), changes(admin, Type.TOPIC, "t"));
            print("group", GroupConfig.CONFIG_DEF.configKeys(), changes(admin, Type.GROUP, "g"));
        }
    }

    static void print(String place, Map<String, ConfigKey> keys, BiPredicate<String, String> accepts) {
        for (ConfigKey key : new TreeMap<>(keys).values()) {
            List<String> accepted = new ArrayList<>();
            List<String> refused = new ArrayList<>();
            for (String value : values(key)) {
                (accepts.test(key.name, value) ? accepted : refused).add(value);
            }
            if (!accepted.isEmpty() || !refused.isEmpty()) {
                System.out.println(String.join("\t", place, key.name, String.join(" ", accepted), String.join(" ", refused)));
            }
        }
    }

    /** Free text has no boundaries. */
    static List<String> values(ConfigKey key) {
        String valid = String.valueOf(key.validator).replace("(case insensitive) ", "");
        return switch (key.type) {
            case BOOLEAN -> List.of("true", "FALSE", "1");
            case DOUBLE -> List.of("-0.1", "0", "0.5", "1", "1.1", "x");
            case SHORT -> numbers(key, Short.MAX_VALUE);
            case INT -> numbers(key, Integer.MAX_VALUE);
            case LONG -> numbers(key, Long.MAX_VALUE);
            default -> valid.matches("\\[[\\w, ]+]") ? List.of(valid.substring(1).replace("]", ", x").split(", ")) : List.of();
        };
    }

    static List<String> numbers(ConfigKey key, long largest) {
        TreeSet<BigInteger> all = new TreeSet<>();
        String limits = "-1 0 " + String.valueOf(key.validator).replaceAll(".*@.*", "");
        Pattern.compile("-?\\d+").matcher(limits).results().map(match -> new BigInteger(match.group())).forEach(
            limit -> all.addAll(List.of(limit.subtract(BigInteger.ONE), limit, limit.add(BigInteger.ONE))));
        all.addAll(List.of(BigInteger.valueOf(largest), BigInteger.valueOf(largest).add(BigInteger.ONE)));
        if (key.defaultValue instanceof Number usual) {
            all.add(BigInteger.valueOf(usual.longValue()));
        }
        return all.stream().map(BigInteger::toString).toList();
    }

    static boolean isValidFile(String key, String value) {
        Map<String, String> file = new HashMap<>(FILE);
        file.put(key, value);
        try {
            KafkaConfig config = new KafkaConfig(file, false);
            // A broker checks the defaults of topics when it opens its logs.
            LogConfig.validateBrokerLogConfigValues(config.extractLogConfigMap(), false);
            new LogConfig(config.extractLogConfigMap());
            return true;
        } catch (RuntimeException refusal) {
            return false;
        }
    }

    static BiPredicate<String, String> changes(Admin admin, Type type, String name) {
        return (key, value) -> {
            AlterConfigOp change = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
            AlterConfigsOptions trial = new AlterConfigsOptions().validateOnly(true);
            try {
                admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, name), List.of(change)), trial).all().get();
                return true;
            } catch (ExecutionException | InterruptedException failure) {
                if (failure.getCause() == null || failure.getCause() instanceof RetriableException) {
                    throw new IllegalStateException("no answer for " + key, failure);
                }
                return false;
            }
        };
    }
}
