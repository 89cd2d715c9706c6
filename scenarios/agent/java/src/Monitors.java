package kafkatrial.agent;

import java.util.List;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.FrameNode;
import org.objectweb.asm.tree.InsnList;
import org.objectweb.asm.tree.InsnNode;
import org.objectweb.asm.tree.LabelNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.LineNumberNode;
import org.objectweb.asm.tree.MethodNode;
import org.objectweb.asm.tree.TryCatchBlockNode;
import org.objectweb.asm.tree.VarInsnNode;

/** Turns a synchronized method into a synchronized block, so that a delay can come before its lock. */
final class Monitors {
    private Monitors() {
    }

    static boolean isReturn(AbstractInsnNode one) {
        return one.getOpcode() >= Opcodes.IRETURN && one.getOpcode() <= Opcodes.RETURN;
    }

    static void makeExplicit(ClassNode type, MethodNode method) {
        boolean isStatic = (method.access & Opcodes.ACC_STATIC) != 0;
        boolean isOld = (type.version & 0xffff) < Opcodes.V1_6;
        int flags = method.access & (Opcodes.ACC_SYNCHRONIZED | Opcodes.ACC_NATIVE);
        if (flags != Opcodes.ACC_SYNCHRONIZED || isOld || !isStatic && losesThis(method)) {
            return;
        }
        method.access &= ~Opcodes.ACC_SYNCHRONIZED;

        InsnList code = method.instructions;
        InsnList entry = new InsnList();
        for (AbstractInsnNode one : code.toArray()) {
            if (isReturn(one)) {
                code.insertBefore(one, monitor(type, isStatic, Opcodes.MONITOREXIT));
            } else if (one instanceof LineNumberNode && entry.size() == 0) {
                LabelNode first = new LabelNode();
                entry.add(first);
                entry.add(new LineNumberNode(((LineNumberNode) one).line, first));
            }
        }

        LabelNode start = new LabelNode();
        entry.add(monitor(type, isStatic, Opcodes.MONITORENTER));
        entry.add(start);
        code.insert(entry);

        // An exception releases the lock too. This handler is the last one, so the method's own ones come first.
        LabelNode handler = new LabelNode();
        code.add(handler);
        code.add(new FrameNode(Opcodes.F_FULL, isStatic ? 0 : 1, new Object[] {type.name}, 1, new Object[] {"java/lang/Throwable"}));
        code.add(monitor(type, isStatic, Opcodes.MONITOREXIT));
        code.add(new InsnNode(Opcodes.ATHROW));
        method.tryCatchBlocks.add(new TryCatchBlockNode(start, handler, handler, null));
    }

    /** An optimizer can drop the first variable, or use it for something else. */
    private static boolean losesThis(MethodNode method) {
        int variables = 1 + Type.getArgumentCount(method.desc);
        for (AbstractInsnNode one : method.instructions) {
            if (one instanceof VarInsnNode && ((VarInsnNode) one).var == 0 && one.getOpcode() != Opcodes.ALOAD) {
                return true;
            }
            if (one instanceof FrameNode && ((FrameNode) one).local != null) {
                int kind = ((FrameNode) one).type;
                List<Object> listed = ((FrameNode) one).local;
                variables = (kind == Opcodes.F_FULL ? 0 : variables) + (kind == Opcodes.F_CHOP ? -1 : 1) * listed.size();
                if (variables == 0 || kind == Opcodes.F_FULL && !(listed.get(0) instanceof String)) {
                    return true;
                }
            }
        }
        return false;
    }

    private static InsnList monitor(ClassNode type, boolean isStatic, int opcode) {
        InsnList code = new InsnList();
        code.add(isStatic ? new LdcInsnNode(Type.getObjectType(type.name)) : new VarInsnNode(Opcodes.ALOAD, 0));
        code.add(new InsnNode(opcode));
        return code;
    }
}
