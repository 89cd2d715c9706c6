package kafkatrial.agent;

import static java.util.Arrays.asList;
import static kafkatrial.agent.Fields.get;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** All probes. Those of metadata, directories and coordinators are defined here. */
public final class Probes {
    static final List<Probe> ALL = asList(ReplicaProbes.isr(), ReplicaProbes.highWatermark(), ReplicaProbes.logEnd(),
            ReplicaProbes.logStart(), metadata(), directory(), groups(), transactions(), quorum(), controller(),
            LogProbes.cleaner(), LogProbes.replicaState(), CoordinatorProbes.commits(),
            CoordinatorProbes.loadedGroups(), CoordinatorProbes.loadedTransactions());

    private static final String KAFKA = "org/apache/kafka/";

    /** The last topics that were reported. They are immutable. */
    private static Object reportedTopics;

    /** The last state of a quorum leader that has committed its epoch. */
    private static Object committedLeader;

    private Probes() {
    }

    /** Prints the probes that find their targets on the class path. It runs outside the simulated world. */
    public static void main(String[] arguments) {
        ClassLoader loader = ClassLoader.getSystemClassLoader();
        ALL.stream().filter(probe -> probe.findsTargets(loader)).forEach(probe -> System.out.println(probe.name));
    }

    private static Probe metadata() {
        List<String> loader = asList(KAFKA + "image/loader/MetadataLoader");
        return new Probe("metadata")
                .reads(loader, "image.provenance.lastContainedOffset", "image.topics.topicsById")
                .reads(asList(KAFKA + "image/TopicImage"), "partitions")
                .reads(asList(KAFKA + "metadata/PartitionRegistration"), "leader", "leaderEpoch", "partitionEpoch", "isr", "replicas")
                .onReturn(loader, "maybePublishMetadata", (self, arguments) -> {
                    reportTopics((Map<?, ?>) get(self, "image.topics.topicsById"));
                    World.report("applied", get(self, "image.provenance.lastContainedOffset"));
                });
    }

    private static void reportTopics(Map<?, ?> topics) {
        if (topics == reportedTopics) {
            return;
        }
        reportedTopics = topics;

        List<Object> parts = new ArrayList<>();
        topics.forEach((id, topic) -> ((Map<?, ?>) get(topic, "partitions")).forEach((index, one) -> {
            parts.addAll(asList(id, index, get(one, "leader"), get(one, "leaderEpoch"), get(one, "partitionEpoch")));
            parts.addAll(asList(Arrays.toString((int[]) get(one, "isr")), Arrays.toString((int[]) get(one, "replicas"))));
        }));
        World.report("partitions", parts.toArray());
    }

    private static Probe directory() {
        return new Probe("directory")
                .onEntry(asList(KAFKA + "storage/internals/log/LogDirFailureChannel"), "maybeAddOfflineLogDir",
                        (self, arguments) -> World.report("directory-failed", arguments[0]))
                .onEntry(asList("kafka/server/ReplicaManager"), "markPartitionOffline",
                        (self, arguments) -> World.report("offline", arguments[0]));
    }

    /** Kafka 3 has another coordinator of groups. */
    private static Probe groups() {
        List<String> context = asList(KAFKA + "coordinator/common/runtime/CoordinatorRuntime$CoordinatorContext");
        return new Probe("group-coordinator")
                .reads(context, "tp")
                .onWrite(context, "state", (self, state) -> reportCoordinator(self, state, get(self, "epoch")))
                .onWrite(context, "epoch", (self, epoch) -> reportCoordinator(self, get(self, "state"), epoch));
    }

    private static void reportCoordinator(Object context, Object state, Object epoch) {
        if (state.toString().equals("ACTIVE")) {
            World.report("loaded", get(context, "tp"), epoch);
        } else {
            World.report("unloaded", get(context, "tp"));
        }
    }

    private static Probe transactions() {
        List<String> manager = asList("kafka/coordinator/transaction/TransactionStateManager");
        String topic = "__transaction_state-";
        List<String> state = asList(KAFKA + "coordinator/transaction/TransactionMetadata",
                "kafka/coordinator/transaction/TransactionMetadata");
        return new Probe("transaction-coordinator")
                .reads(state, "transactionalId")
                .onEntry(state, "completeTransitionTo", (self, arguments) -> World.report("transition", get(self, "transactionalId")))
                .onEntry(manager, "addLoadedTransactionsToCache",
                        (self, arguments) -> World.report("loaded", topic + arguments[0], arguments[1]))
                .onEntry(manager, "removeTransactionsForTxnTopicPartition",
                        (self, arguments) -> World.report("unloaded", topic + arguments[0]));
    }

    /** The checks expect pre-votes (KIP-996), which Kafka 3 lacks. */
    private static Probe quorum() {
        Probe probe = new Probe("quorum").reads(asList(KAFKA + "raft/FollowerState"), "leaderId");
        for (String role : asList("Unattached", "Prospective", "Candidate", "Leader", "Follower", "Resigned")) {
            probe.reads(asList(KAFKA + "raft/" + role + "State"), "epoch");
        }
        probe.onWrite(asList(KAFKA + "raft/LeaderState"), "highWatermark", Probes::reportCommittedEpoch);
        probe.onEntry(asList(KAFKA + "controller/QuorumController"), "claim",
                (self, arguments) -> World.report("activates", arguments[0]));
        return probe.onWrite(asList(KAFKA + "raft/QuorumState"), "state", (self, state) -> {
            String role = state.getClass().getSimpleName();
            World.report("quorum", role, get(state, "epoch"), role.equals("FollowerState") ? get(state, "leaderId") : -1);
        });
    }

    /** A leader of the quorum has no high watermark until a majority has the first record of its epoch. */
    private static void reportCommittedEpoch(Object leader, Object highWatermark) {
        if (leader != committedLeader && ((Optional<?>) highWatermark).isPresent()) {
            committedLeader = leader;
            World.report("commits-epoch", get(leader, "epoch"));
        }
    }

    private static Probe controller() {
        List<String> event = asList(KAFKA + "controller/QuorumController$ControllerWriteEvent");
        return new Probe("controller").reads(event, "resultAndOffset.offset").onEntry(event, "complete", (self, arguments) -> {
            if (arguments[0] == null) {
                World.report("answered", get(self, "resultAndOffset.offset"));
            }
        });
    }
}
