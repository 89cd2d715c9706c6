package kafkatrial.agent;

import java.io.IOException;
import java.io.Reader;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.security.ProtectionDomain;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Properties;
import java.util.stream.Stream;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;

/** Changes classes while Java loads them. scenarios/agent/src/lib.rs describes the design. */
public final class Agent implements ClassFileTransformer {
    private static final String[] OF_JAVA = {"java/", "jdk/", "sun/", "com/sun/", "kafkatrial/"};
    /** A delay inside a logger is only a slower log line, but loggers would get most delays. */
    private static final String[] OF_LOGGERS = {"org/slf4j/", "org/apache/logging/", "org/apache/log4j/", "ch/qos/logback/"};
    private static final String[] OF_KAFKA = {"kafka/", "org/apache/kafka/"};

    private static boolean hasMutants;

    private final boolean isNode;

    Agent(boolean isNode) {
        this.isNode = isNode;
    }

    /**
     * An application has no options. A node of Kafka has "node", the names of its probes, and "mutants" if its classes get switches.
     * Commas separate the options.
     */
    public static void premain(String options, Instrumentation java) throws IOException {
        World.connect();
        if (options != null) {
            List<String> names = Arrays.asList(options.split(","));
            hasMutants = names.contains("mutants");
            Hooks.enable(Probes.ALL, names);
            Coverage.watch(Files.readAllLines(Paths.get("changed-methods")));
        }

        start("trial-orders", () -> World.readOrders(Delays::apply));
        start("trial-deadlocks", Deadlocks::watch);
        java.addTransformer(new Agent(options != null));
    }

    /** Kafka's main method calls this after the warm-up, so only the file that it reads can differ between the runs of one image. */
    public static void beginNode() throws IOException {
        Properties run = new Properties();
        try (Reader file = Files.newBufferedReader(Paths.get("run.properties"))) {
            run.load(file);
        }
        Coverage.forgetWarmUp();
        Visits.setWanted(run.containsKey("visits"));
        Mutants.choose(Long.parseLong(run.getProperty("removed-side", "-1")));
    }

    private static boolean insertBeginning(ClassNode type) {
        if (!type.name.equals("kafka/Kafka")) {
            return false;
        }
        for (MethodNode method : type.methods) {
            if (method.name.equals("main")) {
                method.instructions.insert(new MethodInsnNode(Opcodes.INVOKESTATIC, Type.getInternalName(Agent.class), "beginNode", "()V"));
            }
        }
        return true;
    }

    private static void start(String name, Runnable work) {
        Thread thread = new Thread(work, name);
        thread.setDaemon(true);
        thread.start();
    }

    static boolean isOfKafka(String name) {
        return Stream.of(OF_KAFKA).anyMatch(name::startsWith);
    }

    private boolean isChanged(ClassLoader loader, String name) {
        if (isNode) {
            return isOfKafka(name);
        }
        if (Stream.of(OF_JAVA).anyMatch(name::startsWith) || Stream.of(OF_LOGGERS).anyMatch(name::startsWith)) {
            return false;
        }

        // Some containers hide the boot class path.
        try {
            return Class.forName(Delays.class.getName(), false, loader) == Delays.class;
        } catch (ClassNotFoundException hidden) {
            return false;
        }
    }

    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> former, ProtectionDomain domain, byte[] bytes) {
        if (loader == null || name == null || !isChanged(loader, name)) {
            return null;
        }

        try {
            return change(bytes, isNode, hasMutants && Switch.isInCore(name));
        } catch (RuntimeException error) {
            // Java would ignore the exception, and load the class as it is.
            World.report(isNode ? "broken" : "skipped", "the class " + name, error);
            return null;
        }
    }

    /** Returns null if the class stays as it is. */
    static byte[] change(byte[] bytes, boolean isNode, boolean getsSwitches) {
        ClassReader reader = new ClassReader(bytes);
        ClassNode type = new ClassNode();
        reader.accept(type, 0);

        // Points are counted in the original code. Delays come before hooks, so that none is between a report and its write.
        List<Switch> switches = getsSwitches ? Switch.of(type) : Collections.emptyList();
        boolean isChanged = Coverage.insert(type) | Sites.insert(type) | Hooks.insert(type) | Mutants.insert(type, switches);
        if (!(isChanged | (isNode && insertBeginning(type)))) {
            return null;
        }
        ClassWriter writer = new ClassWriter(reader, ClassWriter.COMPUTE_MAXS);
        type.accept(writer);
        return writer.toByteArray();
    }
}
