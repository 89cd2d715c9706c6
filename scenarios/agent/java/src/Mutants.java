package kafkatrial.agent;

import java.util.Arrays;
import java.util.List;
import org.objectweb.asm.Label;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.commons.GeneratorAdapter;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.InsnList;
import org.objectweb.asm.tree.InsnNode;
import org.objectweb.asm.tree.JumpInsnNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;

/**
 * Compiles all mutants into one program, in which each {@link Switch} asks this class for its outcome.
 *
 * <p>A side is one outcome of a switch: twice its id, plus one if a condition jumps. A mutant removes one side. Each node reports the
 * first time that it takes a side, so a run without a mutant shows which mutants could change that run.
 */
public final class Mutants {
    private static final String SELF = Type.getInternalName(Mutants.class);
    private static final int MOST_SWITCHES = 1 << 16;
    /** A node spins if it passes this many switches within {@link #SPIN_NANOS}. A healthy node needs minutes for them. */
    private static final int SPIN_SWITCHES = 1 << 22;
    private static final long SPIN_NANOS = 1_000_000_000;

    /** The id of each loaded switch. The code has the indexes of this array. */
    private static final int[] IDS = new int[MOST_SWITCHES];
    private static final boolean[] IS_REPORTED = new boolean[2 * MOST_SWITCHES];
    private static int count;

    private static long removedSide = -1;
    private static int passed;
    private static long countedSince;

    private Mutants() {
    }

    /** Forgets the warm-up, and removes a side. A negative side leaves the program as it is. */
    static void choose(long side) {
        Arrays.fill(IS_REPORTED, false);
        removedSide = side;
        passed = 0;
        countedSince = System.nanoTime();
    }

    /** Returns whether it has changed the class. */
    static synchronized boolean insert(ClassNode type, List<Switch> switches) {
        for (Switch found : switches) {
            IDS[count] = found.id;
            if (found.instruction instanceof JumpInsnNode) {
                insertAtCondition(found.method.instructions, (JumpInsnNode) found.instruction, count);
            } else {
                wrapCall(type, found.method.instructions, (MethodInsnNode) found.instruction, count);
            }
            count++;
        }
        return !switches.isEmpty();
    }

    /** The jump keeps its target, so the frames of the method stay valid. */
    private static void insertAtCondition(InsnList method, JumpInsnNode jump, int index) {
        int opcode = jump.getOpcode();
        boolean hasObjects = opcode >= Opcodes.IF_ACMPEQ;
        InsnList code = new InsnList();
        if (opcode < Opcodes.IF_ICMPEQ || opcode > Opcodes.IF_ACMPNE) {
            code.add(new InsnNode(hasObjects ? Opcodes.ACONST_NULL : Opcodes.ICONST_0));
        }

        int outcomes = 0;
        for (char sign : Coverage.relation(opcode).toCharArray()) {
            outcomes |= 1 << "<=>".indexOf(sign);
        }
        code.add(new LdcInsnNode(outcomes));
        code.add(new LdcInsnNode(index));
        String operands = hasObjects ? "Ljava/lang/Object;Ljava/lang/Object;" : "II";
        code.add(new MethodInsnNode(Opcodes.INVOKESTATIC, SELF, "jumps", "(" + operands + "II)Z"));
        method.insertBefore(jump, code);
        jump.setOpcode(Opcodes.IFNE);
    }

    /** Skipping needs a new jump. In a method of its own, the frame of that jump is trivial. */
    private static void wrapCall(ClassNode type, InsnList method, MethodInsnNode call, int index) {
        String receiver = call.getOpcode() == Opcodes.INVOKESTATIC ? "" : Type.getObjectType(call.owner).getDescriptor();
        String descriptor = "(" + receiver + call.desc.substring(1);
        Type result = Type.getReturnType(descriptor);
        int access = Opcodes.ACC_PRIVATE | Opcodes.ACC_STATIC | Opcodes.ACC_SYNTHETIC;
        MethodNode wrapper = new MethodNode(access, "switch$" + index, descriptor, null, null);

        GeneratorAdapter code = new GeneratorAdapter(wrapper, access, wrapper.name, descriptor);
        Label skipped = new Label();
        code.push(index);
        code.visitMethodInsn(Opcodes.INVOKESTATIC, SELF, "skips", "(I)Z", false);
        code.ifZCmp(GeneratorAdapter.NE, skipped);
        code.loadArgs();
        call.accept(wrapper);
        code.returnValue();
        code.mark(skipped);
        wrapper.visitFrame(Opcodes.F_SAME, 0, null, 0, null);
        pushZero(code, result);
        code.returnValue();

        type.methods.add(wrapper);
        method.set(call, new MethodInsnNode(Opcodes.INVOKESTATIC, type.name, wrapper.name, descriptor));
    }

    private static void pushZero(GeneratorAdapter code, Type type) {
        if (type.getSort() >= Type.ARRAY) {
            code.push((String) null);
        } else if (type.getSort() != Type.VOID) {
            code.push(0);
            code.cast(Type.INT_TYPE, type);
        }
    }

    /** `outcomes` has a bit for each of less, equal and greater. */
    public static boolean jumps(int left, int right, int outcomes, int index) {
        int outcome = outcomes >> (left < right ? 0 : left == right ? 1 : 2) & 1;
        return isRemoved(index, outcome) != (outcome == 1);
    }

    public static boolean jumps(Object left, Object right, int outcomes, int index) {
        return jumps(left == right ? 0 : 1, 0, outcomes, index);
    }

    public static boolean skips(int index) {
        return isRemoved(index, 0);
    }

    private static boolean isRemoved(int index, int outcome) {
        if (++passed == SPIN_SWITCHES) {
            stopIfSpinning();
        }
        if (IS_REPORTED[2 * index + outcome]) {
            return false;
        }

        long side = 2L * IDS[index] + outcome;
        if (side == removedSide) {
            Visits.report(Visits.MUTANT);
            return true;
        }
        IS_REPORTED[2 * index + outcome] = true;
        World.report("side", side);
        return false;
    }

    /** Simulated time stands still while a thread computes, so the thread must sleep before the run can end. */
    private static void stopIfSpinning() {
        long now = System.nanoTime();
        boolean spins = removedSide >= 0 && now - countedSince < SPIN_NANOS;
        passed = 0;
        countedSince = now;
        if (spins) {
            World.report("spins", Thread.currentThread().getName());
            try {
                Thread.sleep(Long.MAX_VALUE);
            } catch (InterruptedException interruption) {
                Thread.currentThread().interrupt();
            }
        }
    }
}
