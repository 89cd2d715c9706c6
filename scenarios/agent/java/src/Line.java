package kafkatrial.agent;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.tree.AbstractInsnNode;
import org.objectweb.asm.tree.FieldInsnNode;
import org.objectweb.asm.tree.IincInsnNode;
import org.objectweb.asm.tree.IntInsnNode;
import org.objectweb.asm.tree.InvokeDynamicInsnNode;
import org.objectweb.asm.tree.JumpInsnNode;
import org.objectweb.asm.tree.LdcInsnNode;
import org.objectweb.asm.tree.LineNumberNode;
import org.objectweb.asm.tree.LookupSwitchInsnNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;
import org.objectweb.asm.tree.TypeInsnNode;
import org.objectweb.asm.tree.VarInsnNode;

/**
 * Neighboring instructions of one line of source.
 *
 * <p>A point is what a run can reach: a method, a line, or one side of a condition. Its name has no line number, so that it stays when
 * other methods change.
 */
final class Line {
    /** A larger comparison would take too much memory, so all lines then count as changed. */
    private static final int MOST_PAIRS = 16_000_000;

    final int number;
    final List<AbstractInsnNode> code = new ArrayList<>();
    final List<AbstractInsnNode> conditions = new ArrayList<>();

    private final String method;
    private final int index;
    private final int firstCondition;

    private Line(String method, int number, List<Line> earlier) {
        this.method = method;
        this.number = number;
        index = earlier.size();
        firstCondition = index == 0 ? 0 : earlier.get(index - 1).firstCondition + earlier.get(index - 1).conditions.size();
    }

    static List<Line> of(String name, MethodNode method) {
        List<Line> lines = new ArrayList<>();
        int number = 0;
        for (AbstractInsnNode instruction : method.instructions) {
            if (instruction instanceof LineNumberNode) {
                number = ((LineNumberNode) instruction).line;
            } else if (instruction.getOpcode() >= 0) {
                if (lines.isEmpty() || lines.get(lines.size() - 1).number != number) {
                    lines.add(new Line(name, number, lines));
                }
                lines.get(lines.size() - 1).add(instruction);
            }
        }
        return lines;
    }

    private void add(AbstractInsnNode instruction) {
        code.add(instruction);
        if (instruction instanceof JumpInsnNode && instruction.getOpcode() != Opcodes.GOTO && instruction.getOpcode() != Opcodes.JSR) {
            conditions.add(instruction);
        }
    }

    String point() {
        return method + "@" + index;
    }

    String side(int condition, boolean jumps) {
        return method + (jumps ? "+" : "-") + (firstCondition + condition);
    }

    /** The code that computes the operands of each condition. Negating a condition leaves its text as it is. */
    List<String> conditionTexts() {
        List<String> texts = new ArrayList<>();
        StringBuilder text = new StringBuilder();
        for (AbstractInsnNode step : code) {
            if (conditions.contains(step)) {
                texts.add(text.toString());
                text.setLength(0);
            } else {
                text.append(step.getOpcode()).append(' ').append(operand(step, false)).append(';');
            }
        }
        return texts;
    }

    /** The lines that `others` lack. Where lines were only removed, the next one stands for them. */
    static List<Line> differing(List<Line> lines, List<Line> others) {
        // One more variable renumbers all later ones, so their numbers count only if nothing else differs.
        for (boolean hasVariables : new boolean[] {false, true}) {
            List<Line> found = (long) lines.size() * others.size() > MOST_PAIRS ? lines
                    : unmatched(lines, texts(lines, hasVariables), texts(others, hasVariables));
            if (!found.isEmpty()) {
                return found;
            }
        }
        return lines;
    }

    /** By the longest common subsequence. */
    private static List<Line> unmatched(List<Line> lines, String[] own, String[] other) {
        int[][] common = new int[own.length + 1][other.length + 1];
        for (int i = own.length - 1; i >= 0; i--) {
            for (int j = other.length - 1; j >= 0; j--) {
                common[i][j] = own[i].equals(other[j]) ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
            }
        }

        List<Line> found = new ArrayList<>();
        int j = 0;
        for (int i = 0; i < own.length; i++) {
            int start = j;
            while (j < other.length && !own[i].equals(other[j]) && common[i][j + 1] == common[i][j]) {
                j++;
            }
            boolean matches = j < other.length && own[i].equals(other[j]);
            if (!matches || j > start) {
                found.add(lines.get(i));
            }
            j += matches ? 1 : 0;
        }
        return found;
    }

    private static String[] texts(List<Line> lines, boolean hasVariables) {
        return lines.stream().map(line -> line.text(hasVariables)).toArray(String[]::new);
    }

    private String text(boolean hasVariables) {
        return code.stream().map(step -> step.getOpcode() + " " + operand(step, hasVariables)).collect(Collectors.joining(";"));
    }

    private static Object operand(AbstractInsnNode step, boolean hasVariables) {
        switch (step.getType()) {
            case AbstractInsnNode.VAR_INSN:
                return hasVariables ? ((VarInsnNode) step).var : 0;
            case AbstractInsnNode.INT_INSN:
                return ((IntInsnNode) step).operand;
            case AbstractInsnNode.IINC_INSN:
                return ((IincInsnNode) step).incr;
            case AbstractInsnNode.LDC_INSN:
                return ((LdcInsnNode) step).cst;
            case AbstractInsnNode.TYPE_INSN:
                return ((TypeInsnNode) step).desc;
            case AbstractInsnNode.FIELD_INSN:
                return ((FieldInsnNode) step).owner + ((FieldInsnNode) step).name;
            case AbstractInsnNode.LOOKUPSWITCH_INSN:
                return ((LookupSwitchInsnNode) step).keys;
            case AbstractInsnNode.INVOKE_DYNAMIC_INSN:
                return Changes.withoutNumbers(Arrays.toString(((InvokeDynamicInsnNode) step).bsmArgs));
            case AbstractInsnNode.METHOD_INSN:
                MethodInsnNode call = (MethodInsnNode) step;
                return call.owner + Changes.withoutNumbers(call.name) + call.desc;
            default:
                return "";
        }
    }
}
