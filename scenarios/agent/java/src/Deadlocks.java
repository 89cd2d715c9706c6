package kafkatrial.agent;

import java.lang.management.ManagementFactory;
import java.lang.management.ThreadInfo;
import java.lang.management.ThreadMXBean;
import java.util.ArrayList;
import java.util.List;

/** Finds threads that wait for each other's locks. */
final class Deadlocks {
    private static final long INTERVAL_MILLIS = 2000;
    private static final int MAX_FRAMES = 24;

    private Deadlocks() {
    }

    /** Reports the first deadlock of this process. */
    static void watch() {
        try {
            List<String> stacks;
            boolean isReported = false;
            do {
                Thread.sleep(INTERVAL_MILLIS);
                if (!isReported && hasVirtualThreads()) {
                    World.report("virtual-threads");
                    isReported = true;
                }
                stacks = find();
            } while (stacks.isEmpty());
            World.report("deadlock", stacks.toArray());
        } catch (InterruptedException | LinkageError error) {
            World.report("skipped", "the search for deadlocks", error);
        }
    }

    /** Java lists only their carriers, which outlast their last virtual thread by 30 seconds. */
    private static boolean hasVirtualThreads() {
        ThreadGroup root = Thread.currentThread().getThreadGroup();
        while (root.getParent() != null) {
            root = root.getParent();
        }

        Thread[] threads = new Thread[2 * root.activeCount()];
        for (int left = root.enumerate(threads); left > 0; left--) {
            if (threads[left - 1].getClass().getName().equals("jdk.internal.misc.CarrierThread")) {
                return true;
            }
        }
        return false;
    }

    /** Returns a sentence for each thread, followed by its frames. */
    static List<String> find() {
        ThreadMXBean threads = ManagementFactory.getThreadMXBean();
        List<String> lines = new ArrayList<>();
        long[] stuck = threads.findDeadlockedThreads();
        if (stuck == null) {
            return lines;
        }

        for (ThreadInfo thread : threads.getThreadInfo(stuck, MAX_FRAMES)) {
            // A timeout will break the cycle, or has just done so.
            if (thread == null || thread.getLockOwnerName() == null || thread.getThreadState() == Thread.State.TIMED_WAITING) {
                return new ArrayList<>();
            }
            lines.add(thread.getThreadName() + " waits for a " + thread.getLockInfo().getClassName() + " that "
                    + thread.getLockOwnerName() + " holds");
            for (StackTraceElement frame : thread.getStackTrace()) {
                // The classes of lambdas have an address in their name.
                if (frame.getClassName().indexOf('/') < 0) {
                    lines.add("at " + frame.getClassName() + "." + frame.getMethodName() + ":" + Math.max(0, frame.getLineNumber()));
                }
            }
        }
        return lines;
    }
}
