package kafkatrial.agent;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;

/** Reports the first call of each method that {@link Changes} has listed. */
public final class Coverage {
    private static final String SELF = Type.getInternalName(Coverage.class);

    private static final Map<String, Integer> NUMBERS = new HashMap<>();
    private static final Set<String> CLASSES = new HashSet<>();
    private static boolean[] hasRun;

    private Coverage() {
    }

    static void watch(List<String> methods) {
        hasRun = new boolean[methods.size()];
        for (String method : methods) {
            NUMBERS.put(method, NUMBERS.size());
            CLASSES.add(method.substring(0, method.lastIndexOf('.', method.indexOf('('))).replace('.', '/'));
        }
    }

    /** Returns whether it has changed the class. */
    static boolean insert(ClassNode type) {
        boolean isMain = type.name.equals("kafka/Kafka") && !NUMBERS.isEmpty();
        if (!isMain && !CLASSES.contains(type.name)) {
            return false;
        }

        for (MethodNode method : type.methods) {
            Integer number = NUMBERS.get(Changes.nameOf(type, method));
            if (number != null && method.instructions.size() > 0) {
                method.instructions.insert(new MethodInsnNode(Opcodes.INVOKESTATIC, SELF, "enter", "(I)V"));
                method.instructions.insert(new LdcInsnNode(number));
            }
            if (isMain && method.name.equals("main")) {
                method.instructions.insert(new MethodInsnNode(Opcodes.INVOKESTATIC, SELF, "forgetWarmUp", "()V"));
            }
        }
        return true;
    }

    public static void enter(int method) {
        if (!hasRun[method]) {
            hasRun[method] = true;
            World.report("ran", method);
        }
    }

    /** No judge has seen the warm-up. Only the initializers of classes count, because the node uses their results. */
    public static void forgetWarmUp() {
        NUMBERS.forEach((name, number) -> {
            if (hasRun[number] && name.contains("<clinit>")) {
                World.report("ran", number);
            }
            hasRun[number] = false;
        });
    }
}
