import java.io.File;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.utils.Utils;

/** Lets Apache Kafka validate each server.properties in a folder. Prints the refusals, and the number of the others. */
public class Validate {
    public static void main(String[] args) throws Exception {
        int accepted = 0;
        for (File file : new File(args[0]).listFiles()) {
            try {
                KafkaConfig.fromProps(Utils.loadProps(file.getPath()), false);
                accepted++;
            } catch (RuntimeException refusal) {
                System.out.println(file.getName() + ": " + refusal.getMessage());
            }
        }
        System.out.println(accepted + " accepted");
    }
}
