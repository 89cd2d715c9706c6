package kafkatrial.agent;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** Reports that a node is at changed code, for the steps that wait for the event `changed-line`. */
final class Visits {
    /** Stands for the mutant. Other places have their numbers in the list of {@link Coverage}. */
    static final int MUTANT = -1;
    /** A hot line must not flood the world, or hide the rare lines from a step that counts events. */
    private static final long PAUSE_NANOS = 1_000_000_000;

    private static final Map<Integer, Long> LAST_REPORTS = new ConcurrentHashMap<>();
    private static boolean isWanted;

    private Visits() {
    }

    static void setWanted(boolean wanted) {
        isWanted = wanted;
        LAST_REPORTS.clear();
    }

    static void report(int place) {
        if (!isWanted) {
            return;
        }

        long now = System.nanoTime();
        Long last = LAST_REPORTS.get(place);
        if (last == null || now - last >= PAUSE_NANOS) {
            LAST_REPORTS.put(place, now);
            World.report("visit", place);
        }
    }
}
