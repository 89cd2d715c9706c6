package kafkatrial.agent;

import static java.util.Arrays.asList;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiFunction;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.tree.ClassNode;

class MutantsTest {
    private final ByteArrayOutputStream reports = new ByteArrayOutputStream();
    private List<Switch> switches;
    private BiFunction<Integer, String, String> sample;

    /** Has two conditions, and calls with results of one and of two words. Its logging gets no switch. */
    public static final class Sample implements BiFunction<Integer, String, String> {
        @Override
        public String apply(Integer number, String text) {
            List<String> seen = new ArrayList<>();
            AtomicLong count = new AtomicLong();
            if (number > 3) {
                seen.add("large");
            }
            if (text == null) {
                count.incrementAndGet();
            }
            debug();
            return seen + " " + count;
        }

        private static void debug() {
        }
    }

    @BeforeEach
    @SuppressWarnings("unchecked")
    void load() throws Exception {
        World.connect(reports);
        ClassWriter original = new ClassWriter(0);
        ClassNode type = new ClassNode();
        new ClassReader(Sample.class.getResourceAsStream("MutantsTest$Sample.class")).accept(type, 0);
        type.accept(original);
        switches = Switch.of(type);

        byte[] bytes = Agent.change(original.toByteArray(), true, true);
        Class<?> changed = new ClassLoader(Sample.class.getClassLoader()) {
            final Class<?> defined = defineClass(null, bytes, 0, bytes.length);
        }.defined;
        sample = (BiFunction<Integer, String, String>) changed.getConstructor().newInstance();
    }

    @AfterEach
    void restore() {
        Visits.setWanted(false);
        Mutants.choose(-1);
    }

    private long side(int index, boolean jumps) {
        return 2L * switches.get(index).id + (jumps ? 1 : 0);
    }

    private List<String> reported(String kind) {
        return Stream.of(reports.toString().split("\n")).filter(line -> line.startsWith(kind)).collect(Collectors.toList());
    }

    @Test
    void withoutAMutantTheProgramIsUnchangedAndEachSideIsReportedOnce() {
        Mutants.choose(-1);
        assertEquals(asList("[] 1", "[] 1"), asList(sample.apply(3, null), sample.apply(3, null)));
        assertEquals(4, switches.size());
        assertEquals(asList("side\t" + side(0, true), "side\t" + side(2, false), "side\t" + side(3, false)), reported("side"));
        assertEquals("[large] 0", sample.apply(4, ""));
    }

    @Test
    void eachMutantRemovesOnlyItsOwnSide() {
        long[] sides = {side(0, true), side(0, false), side(1, false), side(2, true), side(2, false), side(3, false)};
        List<String> results = new ArrayList<>();
        for (long side : sides) {
            Mutants.choose(side);
            results.add(sample.apply(3, null) + ", " + sample.apply(4, ""));
        }
        assertEquals(asList("[large] 1, [large] 0", "[] 1, [] 0", "[] 1, [] 0", "[] 1, [large] 1", "[] 0, [large] 0", "[] 0, [large] 0"),
                results);
    }

    @Test
    void aVisitIsReportedOnlyWhenTheMutantChangesTheOutcome() {
        Visits.setWanted(true);
        Mutants.choose(side(0, false));
        sample.apply(3, null);
        assertEquals(asList(), reported("visit"));
        sample.apply(4, null);
        assertEquals(asList("visit\t-1"), reported("visit"));
    }

    @Test
    void nestedClassesBelongToTheCoreButClassesWithALongerNameDoNot() {
        assertTrue(Switch.isInCore("kafka/cluster/Partition") && Switch.isInCore("kafka/cluster/Partition$1.class"));
        assertFalse(Switch.isInCore("kafka/cluster/PartitionState") || Switch.isInCore("com/example/Partition"));
    }
}
