package kafkatrial.agent;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.zip.CRC32;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.LocalVariableNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import org.objectweb.asm.tree.VarInsnNode;

/** A condition that a mutant can force, or a call with an unused result that a mutant can skip. */
public final class Switch {
    /** The core of replication, KRaft, the coordinators and the log. Classes move between packages, so these have none. */
    private static final Set<String> CLASSES = new HashSet<>(Arrays.asList(
            "AbstractFetcherThread", "Partition", "ReplicaFetcherThread", "ReplicaManager",
            "BrokerHeartbeatManager", "ClusterControlManager", "PartitionChangeBuilder", "ReplicationControlManager",
            "KafkaRaftClient", "KafkaRaftLog", "LeaderState", "QuorumState",
            "ClassicGroup", "ConsumerGroup", "CoordinatorRuntime", "GroupMetadataManager", "OffsetMetadataManager",
            "TransactionCoordinator", "TransactionMarkerChannelManager", "TransactionMetadata", "TransactionStateManager",
            "Cleaner", "LeaderEpochFileCache", "LocalLog", "LogLoader", "LogSegment", "ProducerAppendInfo",
            "ProducerStateManager", "UnifiedLog"));

    /** Initializers have run before a node chooses its mutant. Compilers generate most of the other methods. */
    private static final Pattern IGNORED_METHODS =
            Pattern.compile("<clinit>|equals|hashCode|toString|productElement.*|\\$deserializeLambda\\$|.*\\$lzycompute.*");
    private static final Pattern LOGGING = Pattern.compile("trace|debug|info|warn|error|fatal|is[A-Z][a-z]+Enabled");
    /** Skipping a call of these classes changes only metrics or texts, or fails at once. */
    private static final Pattern IGNORED_OWNERS =
            Pattern.compile(".*([Mm]etrics.*|Stats|/Sensor|/StringBuilder|/locks/.*|/Objects|/runtime/.*)");

    final MethodNode method;
    final AbstractInsnNode instruction;
    /** The id of a switch is equal in all processes, and below 2^31. */
    final int id;
    private final int line;

    private Switch(MethodNode method, AbstractInsnNode instruction, String point, int line) {
        CRC32 checksum = new CRC32();
        checksum.update(point.getBytes(StandardCharsets.UTF_8));
        this.method = method;
        this.instruction = instruction;
        this.id = (int) (checksum.getValue() >>> 1);
        this.line = line;
    }

    /**
     * Prints each switch on a class path, with tabs between its id, its file and its line. A call then has the name of its method. A
     * condition has what holds if it stays and if it jumps. It runs outside the simulated world.
     */
    public static void main(String[] classPath) throws IOException {
        for (Map.Entry<String, Path> file : Changes.files(classPath[0]).entrySet()) {
            if (file.getKey().endsWith(".class") && isInCore(file.getKey())) {
                ClassNode type = new ClassNode();
                new ClassReader(Files.readAllBytes(file.getValue())).accept(type, 0);
                for (Switch found : of(type)) {
                    System.out.println(found.id + "\t" + type.sourceFile + "\t" + found.line + "\t" + found.describe());
                }
            }
        }
    }

    /** Nested classes belong to their outer class. */
    static boolean isInCore(String name) {
        String outer = name.substring(name.lastIndexOf('/') + 1).split("[$.]")[0];
        return Agent.isOfKafka(name) && CLASSES.contains(outer);
    }

    static List<Switch> of(ClassNode type) {
        List<Switch> all = new ArrayList<>();
        for (MethodNode method : type.methods) {
            if (IGNORED_METHODS.matcher(method.name).matches() || (method.access & Opcodes.ACC_BRIDGE) != 0) {
                continue;
            }

            for (Line line : Line.of(Changes.nameOf(type, method), method)) {
                for (int index = 0; index < line.code.size(); index++) {
                    AbstractInsnNode step = line.code.get(index);
                    if (line.conditions.contains(step) ? !isLogging(step.getPrevious()) : canBeSkipped(type, step)) {
                        all.add(new Switch(method, step, line.point() + "#" + index, line.number));
                    }
                }
            }
        }
        return all;
    }

    private static boolean isLogging(AbstractInsnNode step) {
        if (step instanceof FieldInsnNode) {
            return LOGGING.matcher(((FieldInsnNode) step).name).matches();
        }
        if (!(step instanceof MethodInsnNode)) {
            return false;
        }
        MethodInsnNode call = (MethodInsnNode) step;
        return LOGGING.matcher(call.name).matches() && (call.desc.endsWith(")V") || call.desc.equals("()Z"));
    }

    private static boolean canBeSkipped(ClassNode type, AbstractInsnNode step) {
        if (!(step instanceof MethodInsnNode) || isLogging(step) || (type.access & Opcodes.ACC_INTERFACE) != 0) {
            return false;
        }

        MethodInsnNode call = (MethodInsnNode) step;
        boolean isOfSuperclass = call.getOpcode() == Opcodes.INVOKESPECIAL && !call.owner.equals(type.name);
        int next = call.getNext().getOpcode();
        boolean isUnused = call.desc.endsWith(")V") || next == Opcodes.POP || next == Opcodes.POP2;
        return isUnused && !isOfSuperclass && !call.name.contains("init>") && !call.name.equals("$init$")
                && !IGNORED_OWNERS.matcher(call.owner).matches();
    }

    private String describe() {
        if (instruction instanceof MethodInsnNode) {
            return ((MethodInsnNode) instruction).name + "()";
        }

        int opcode = instruction.getOpcode();
        AbstractInsnNode operand = instruction.getPrevious();
        String[] sides;
        if (opcode >= Opcodes.IFNULL) {
            sides = new String[] {nameOf(operand) + " is null", nameOf(operand) + " is not null"};
        } else if (opcode <= Opcodes.IFNE && isBoolean(operand)) {
            sides = new String[] {nameOf(operand) + " is false", nameOf(operand) + " is true"};
        } else {
            // In the order of the opcodes, in which each relation is beside its opposite.
            String[] relations = {"==", "!=", "<", ">=", ">", "<="};
            int first = (opcode - Opcodes.IFEQ) % relations.length & ~1;
            sides = new String[] {"left " + relations[first] + " right", "left " + relations[first + 1] + " right"};
        }
        int jumps = (opcode - (opcode >= Opcodes.IFNULL ? Opcodes.IFNULL : Opcodes.IFEQ)) % 2;
        return sides[1 - jumps] + "\t" + sides[jumps];
    }

    private boolean isBoolean(AbstractInsnNode operand) {
        LocalVariableNode variable = variableOf(operand);
        return operand.getOpcode() == Opcodes.INSTANCEOF || variable != null && variable.desc.equals("Z")
                || operand instanceof MethodInsnNode && ((MethodInsnNode) operand).desc.endsWith(")Z")
                || operand instanceof FieldInsnNode && ((FieldInsnNode) operand).desc.equals("Z");
    }

    private String nameOf(AbstractInsnNode operand) {
        if (operand instanceof MethodInsnNode) {
            return ((MethodInsnNode) operand).name + "()";
        }
        if (operand instanceof FieldInsnNode) {
            return ((FieldInsnNode) operand).name;
        }
        LocalVariableNode variable = variableOf(operand);
        return variable != null ? variable.name : operand.getOpcode() == Opcodes.INSTANCEOF ? "instanceof" : "the value";
    }

    /** Returns null unless the instruction reads a variable that has a name. */
    private LocalVariableNode variableOf(AbstractInsnNode step) {
        if (!(step instanceof VarInsnNode) || step.getOpcode() >= Opcodes.ISTORE || method.localVariables == null) {
            return null;
        }
        int position = method.instructions.indexOf(step);
        for (LocalVariableNode variable : method.localVariables) {
            if (variable.index == ((VarInsnNode) step).var && method.instructions.indexOf(variable.start) <= position
                    && position < method.instructions.indexOf(variable.end)) {
                return variable;
            }
        }
        return null;
    }
}
