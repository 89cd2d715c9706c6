package kafkatrial.agent;

import java.util.HashSet;
import java.util.Set;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.FieldNode;
import org.objectweb.asm.tree.InsnList;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.LineNumberNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;

/**
 * The places at which a thread can be delayed. As in Fray, these are the operations by which threads synchronize: in a program
 * without data races, only their order matters.
 */
final class Sites {
    private static final String CONCURRENT = "java/util/concurrent/";

    private Sites() {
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
