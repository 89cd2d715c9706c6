package kafkatrial.agent;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.FieldNode;
import org.objectweb.asm.tree.InsnList;
import org.objectweb.asm.tree.InsnNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.LineNumberNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;

/**
 * The places at which a thread can be delayed. As in Fray, these are the operations by which threads synchronize: in a program
 * without data races, only their order matters.
 */
public final class Sites {
    private static final String CONCURRENT = "java/util/concurrent/";
    private static final Pattern COLLECTION = Pattern.compile("Ljava/util/((Sorted|Navigable)?(Map|Set)|Collection|List|Queue|Deque);");

    private Sites() {
    }

    /** Prints each site of Kafka on a class path. It runs outside the simulated world. */
    public static void main(String[] classPath) throws IOException {
        for (Map.Entry<String, Path> file : Changes.files(classPath[0]).entrySet()) {
            if (!file.getKey().endsWith(".class") || !Agent.isOfKafka(file.getKey())) {
                continue;
            }
            ClassNode type = new ClassNode();
            new ClassReader(Files.readAllBytes(file.getValue())).accept(type, 0);
            insert(type);
            type.methods.forEach(method -> method.instructions.forEach(Sites::print));
        }
    }

    private static void print(AbstractInsnNode instruction) {
        if (instruction instanceof MethodInsnNode && ((MethodInsnNode) instruction).owner.equals(Type.getInternalName(Delays.class))) {
            System.out.println(((LdcInsnNode) instruction.getPrevious()).cst);
        }
    }

    /** Returns whether the class has any. */
    static boolean insert(ClassNode type) {
        Set<String> volatiles = new HashSet<>();
        for (FieldNode field : type.fields) {
            // Scala's lazy values are set only once.
            if ((field.access & Opcodes.ACC_VOLATILE) != 0 && !field.name.startsWith("bitmap$")) {
                volatiles.add(field.name);
            }
        }

        boolean hasSites = false;
        for (MethodNode method : type.methods) {
            if (!method.name.equals("<clinit>")) {
                Monitors.makeExplicit(type, method);
                hasSites |= insert(type.name, volatiles, method);
            }
        }
        return hasSites;
    }

    private static boolean insert(String owner, Set<String> volatiles, MethodNode method) {
        int size = method.instructions.size();
        int line = 0;
        for (AbstractInsnNode one : method.instructions.toArray()) {
            if (one instanceof LineNumberNode) {
                line = ((LineNumberNode) one).line;
            } else if (one instanceof FieldInsnNode) {
                FieldInsnNode field = (FieldInsnNode) one;
                if (volatiles.contains(field.name) && field.owner.equals(owner) && !method.name.equals("<init>")) {
                    method.instructions.insertBefore(one, delay(owner, line));
                } else if (readsCollection(field)) {
                    method.instructions.insert(one, delayIfConcurrent(owner, line));
                }
            } else if (one instanceof MethodInsnNode && handsOver((MethodInsnNode) one)) {
                // The other thread can also overtake this one.
                method.instructions.insertBefore(one, delay(owner, line));
                method.instructions.insert(one, delay(owner, line));
            } else if (one instanceof MethodInsnNode ? synchronizes((MethodInsnNode) one) : one.getOpcode() == Opcodes.MONITORENTER) {
                method.instructions.insertBefore(one, delay(owner, line));
            }
        }
        return method.instructions.size() > size;
    }

    /** The declared type of such a field does not tell whether its collection is a concurrent one. */
    private static boolean readsCollection(FieldInsnNode field) {
        boolean isRead = field.getOpcode() == Opcodes.GETFIELD || field.getOpcode() == Opcodes.GETSTATIC;
        return isRead && field.desc.startsWith("Ljava/util/") && COLLECTION.matcher(field.desc).matches();
    }

    private static InsnList delayIfConcurrent(String owner, int line) {
        InsnList code = delay(owner, line);
        code.insert(new InsnNode(Opcodes.DUP));
        ((MethodInsnNode) code.getLast()).desc = "(Ljava/lang/Object;Ljava/lang/String;)V";
        return code;
    }

    /** Whether a call passes work or a result between threads. */
    private static boolean handsOver(MethodInsnNode call) {
        String owner = call.owner;
        if (owner.startsWith(CONCURRENT) && call.getOpcode() != Opcodes.INVOKESPECIAL) {
            return owner.contains("Executor") || owner.endsWith("Queue") || owner.endsWith("Deque") || owner.endsWith("Future");
        }
        return owner.equals("java/lang/Thread") && call.name.equals("start");
    }

    /** Whether a call takes a lock, or uses an atomic variable or a concurrent collection. */
    private static boolean synchronizes(MethodInsnNode call) {
        String owner = call.owner;
        if (call.name.equals("<init>")) {
            return false;
        }
        if (owner.startsWith(CONCURRENT + "locks/")) {
            return call.name.startsWith("lock") || call.name.equals("tryLock");
        }
        if (owner.startsWith(CONCURRENT)) {
            return owner.contains("/Atomic") || owner.contains("/Concurrent") || owner.contains("/CopyOnWrite")
                    || owner.endsWith("Latch") || owner.endsWith("Semaphore");
        }
        // A function that gets a lock takes it for many callers, which would otherwise share one site.
        return call.desc.startsWith("(L" + CONCURRENT + "locks/") || owner.equals("java/lang/invoke/VarHandle");
    }

    private static InsnList delay(String owner, int line) {
        InsnList code = new InsnList();
        code.add(new LdcInsnNode(owner.replace('/', '.') + ":" + line));
        code.add(new MethodInsnNode(Opcodes.INVOKESTATIC, Type.getInternalName(Delays.class), "at", "(Ljava/lang/String;)V"));
        return code;
    }
}
