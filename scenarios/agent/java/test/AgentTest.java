package kafkatrial.agent;

import static java.util.Arrays.asList;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Phaser;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.LongUnaryOperator;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.objectweb.asm.ClassReader;
import org.objectweb.asm.ClassWriter;
import org.objectweb.asm.Opcodes;
import org.objectweb.asm.Type;
import org.objectweb.asm.tree.ClassNode;
import org.objectweb.asm.tree.InsnNode;
import org.objectweb.asm.tree.JumpInsnNode;
import org.objectweb.asm.tree.LineNumberNode;
import org.objectweb.asm.tree.MethodInsnNode;
import org.objectweb.asm.tree.MethodNode;

class AgentTest {
    private static final List<String> SAMPLE = asList(Type.getInternalName(Sample.class));

    private final ByteArrayOutputStream reports = new ByteArrayOutputStream();

    /** Has a lock, an atomic variable and a volatile field, each on a line of its own. */
    public static final class Sample implements LongUnaryOperator {
        private final AtomicInteger calls = new AtomicInteger();
        private volatile long last;

        @Override
        public synchronized long applyAsLong(long divisor) {
            long result = Thread.holdsLock(this) ? 12 / divisor : -1;
            calls.incrementAndGet();
            last = result;
            return result;
        }
    }

    private static byte[] sample(Consumer<MethodNode> edit) throws IOException {
        ClassNode type = new ClassNode();
        new ClassReader(Sample.class.getResourceAsStream("AgentTest$Sample.class")).accept(type, 0);
        edit.accept(type.methods.get(1));
        ClassWriter writer = new ClassWriter(0);
        type.accept(writer);
        return writer.toByteArray();
    }

    private static LongUnaryOperator changedSample() throws Exception {
        byte[] bytes = Agent.change(sample(method -> { }), false, false);
        Class<?> type = new ClassLoader(Sample.class.getClassLoader()) {
            final Class<?> defined = defineClass(null, bytes, 0, bytes.length);
        }.defined;
        return (LongUnaryOperator) type.getConstructor().newInstance();
    }

    private long count(String start) {
        return asList(reports.toString().split("\n")).stream().filter(line -> line.startsWith(start)).count();
    }

    private static List<String> second(String first, List<String> printed) {
        return asList(printed.stream().filter(line -> line.startsWith(first)).map(line -> line.split("\t")[1]).toArray(String[]::new));
    }

    @BeforeEach
    void connect() {
        World.connect(reports);
    }

    @Test
    void aSynchronizedMethodKeepsItsLockAndReleasesItAfterAnException() throws Exception {
        LongUnaryOperator sample = changedSample();
        assertEquals(4, sample.applyAsLong(3));
        assertThrows(ArithmeticException.class, () -> sample.applyAsLong(0));
        assertFalse(Thread.holdsLock(sample));
    }

    @Test
    void eachSiteIsDelayedUntilTheFaultEnds() throws Exception {
        LongUnaryOperator sample = changedSample();
        Delays.apply("7\t1\t1\t1");
        sample.applyAsLong(1);
        Delays.apply("7");
        sample.applyAsLong(1);
        assertEquals(3, count("delayed\t7\t" + Sample.class.getName() + ":"));
    }

    @Test
    void aFaultChoosesItsShareOfSitesAndSparesMostVisitsOfAHotOne() {
        Delays some = new Delays(1, 20, 16);
        assertEquals(100, IntStream.range(0, 1600).filter(line -> some.visit("A:" + line) > 0).count(), 30);
        Delays all = new Delays(1, 20, 1);
        assertEquals(150, IntStream.range(0, 100_000).filter(visit -> all.visit("A:1") > 0).count(), 50);
    }

    @Test
    void aNamedSiteKeepsTheDelaysThatItHadAmongOthers() {
        Delays drawn = new Delays(5, 100, 1);
        Delays named = new Delays(5, 100, 1, "A:1");
        for (int visit = 0; visit < 16; visit++) {
            assertTrue(drawn.visit("B:2") > 0 && named.visit("B:2") == 0);
            assertEquals(drawn.visit("A:1"), named.visit("A:1"));
        }
    }

    @Test
    void aProbeSeesAWriteBeforeItHappensAndItsOwnFailureStaysOutOfTheProgram() throws Exception {
        List<Object> seen = new ArrayList<>();
        Probe probe = new Probe("sample")
                .onEntry(SAMPLE, "applyAsLong", (self, arguments) -> seen.add(arguments[0]))
                .onWrite(SAMPLE, "last", (self, next) -> seen.addAll(asList(Fields.get(self, "last"), next)))
                .onReturn(SAMPLE, "applyAsLong", (self, arguments) -> Fields.get(self, "missing"));
        Hooks.enable(asList(probe), asList("sample"));
        assertEquals(6, changedSample().applyAsLong(2));
        assertEquals(asList(2L, 0L, 6L), seen);
        assertEquals(1, count("broken"));
    }

    @Test
    void aProbeNeedsEachOfItsTargets() {
        ClassLoader loader = Sample.class.getClassLoader();
        assertTrue(new Probe("").reads(SAMPLE, "last").needsMethod(SAMPLE, "applyAsLong").findsTargets(loader));
        assertFalse(new Probe("").reads(SAMPLE, "last", "renamed").findsTargets(loader));
        assertFalse(new Probe("").onWrite(SAMPLE, "calls", null).findsTargets(loader));
        assertTrue(new Probe("").readsIfPresent(asList("Absent"), "renamed").findsTargets(loader));
        assertFalse(new Probe("").readsIfPresent(SAMPLE, "renamed").findsTargets(loader));
        assertFalse(new Probe("").readsMap(SAMPLE, "calls").findsTargets(loader));
        assertFalse(Probes.ALL.stream().anyMatch(probe -> probe.findsTargets(loader)));
    }

    @Test
    void onlyOtherCodeIsAChangeAndItsFirstCallAfterTheWarmUpIsReported() throws Exception {
        byte[] original = sample(method -> { });
        assertTrue(Changes.between(original, sample(method -> ((LineNumberNode) method.instructions.get(1)).line++)).isEmpty());
        byte[] patched = sample(method -> method.instructions.insert(new InsnNode(Opcodes.NOP)));
        List<String> changed = second("method", Changes.between(original, patched));
        assertEquals(asList(Sample.class.getName() + ".applyAsLong(long)"), changed);

        Coverage.watch(changed);
        LongUnaryOperator sample = changedSample();
        sample.applyAsLong(1);
        reports.reset();
        Coverage.forgetWarmUp();
        assertEquals(0, count("ran"));
        sample.andThen(sample).applyAsLong(1);
        assertEquals(1, count("ran\t0"));
    }

    private static byte[] sampleWithCall(int opcode, String owner, String name) throws IOException {
        return sample(method -> method.instructions.insert(new MethodInsnNode(opcode, owner, name, "()I")));
    }

    @Test
    void anotherCompilersCallOfAnObjectMethodIsNoChange() throws Exception {
        byte[] released = sampleWithCall(Opcodes.INVOKEINTERFACE, "Message", "hashCode");
        byte[] recompiled = sampleWithCall(Opcodes.INVOKEVIRTUAL, "java/lang/Object", "hashCode");
        assertEquals(asList(), Changes.between(released, recompiled));
        assertFalse(Changes.between(released, sampleWithCall(Opcodes.INVOKEINTERFACE, "Message", "size")).isEmpty());
    }

    @Test
    void onlyTheChangedLineIsWatchedAndEachSideOfItsConditionCounts() throws Exception {
        byte[] older = sample(method -> method.instructions.insert(method.instructions.get(2), new InsnNode(Opcodes.NOP)));
        List<String> printed = Changes.between(older, sample(method -> { }));
        String name = second("method", printed).get(0);
        List<String> points = new ArrayList<>(second("place", printed));
        assertEquals(asList(name + "@0", name + "+0", name + "-0"), points);

        points.add(name);
        Coverage.watch(points);
        changedSample().applyAsLong(1);
        assertEquals(asList(1L, 0L, 1L), asList(count("ran\t0"), count("ran\t1"), count("ran\t2")));
    }

    @Test
    void aConditionCountsAsRemovedOnlyIfItsMethodHasFewer() throws Exception {
        byte[] original = sample(method -> { });
        byte[] without = sample(method -> method.instructions.set(firstJump(method), new InsnNode(Opcodes.POP)));
        byte[] negated = sample(method -> firstJump(method).setOpcode(Opcodes.IFNE));
        String name = Sample.class.getName() + ".applyAsLong(long)";
        assertEquals(asList(name + "+0", name + "-0"), second("removed", Changes.between(original, without)));
        assertEquals(asList(), second("removed", Changes.between(original, negated)));
        assertEquals(asList(), second("removed", Changes.between(without, original)));
    }

    private static JumpInsnNode firstJump(MethodNode method) {
        return (JumpInsnNode) Stream.of(method.instructions.toArray()).filter(step -> step instanceof JumpInsnNode).findFirst().get();
    }

    @Test
    void aDeadlockIsFoundWithBothStacks() throws InterruptedException {
        Lock[] locks = {new ReentrantLock(), new ReentrantLock()};
        Phaser both = new Phaser(2);
        assertTrue(Deadlocks.find().isEmpty());
        for (int own : new int[] {0, 1}) {
            Thread thread = new Thread(() -> {
                locks[own].lock();
                both.arriveAndAwaitAdvance();
                locks[1 - own].lock();
            });
            thread.setDaemon(true);
            thread.start();
        }

        for (int attempt = 0; attempt < 6000 && Deadlocks.find().isEmpty(); attempt++) {
            Thread.sleep(10);
        }
        assertEquals(2, Deadlocks.find().stream().filter(line -> line.startsWith("at kafkatrial.agent.AgentTest")).count());
    }
}
