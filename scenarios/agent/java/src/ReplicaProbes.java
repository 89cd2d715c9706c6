package kafkatrial.agent;

import static java.util.Arrays.asList;
import static kafkatrial.agent.Fields.get;

import java.io.File;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/** The probes of a replica. Reports name it by its folder, which tells it from a copy that is being moved or deleted. */
final class ReplicaProbes {
    private static final String STORAGE = "org/apache/kafka/storage/internals/log/";
    private static final List<String> LOG = asList(STORAGE + "UnifiedLog", "kafka/log/UnifiedLog");
    private static final List<String> LOCAL_LOG = asList(STORAGE + "LocalLog", "kafka/log/LocalLog");
    private static final List<String> PARTITION = asList("kafka/cluster/Partition");
    private static final String RETENTION = "deleteOldSegments";
    private static final String TRUNCATION = "truncateTo";

    /** The last ISR state that was reported for each folder. Kafka makes a new object for each change. */
    private static final Map<String, Object> REPORTED = new ConcurrentHashMap<>();

    private ReplicaProbes() {
    }

    static Probe highWatermark() {
        return new Probe("high-watermark")
                .reads(LOG, "localLog.dir", "logStartOffset", "highWatermarkMetadata.messageOffset")
                .onWrite(LOG, "highWatermarkMetadata",
                        (log, next) -> World.report("watermark", folderOf(log), get(next, "messageOffset"), get(log, "logStartOffset")));
    }

    /** Files show each append, but not where a truncation has ended in a gap of compaction. */
    static Probe logEnd() {
        return new Probe("log-end")
                .reads(LOCAL_LOG, "dir", "nextOffsetMetadata.messageOffset")
                .onWrite(LOCAL_LOG, "nextOffsetMetadata", (log, next) -> {
                    long end = (Long) get(next, "messageOffset");
                    if (end < (Long) get(log, "nextOffsetMetadata.messageOffset")) {
                        World.report("log-end", ((File) get(log, "dir")).getName(), end);
                    }
                });
    }

    /** Some versions delete segments before they move the start, so both report the reason. */
    static Probe logStart() {
        return new Probe("log-start")
                .reads(LOG, "localLog.dir")
                .needsMethod(LOG, RETENTION)
                .needsMethod(LOG, TRUNCATION)
                .onWrite(LOG, "logStartOffset", (log, start) -> World.report("log-start", folderOf(log), reason(), start))
                .onEntry(LOCAL_LOG, "removeAndDeleteSegments",
                        (log, arguments) -> World.report("deletes", ((File) get(log, "dir")).getName(), reason()));
    }

    private static String reason() {
        for (StackTraceElement frame : new Throwable().getStackTrace()) {
            if (frame.getMethodName().equals(RETENTION)) {
                return "retention";
            } else if (frame.getMethodName().equals(TRUNCATION)) {
                return "truncation";
            }
        }
        return "other";
    }

    /** A leader changes several fields under its lock, and then looks at its high watermark, unless a patch omits that. */
    static Probe isr() {
        return new Probe("isr")
                .reads(PARTITION, "log", "leaderEpoch", "partitionEpoch", "leaderReplicaIdOpt", "localBrokerId")
                .reads(LOG, "localLog.dir", "topicId")
                .reads(state("CommittedPartitionState"), "isr")
                .reads(state("PendingExpandIsr"), "newInSyncReplicaId")
                .reads(state("PendingShrinkIsr"), "outOfSyncReplicaIds")
                .onWrite(PARTITION, "partitionState", (partition, next) -> {
                    if (!next.getClass().getName().endsWith("CommittedPartitionState")) {
                        reportRole(partition, next);
                    }
                })
                .onEntry(PARTITION, "maybeIncrementLeaderHW", ReplicaProbes::reportPresentRole)
                .onReturn(PARTITION, "handleAlterPartitionUpdate", ReplicaProbes::reportPresentRole)
                .onReturn(PARTITION, "handleAlterPartitionError", ReplicaProbes::reportPresentRole)
                .onWrite(PARTITION, "leaderReplicaIdOpt", (partition, leader) -> {
                    Object log = valueOf(get(partition, "log"));
                    if (log != null && !get(partition, "localBrokerId").equals(valueOf(leader))) {
                        World.report("changes-role", folderOf(log));
                    }
                })
                .onReturn(PARTITION, "makeFollower", ReplicaProbes::reportPresentRole);
    }

    private static List<String> state(String name) {
        return asList("org/apache/kafka/server/partition/" + name, "kafka/cluster/" + name);
    }

    private static void reportPresentRole(Object partition, Object[] arguments) {
        reportRole(partition, null);
    }

    private static void reportRole(Object partition, Object next) {
        Object state = next == null ? get(partition, "partitionState") : next;
        Object log = valueOf(get(partition, "log"));
        Object leader = valueOf(get(partition, "leaderReplicaIdOpt"));
        if (log == null || leader == null || REPORTED.put(folderOf(log), state) == state) {
            return;
        }

        String kind = state.getClass().getSimpleName();
        if (kind.startsWith("Pending")) {
            World.report("proposes", folderOf(log), get(state, kind.contains("Expand") ? "newInSyncReplicaId" : "outOfSyncReplicaIds"));
        } else {
            World.report("role", folderOf(log), valueOf(get(log, "topicId")), leader, get(partition, "leaderEpoch"),
                    get(partition, "partitionEpoch"), get(state, "isr"));
        }
    }

    private static String folderOf(Object log) {
        return ((File) get(log, "localLog.dir")).getName();
    }

    /** The content of an option of Java or Scala, or null. */
    private static Object valueOf(Object option) {
        if (option instanceof Optional) {
            return ((Optional<?>) option).orElse(null);
        }
        return option.getClass().getName().equals("scala.Some") ? get(option, "value") : null;
    }
}
