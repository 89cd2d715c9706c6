package kafkatrial.agent;

import java.util.Arrays;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.atomic.AtomicLong;

/**
 * One fault that lets threads sleep at some {@link Sites}.
 *
 * <p>Most races need only one or two threads to fall behind at the right place, which is also the idea of PCT. So a fault chooses
 * a few sites, each with the same chance, however often it runs. A delay depends only on the seed, its site and the number of the
 * visit, so that the others stay the same when shrinking removes a site.
 */
public final class Delays {
    /** A drawn site delays this many visits, and then ever fewer, so that a hot one does not stop the program. */
    private static final int FIRST_VISITS = 16;
    /** Named sites share this many. */
    private static final int NAMED_VISITS = 1024;

    private static final Map<String, Delays> FAULTS = new ConcurrentSkipListMap<>();
    private static volatile boolean isActive;

    private final long seed;
    private final int longestMillis;
    private final int oneIn;
    private final Set<String> named;
    private final Map<String, AtomicLong> visits = new ConcurrentHashMap<>();

    Delays(long seed, int longestMillis, int oneIn, String... named) {
        this.seed = seed;
        this.longestMillis = longestMillis;
        this.oneIn = oneIn;
        this.named = new HashSet<>(Arrays.asList(named));
    }

    /** An order has the number of a fault and the arguments of the constructor. The number alone ends that fault. */
    static void apply(String order) {
        String[] parts = order.split("\t");
        if (parts.length == 1) {
            FAULTS.remove(order);
        } else {
            String[] sites = Arrays.copyOfRange(parts, 4, parts.length);
            long seed = Long.parseUnsignedLong(parts[1]);
            FAULTS.put(parts[0], new Delays(seed, Integer.parseInt(parts[2]), Integer.parseInt(parts[3]), sites));
        }
        isActive = !FAULTS.isEmpty();
    }

    /** Each site calls this. It is short, so that the compiler inlines it. */
    public static void at(String site) {
        if (isActive) {
            maybeSleep(site);
        }
    }

    /** The same where a field with a collection was read. */
    public static void at(Object collection, String site) {
        if (isActive && collection != null) {
            String type = collection.getClass().getName();
            if (type.startsWith("java.util.concurrent.") || type.startsWith("java.util.Collections$Synchronized")) {
                maybeSleep(site);
            }
        }
    }

    private static void maybeSleep(String site) {
        for (Map.Entry<String, Delays> fault : FAULTS.entrySet()) {
            int millis = fault.getValue().visit(site);
            if (millis == 0 || Thread.currentThread().isInterrupted()) {
                continue;
            }

            World.report("delayed", fault.getKey(), site);
            // Parking would use up a permit that the program has given to this thread.
            try {
                Thread.sleep(millis);
            } catch (InterruptedException interruption) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** Returns the milliseconds of the delay, or 0. */
    int visit(String site) {
        long ofSite = new SplittableRandom(seed + site.hashCode()).nextLong();
        if (named.isEmpty() ? ofSite % oneIn != 0 : !named.contains(site)) {
            return 0;
        }

        long visit = visits.computeIfAbsent(site, unseen -> new AtomicLong()).incrementAndGet();
        SplittableRandom dice = new SplittableRandom(ofSite + visit);
        int certain = named.isEmpty() ? FIRST_VISITS : Math.max(FIRST_VISITS, NAMED_VISITS / named.size());
        if (dice.nextLong(visit) >= certain) {
            return 0;
        }
        // Races have all sizes.
        return 1 + (dice.nextInt(longestMillis) >> dice.nextInt(4));
    }
}
