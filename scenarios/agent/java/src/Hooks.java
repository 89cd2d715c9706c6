package kafkatrial.agent;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import kafkatrial.agent.Probe.Hook;
import kafkatrial.agent.Probe.Moment;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.commons.GeneratorAdapter;
import org.objectweb.asm.commons.Method;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.InsnList;
import org.objectweb.asm.tree.MethodNode;

/** Puts the calls of probes into their targets. */
public final class Hooks {
    private static final List<Hook> ENABLED = new ArrayList<>();
    private static final Set<String> CLASSES = new HashSet<>();

    private Hooks() {
    }

    static void enable(List<Probe> probes, List<String> names) {
        probes.stream().filter(probe -> names.contains(probe.name)).forEach(probe -> ENABLED.addAll(probe.hooks));
        ENABLED.forEach(hook -> CLASSES.addAll(hook.classes));
    }

    /** A failure of a probe must not look like one of Kafka. */
    public static void run(Object self, Object value, int number) {
        Hook hook = ENABLED.get(number);
        try {
            hook.action.accept(self, value);
        } catch (RuntimeException error) {
            World.report("broken", hook.member, error);
        }
    }

    /** Returns whether it has changed the class. */
    static boolean insert(ClassNode type) {
        boolean isChanged = false;
        for (MethodNode method : type.methods) {
            // An object is incomplete in its constructor.
            if (method.name.equals("<init>") || method.instructions.size() == 0) {
                continue;
            }

            InsnList code = method.instructions;
            int size = code.size();
            boolean isTarget = CLASSES.contains(type.name) && (method.access & Opcodes.ACC_STATIC) == 0;
            for (AbstractInsnNode one : code.toArray()) {
                if (one.getOpcode() == Opcodes.PUTFIELD && CLASSES.contains(((FieldInsnNode) one).owner)) {
                    FieldInsnNode field = (FieldInsnNode) one;
                    code.insertBefore(one, calls(method, Moment.WRITE, field.owner, field.name, Type.getType(field.desc)));
                } else if (isTarget && Monitors.isReturn(one)) {
                    code.insertBefore(one, calls(method, Moment.RETURN, type.name, method.name, null));
                }
            }
            if (isTarget) {
                code.insert(calls(method, Moment.ENTRY, type.name, method.name, null));
            }
            isChanged |= code.size() > size;
        }
        return isChanged;
    }

    private static InsnList calls(MethodNode method, Moment moment, String owner, String member, Type written) {
        MethodNode calls = new MethodNode();
        GeneratorAdapter code = new GeneratorAdapter(calls, method.access, method.name, method.desc);
        for (Hook hook : ENABLED) {
            if (hook.moment != moment || !hook.classes.contains(owner) || !hook.member.equals(Fields.plain(member))) {
                continue;
            }

            if (moment == Moment.WRITE) {
                copyOperands(code, Type.getObjectType(owner), written);
                code.valueOf(written);
            } else {
                code.loadThis();
                code.loadArgArray();
            }
            code.push(ENABLED.indexOf(hook));
            code.invokeStatic(Type.getType(Hooks.class), Method.getMethod("void run(Object, Object, int)"));
        }
        return calls.instructions;
    }

    /** Copies the object and the value on top of the stack. A long value takes two places. */
    private static void copyOperands(GeneratorAdapter code, Type owner, Type value) {
        if (value.getSize() == 1) {
            code.dup2();
            return;
        }
        code.swap(owner, value);
        code.dupX2();
        code.swap(value, owner);
        code.dup2X1();
    }
}
