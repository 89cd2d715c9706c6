//! Historic bugs of Kafka and simple mistakes, each with its story and the scenario that finds it. The wrong code is next to the
//! correct code, behind `planted(Bug::...)`.

mod held_out;
mod known;
mod recovery;
mod shares;
mod tiers;

use broker_planted::Bug;
pub use known::known;

const SWARM: &str = "swarm";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlantedBug {
    pub bug: Bug,
    /// The part of the cluster that has the bug.
    pub section: &'static str,
    pub title: &'static str,
    /// The ticket, and the versions that had the bug.
    pub origin: &'static str,
    /// What went wrong, and what is correct.
    pub story: &'static str,
    /// The scenario of the catalog that finds it, or `swarm` if none was written for it.
    pub scenario: &'static str,
    /// The check that shows its consequence for users. In the swarm, other checks may find it first.
    pub check: &'static str,
}

impl PlantedBug {
    /// The description of a bug.
    ///
    /// # Panics
    /// Never: a test ensures that every bug has a description.
    #[must_use]
    pub fn of(bug: Bug) -> &'static PlantedBug {
        PLANTED_BUGS.iter().find(|planted| planted.bug == bug).expect("every bug is described")
    }

    /// Whether the catalog has a scenario in which [`Self::check`] finds it.
    pub fn has_scenario(&self) -> bool {
        self.scenario != SWARM
    }
}

/// All planted bugs, ordered by id.
pub const PLANTED_BUGS: &[PlantedBug] = &[
    PlantedBug {
        bug: Bug::A06,
        section: "controller",
        title: "A reassignment ends before its new replicas are in sync",
        origin: "a common mistake; KIP-455",
        story: "The controller removed the old replicas as soon as any replica that stays was in the ISR. The partition \
then had fewer copies than before. Correct: all new replicas must be in the ISR first.",
        scenario: SWARM,
        check: "reassignment",
    },
    PlantedBug {
        bug: Bug::A07,
        section: "controller",
        title: "A replica is removed within a leader epoch",
        origin: "a common mistake; KIP-455",
        story: "A replica that is removed deletes its log. If it is added again in the same leader epoch, the leader can \
still count a fetch from before the deletion. Correct: the removal of a replica starts a new leader epoch.",
        scenario: SWARM,
        check: "reassignment",
    },
    PlantedBug {
        bug: Bug::A08,
        section: "replication",
        title: "A failed log directory takes the replicas of the others offline",
        origin: "a common mistake; KIP-858",
        story: "A broker has several disks so that it can lose one. Here it gives up all its replicas when one directory fails. \
Correct: only those in that directory go offline.",
        scenario: SWARM,
        check: "log-directories",
    },
    PlantedBug {
        bug: Bug::A09,
        section: "controller",
        title: "A leader shrinks its ISR before it has a higher min.insync.replicas",
        origin: "found by a stress scenario, in this broker and in Kafka 4.3.1; KIP-966",
        story: "The controller keeps the removed follower eligible by the new minimum, and the leader commits without it by the \
old one. That follower is later elected. Correct: a higher minimum raises the partition epochs, so the leader must have it first.",
        scenario: "raised-minimum",
        check: "eligible-leaders",
    },
    PlantedBug {
        bug: Bug::C09,
        section: "controller",
        title: "A leader keeps an outdated partition epoch",
        origin: "KAFKA-2729; up to 1.0, fixed in 1.1.0",
        story: "A leader changes its ISR on the condition that the partition still has the version that the leader \
knows. After a lost response, or a change by the controller, that version was outdated, and the leader never read the \
new one. Its ISR could not change again until the next election. Kafka kept the version in ZooKeeper; here it is the \
partition epoch. Correct: newer metadata replaces the pending change.",
        scenario: SWARM,
        check: "isr-full",
    },
    PlantedBug {
        bug: Bug::C11,
        section: "controller",
        title: "The log of a deleted topic is taken for a new one",
        origin: "KAFKA-14616; up to 3.6, fixed in 3.7.0",
        story: "A topic is deleted and created again while a broker is down. At its start, the broker found a \
directory with the right name and took it for the new topic. Correct: a directory belongs to a topic id, and one with \
another id is set aside first.",
        scenario: SWARM,
        check: "log-matching",
    },
    PlantedBug {
        bug: Bug::C12,
        section: "controller",
        title: "A broker that shuts down continues to lead",
        origin: "KAFKA-14296; up to 3.3.1, fixed in 3.3.2",
        story: "In a controlled shutdown, the controller moves a broker's leaderships to other brokers. The broker \
ignored all changes of partitions once its shutdown had begun. It accepted records that no follower fetched, and its \
clients waited until their connections closed. Correct: it becomes a follower and refuses their requests.",
        scenario: SWARM,
        check: "leader-per-epoch",
    },
    recovery::C13,
    recovery::C14,
    recovery::C15,
    recovery::C16,
    held_out::C17,
    tiers::D07,
    tiers::D08,
    tiers::D09,
    tiers::D11,
    tiers::D13,
    tiers::D16,
    tiers::D17,
    tiers::D18,
    PlantedBug {
        bug: Bug::G01,
        section: "consumer groups",
        title: "A new coordinator prefers older offsets",
        origin: "KAFKA-5600; 0.11.0.0, fixed in 0.11.0.1",
        story: "When the coordinator of a group moves, the new one reads all committed offsets from the log. It installed \
them after each part of the log that it had read, and kept an offset that it already knew. So the oldest offset of each \
partition remained, and consumers read many records again. Correct: later records replace earlier ones.",
        scenario: "acknowledged-commit",
        check: "lost-offset",
    },
    PlantedBug {
        bug: Bug::G03,
        section: "consumer groups",
        title: "Offsets of an active group expire",
        origin: "KIP-211, KAFKA-4682; up to 2.0, fixed in 2.1.0",
        story: "An offset expired when it had not been committed again for a while. If a topic gets no records, its \
consumers have nothing to commit, although they are running. After a day, their offset was gone, and at the next restart \
they started at the beginning or at the end of the topic. Correct: while a group has members that subscribe to the topic, \
its offsets do not expire.",
        scenario: "idle-topic",
        check: "expected-by",
    },
    PlantedBug {
        bug: Bug::G04,
        section: "consumer groups",
        title: "Offsets expire during a rebalance",
        origin: "KAFKA-13636; 2.4 to 3.1.0, fixed in 3.1.1",
        story: "Offsets of topics to which no member subscribes expire while the group is active. During a rebalance, the \
subscriptions are incomplete, and the coordinator took that for a group without subscriptions. An offset that was old \
enough at that moment expired. Correct: in an active group, offsets expire only while it is stable.",
        scenario: "idle-topic",
        check: "expected-by",
    },
    PlantedBug {
        bug: Bug::G07,
        section: "consumer groups",
        title: "A member that does not ask for its assignment stops its group",
        origin: "KAFKA-12890; 2.7 to 2.8.0, fixed in 2.8.1",
        story: "After all members have joined, each asks for its assignment with SyncGroup, and the leader's request \
contains the assignment for all. If the leader's request gets lost, but its heartbeats arrive, the coordinator waited \
forever, and no member of the group got partitions. Correct: members that have not asked within the rebalance timeout are \
removed.",
        scenario: "lost-sync-request",
        check: "expected-by",
    },
    PlantedBug {
        bug: Bug::G09,
        section: "consumer groups",
        title: "A static member returns during a rebalance and gets nothing",
        origin: "KAFKA-9801; 2.3 to 2.4, fixed in 2.5.0",
        story: "A static member that restarts gets a new member id and takes over the partitions of its former process. If \
all members had joined a new generation, but the assignment was still missing, the coordinator replaced the id and \
continued. The assignment then named the old id, and no member got its partitions. Correct: the members join once more.",
        scenario: "static-member-returns-early",
        check: "groups-stable",
    },
    recovery::G10,
    held_out::G12,
    held_out::G13,
    PlantedBug {
        bug: Bug::K01,
        section: "metadata quorum",
        title: "A restarted leader continues in its old epoch",
        origin: "KAFKA-10527; never released, fixed before 2.7.0",
        story: "A voter whose file named it as the leader led again after a restart. If it had lost records that were \
not on its disk, it wrote other records with the same offsets and the same epoch, and followers could not detect the \
difference. Correct: it starts as a leader that has resigned, and needs a new epoch to lead.",
        scenario: SWARM,
        check: "quorum-roles",
    },
    PlantedBug {
        bug: Bug::K02,
        section: "metadata quorum",
        title: "Records count as committed before they are on disk",
        origin: "KAFKA-10533; never released, fixed before 2.8.0",
        story: "A record of the metadata log is committed once a majority of the voters has it on disk. The first \
versions of the quorum counted a voter as soon as it had the record in memory: the leader counted its own log end, and a \
follower sent its next fetch, which acknowledges everything before it, without waiting for its disk. If the voters lose \
power at that moment, they return without the record. It had been committed, and brokers had acted on it. Now the high \
watermark goes back, and the next leader writes a different record at the same offset. Correct: the leader counts itself \
only up to the end of what is on its disk, and a voter fetches from the end of what is on its own disk.",
        scenario: "quorum-power-loss",
        check: "quorum-high-watermark",
    },
    PlantedBug {
        bug: Bug::K05,
        section: "metadata quorum",
        title: "A leader without a majority never resigns",
        origin: "KAFKA-15489; 2.8 to 3.6, fixed in 3.7.0",
        story: "A leader that was cut off from the other voters kept its role, although they had elected another one. \
Brokers that could still reach it followed it, and served outdated metadata. Correct: a leader resigns if no majority \
has fetched for one and a half fetch timeouts.",
        scenario: SWARM,
        check: "quorum-roles",
    },
    PlantedBug {
        bug: Bug::K06,
        section: "metadata quorum",
        title: "A voter starts an election without pre-votes",
        origin: "KIP-996, KAFKA-16164; up to 3.9, fixed in 4.0",
        story: "A follower that got no response from the leader raised the epoch at once. So one voter with a bad link \
deposed a healthy leader again and again. Correct: it first asks whether it would be elected, and voters with a live \
leader refuse.",
        scenario: SWARM,
        check: "quorum-roles",
    },
    PlantedBug {
        bug: Bug::K07,
        section: "metadata quorum",
        title: "The metadata log is deleted beyond its last snapshot",
        origin: "KAFKA-14238",
        story: "Retention deletes segments of the metadata log that no snapshot covers. After a restart, the node cannot \
rebuild the metadata. Correct: the log starts at or before the end of a snapshot.",
        scenario: SWARM,
        check: "quorum-snapshot",
    },
    PlantedBug {
        bug: Bug::K13,
        section: "metadata quorum",
        title: "The voters change twice at once",
        origin: "a common mistake; KIP-853",
        story: "Two changes that are both uncommitted can give two leaders majorities without a common voter. Correct: a \
leader waits until the last change is committed.",
        scenario: SWARM,
        check: "voter-changes",
    },
    PlantedBug {
        bug: Bug::K14,
        section: "metadata quorum",
        title: "A leader that removes itself counts its own log",
        origin: "a common mistake; KIP-853",
        story: "It commits records that only a minority of the new voters has. Correct: it leads until its removal is \
committed, and counts only the new voters.",
        scenario: SWARM,
        check: "quorum-high-watermark",
    },
    PlantedBug {
        bug: Bug::K15,
        section: "metadata quorum",
        title: "A removed leader goes on leading",
        origin: "a common mistake; KIP-853",
        story: "The cluster depends on a controller that its operator may stop at any time. Correct: a leader resigns \
once its removal is committed.",
        scenario: SWARM,
        check: "voter-changes",
    },
    recovery::K16,
    recovery::K17,
    held_out::K18,
    PlantedBug {
        bug: Bug::K21,
        section: "metadata quorum",
        title: "A voter with a new disk trusts a log end that was sent to its former disk",
        origin: "our own broker, fixed in 6e174a48",
        story: "A late request shows a log as it was before the former disk helped it to grow, so the voter helps to \
elect a log that lacks committed metadata. Correct: a log end counts only from a later epoch.",
        scenario: "guard-late-vote-request",
        check: "metadata-leader-completeness",
    },
    PlantedBug {
        bug: Bug::L03,
        section: "logs",
        title: "A flush does not sync the directory",
        origin: "KAFKA-3968; up to 2.8, fixed in 3.0.0",
        story: "A flush synced the file of a new segment, but not the directory with its name. After a power loss, the \
whole segment could be missing, although its records counted as durable. Correct: the first flush of a new file also \
syncs its directory.",
        scenario: SWARM,
        check: "recovered-log",
    },
    PlantedBug {
        bug: Bug::L04,
        section: "logs",
        title: "A checkpoint is renamed before it is synced",
        origin: "KAFKA-1539; up to 0.8.1, fixed in 0.8.2.0",
        story: "A checkpoint is written to a temporary file, which then replaces the old one. Without a sync in \
between, the new name can reach the disk before the content, and a power loss leaves an empty or damaged file. Here \
one function writes all small files, so the bug also affects the quorum state and meta.properties. Correct: write, \
sync, rename, and sync the directory.",
        scenario: "quorum-power-loss",
        check: "converges",
    },
    PlantedBug {
        bug: Bug::L10,
        section: "logs",
        title: "An open transaction outlives its truncated records",
        origin: "KAFKA-12153; up to 2.7.0, fixed in 2.7.1",
        story: "A follower truncates the first records of an open transaction. The log end moved back while the \
producers still had that transaction, so the first unstable offset was outside the log, and the replica failed. \
Correct: the state of the producers is truncated first.",
        scenario: SWARM,
        check: "no-panic",
    },
    PlantedBug {
        bug: Bug::L14,
        section: "logs",
        title: "A log without a topic id stops the broker",
        origin: "KAFKA-16814; up to 3.7.0, fixed in 3.7.1",
        story: "The file with a partition's topic id is synced in the background. If the power fails right after a \
topic is created, the directory can exist without it. The broker then failed at every start. Correct: it sets the \
directory aside and continues.",
        scenario: SWARM,
        check: "converges",
    },
    held_out::L16,
    held_out::L17,
    PlantedBug {
        bug: Bug::N01,
        section: "consumer groups",
        title: "A partition that its owner must revoke counts as free",
        origin: "KAFKA-16147; early access in 3.7, fixed in 3.8.0",
        story: "In the protocol of KIP-848, a member gets a partition only after the former owner has given it up. The \
coordinator forgot that a member still had a partition that it was asked to revoke, and gave it to the next one at once. \
Both read it at the same time. Correct: the partition belongs to the former owner until that member confirms the revocation \
or is removed.",
        scenario: "consumer-protocol",
        check: "no-panic",
    },
    PlantedBug {
        bug: Bug::N05,
        section: "consumer groups",
        title: "A member does not leave while a heartbeat is in flight",
        origin: "KAFKA-16639; early access in 3.7, fixed in 3.8.0",
        story: "A consumer that closes leaves its group, so that others take over at once. A member has only one heartbeat \
in flight at a time, and leaving is also a heartbeat. If one was in flight, the client sent nothing. No other \
member read its partitions until its session timed out. Correct: the last heartbeat is sent in any case.",
        scenario: "distant-members",
        check: "canaries",
    },
    PlantedBug {
        bug: Bug::N06,
        section: "consumer groups",
        title: "A fenced member joins again too early",
        origin: "KAFKA-16251; early access in 3.7, fixed in 3.8.0",
        story: "A member that was removed from its group has lost its partitions, and the application has to learn that \
before the member joins again. The client joined at once. It got partitions while the application still worked on the old \
ones. Correct: it joins after the application knows.",
        scenario: "consumer-protocol-zombie",
        check: "double-ownership",
    },
    PlantedBug {
        bug: Bug::N07,
        section: "consumer groups",
        title: "A member that the coordinator knows cannot join again",
        origin: "KAFKA-19233; 4.0 and 4.1, fixed in 2026",
        story: "A member that has lost touch with its group joins again with epoch 0. If its coordinator still had it as a \
member, because the response to its first request was lost, it compared the epochs and refused the request. The member \
tried again, with the same result, until its session timed out. Correct: every member may join with epoch 0.",
        scenario: "consumer-protocol-lost-response",
        check: "expected-by",
    },
    PlantedBug {
        bug: Bug::P03,
        section: "clients",
        title: "A lost record does not keep a transaction from being committed",
        origin: "librdkafka PR 3087; up to 1.5.0, fixed in 1.5.2",
        story: "A producer gives up a record after its delivery timeout. It reported this only to the application's \
callback, and the commit that followed succeeded without the record. Correct: after a failed record, \
a transaction can only be aborted.",
        scenario: "expired-record-in-transaction",
        check: "transform-once",
    },
    PlantedBug {
        bug: Bug::P05,
        section: "clients",
        title: "A producer goes on after a commit with unknown outcome",
        origin: "franz-go; up to 1.21.5, fixed in 1.21.6",
        story: "When a producer got no answer to its request to end a transaction, it began the next one. The old \
transaction could still be open, so the next commit included its records, which the application had \
sent again. Correct: first find out how the old transaction ended, or get a new epoch.",
        scenario: "unanswered-end",
        check: "fatal-error",
    },
    shares::Q01,
    shares::Q02,
    shares::Q04,
    shares::Q05,
    shares::Q06,
    shares::Q07,
    shares::Q10,
    shares::Q11,
    PlantedBug {
        bug: Bug::R01,
        section: "replication",
        title: "A follower truncates to its own high watermark",
        origin: "KIP-101, KAFKA-1211; up to 0.10.2, fixed in 0.11.0",
        story: "A replica that became a follower truncated its log to the high watermark that it had. A follower gets the \
high watermark with the response to its next fetch, so it is always one round trip behind: the leader may have \
acknowledged a record that the follower has, but does not yet count as committed. When the leader crashes and another one \
is elected, every other follower removes the record and fetches it again a moment later. If the new leader crashes in that \
moment, a follower without the record becomes leader, and the record is lost. Correct: the follower keeps the end of its \
log, asks the new leader where the last leader epoch of its own log ended, and truncates only there.",
        scenario: "second-leader-crash",
        check: "lost-write",
    },
    PlantedBug {
        bug: Bug::R03,
        section: "replication",
        title: "A leader does not report that it lacks an epoch",
        origin: "KIP-279, KAFKA-6361; 0.11 to 1.1, fixed in 2.0.0",
        story: "A follower asks where its last epoch ends in the leader's log. The answer was only an offset, even if \
the leader never had that epoch. After several quick elections, the follower kept records that no other replica had. \
Correct: the leader also names its largest epoch that is not above the requested one, and the follower truncates to \
the end of that epoch.",
        scenario: SWARM,
        check: "log-matching",
    },
    PlantedBug {
        bug: Bug::R06,
        section: "replication",
        title: "A replica joins the ISR below the start of the epoch",
        origin: "KAFKA-7128; up to 2.0.0, fixed in 2.0.1",
        story: "A follower joined the ISR once it had reached the leader's high watermark. But the high watermark of a \
new leader can be below what the former leader committed. If that follower is elected next, acknowledged records are \
lost. Correct: it must also have reached the start of the leader's epoch.",
        scenario: SWARM,
        check: "isr-complete",
    },
    PlantedBug {
        bug: Bug::R10,
        section: "replication",
        title: "A diverging fetch counts as replication",
        origin: "KAFKA-13141; 2.7.0 to 2.8.0, fixed in 2.8.1",
        story: "A former leader fetches from the end of records that only it has. The new leader answered that the \
logs differ, but recorded the offset as that follower's progress, and committed records that the follower did not \
have. Correct: a fetch counts only if the logs agree up to its offset.",
        scenario: SWARM,
        check: "high-watermark",
    },
    PlantedBug {
        bug: Bug::R15,
        section: "controller",
        title: "A fenced or stopping broker joins the ISR",
        origin: "KIP-841, KAFKA-13916; up to 3.2, fixed in 3.3.0",
        story: "The controller removes a broker from all ISRs when it is fenced or begins to shut down. The broker \
continued to fetch, so leaders added it again, and waited for it after it had stopped. Correct: leaders propose only \
active brokers, and the controller refuses all others.",
        scenario: SWARM,
        check: "isr-unfenced",
    },
    PlantedBug {
        bug: Bug::R16,
        section: "controller",
        title: "A late ISR change adds a broker that has restarted",
        origin: "KIP-903, KAFKA-14139; up to 3.4, fixed in 3.5.0",
        story: "A leader proposes to add a follower that has caught up. Before the request reaches the controller, the \
follower crashes, loses records and registers again. The controller added it, and could then elect it. Correct: the \
request names the broker epoch that caught up, and the controller refuses an old one.",
        scenario: SWARM,
        check: "isr-complete",
    },
    PlantedBug {
        bug: Bug::R18,
        section: "replication",
        title: "The high watermark waits for a stopped broker",
        origin: "KAFKA-15021; up to 3.5, fixed in 3.6.0",
        story: "The high watermark also waits for replicas that have recently caught up, so that they can join the \
ISR. That included brokers that were fenced or shutting down, and acks=all stalled for replica.lag.time.max.ms. \
Correct: it waits only for replicas that may join.",
        scenario: SWARM,
        check: "commit-progress",
    },
    PlantedBug {
        bug: Bug::R20,
        section: "logs",
        title: "A new segment is readable before it is committed",
        origin: "KAFKA-9196; never released, fixed before 2.4.0",
        story: "If a log started a new segment exactly at its high watermark, the position of the high watermark \
stayed in the old segment. Nothing limited reads of the new one, and consumers got records that were not replicated. \
Correct: the limit moves to the start of the new segment.",
        scenario: SWARM,
        check: "isolation-bound",
    },
    PlantedBug {
        bug: Bug::R22,
        section: "logs",
        title: "The high watermark stays below a new log start",
        origin: "KAFKA-9491; up to 2.4.0, fixed in 2.4.1",
        story: "A follower that is behind the start of the leader's log removes all its records and continues there. \
It kept its old high watermark, which was then outside its log, and failed if it was elected. Correct: the high \
watermark moves to the new start.",
        scenario: SWARM,
        check: "no-panic",
    },
    PlantedBug {
        bug: Bug::R23,
        section: "replication",
        title: "An epoch without records survives a truncation",
        origin: "KAFKA-10706; up to 2.6.0, fixed in 2.6.1",
        story: "A replica led an epoch without writing a record, so the next leader does not have that epoch. The \
truncation had no records to remove and returned early. The epoch stayed in the cache, and the follower got the same \
answer forever. Correct: every truncation also removes the epochs that begin at or after the new end.",
        scenario: SWARM,
        check: "isr-full",
    },
    PlantedBug {
        bug: Bug::R28,
        section: "replication",
        title: "The last replica standing leads without its records",
        origin: "KIP-966; all versions without eligible leader replicas",
        story: "The last member of an ISR stayed the partition's candidate, however its broker had ended. After a power \
loss, it returned without the records that were only in its page cache, and was elected. The other replicas still had these \
records, and removed them to match their leader. Correct: a broker that cannot prove a clean shutdown is not eligible, and \
the controller waits for a replica that is.",
        scenario: "last-replica-standing",
        check: "eligible-leaders",
    },
    PlantedBug {
        bug: Bug::R29,
        section: "replication",
        title: "The high watermark moves below min.insync.replicas",
        origin: "KAFKA-15583; the rule came with KIP-966 in 3.7.0",
        story: "Replicas that leave an ISR below min.insync.replicas stay eligible as leaders. If the high watermark \
continues to move, consumers read records that those replicas lack, and a clean election loses them. Correct: the high \
watermark stands still while the ISR is too small.",
        scenario: SWARM,
        check: "high-watermark",
    },
    PlantedBug {
        bug: Bug::R32,
        section: "replication",
        title: "A leader acknowledges records when it steps down",
        origin: "Redpanda PR 3003; fixed in 2021",
        story: "A leader that lost its role checked whether the records of waiting requests were still in its log, and \
acknowledged them. They were there only because it had not truncated its log for the new leader. Correct: only \
committed records are acknowledged.",
        scenario: SWARM,
        check: "lost-write",
    },
    PlantedBug {
        bug: Bug::R34,
        section: "replication",
        title: "A coordinator starts before its log is committed",
        origin: "Redpanda issue 5090; fixed in 2022",
        story: "A new leader has all committed records, but its high watermark can be below the last ones. It served \
requests as soon as it was elected, from a state without those records. Correct: it loads its state only after the \
high watermark has reached its own epoch.",
        scenario: SWARM,
        check: "lost-offset",
    },
    recovery::R35,
    held_out::R36,
    held_out::R37,
    PlantedBug {
        bug: Bug::S01,
        section: "clients",
        title: "A consumer does not notice a truncation",
        origin: "KIP-320, KAFKA-7747; up to 2.2, fixed in 2.3.0",
        story: "After an unclean election, the new leader's log is shorter. A consumer that had read further only compared \
numbers: when the log had grown past its offset again, it continued there, and never saw the new records before it. Correct: \
when the leader changes, the consumer asks where the epoch of its last record ends, and goes back to that offset.",
        scenario: "unclean-election",
        check: "poll-skip",
    },
    PlantedBug {
        bug: Bug::S07,
        section: "clients",
        title: "A consumer waits forever for its coordinator",
        origin: "KAFKA-10793; up to 2.7.0, fixed in 2.7.1",
        story: "A consumer asks any broker for the coordinator of its group. The client kept the request until a success \
cleared it. After one failure, it never asked again, and the consumer could neither join nor commit. Correct: a failure \
ends the request, and the client asks another broker.",
        scenario: "coordinator-crash",
        check: "canaries",
    },
    PlantedBug {
        bug: Bug::T01,
        section: "transactions",
        title: "A broker remembers only the last batch of a producer",
        origin: "KAFKA-5494; up to 0.11, fixed in 1.0.0",
        story: "A producer has up to five batches in flight. When their responses are lost, it sends all of them \
again, and the broker has to recognize each. A broker that remembers only the last one refuses the \
others as out of order. Correct: remember five batches of each producer.",
        scenario: "lost-responses-in-flight",
        check: "duplicate",
    },
    PlantedBug {
        bug: Bug::T03,
        section: "clients",
        title: "A partition keeps its old sequence numbers in a new epoch",
        origin: "KAFKA-12152; 2.5 to 2.7.0, fixed in 2.7.1",
        story: "Sequence numbers start at zero in each producer epoch. After a change of the epoch, the producer \
restarted only those of partitions with batches in flight. The next batch to any other partition was \
refused as out of order. Correct: restart them all.",
        scenario: "exactly-once",
        check: "canaries",
    },
    PlantedBug {
        bug: Bug::T09,
        section: "transactions",
        title: "A timeout does not fence the producer",
        origin: "KAFKA-6119; 0.11.0.0 to 0.11.0.1, fixed in 0.11.0.2",
        story: "The coordinator aborted a transaction that took too long, but its producer kept its epoch. When the \
producer came back, it could go on writing, as if its transaction were still open. Correct: the \
abort raises the producer epoch.",
        scenario: "late-half-of-transfer",
        check: "torn-transaction",
    },
    PlantedBug {
        bug: Bug::T10,
        section: "transactions",
        title: "A commit ends the transaction of another producer",
        origin: "KAFKA-9600; up to 2.5, fixed in 2.6.0",
        story: "The coordinator did not compare the producer epoch in a request to end a transaction exactly. So a \
late request, or one of a former producer, could end the present transaction in the middle. Correct: \
only the current epoch counts.",
        scenario: "late-commit-request",
        check: "aborted-read",
    },
    PlantedBug {
        bug: Bug::T13,
        section: "transactions",
        title: "A transaction is not completed if its last markers arrive together",
        origin: "KAFKA-9777; up to 2.5, fixed in 2.6.0",
        story: "When all partitions have their markers, the coordinator has to complete the transaction. If the last \
results arrived together, each left this to the other, and the producer waited forever. Correct: the \
last one completes it.",
        scenario: "money-transfers",
        check: "transaction-timeout",
    },
    PlantedBug {
        bug: Bug::T15,
        section: "transactions",
        title: "Late results of markers remove the record of newer ones",
        origin: "KAFKA-16352; up to 3.7, fixed in 3.8.0",
        story: "The coordinator remembers which markers it is waiting for. A result could remove the entry of \
another request, so that the coordinator waited for it forever or wrote the markers again. Correct: \
a result belongs to exactly one request.",
        scenario: "exactly-once",
        check: "transaction-timeout",
    },
    PlantedBug {
        bug: Bug::T16,
        section: "transactions",
        title: "A late record opens a transaction that never ends",
        origin: "KAFKA-14402 (KIP-890); up to 3.5, fixed in 3.6.0",
        story: "A record can be delayed until its transaction has been aborted. The partition's leader wrote it \
nevertheless, as the beginning of a new transaction. The coordinator did not know of it, so \
consumers with read_committed stopped there forever. Correct: the leader asks the coordinator, and \
refuses old epochs.",
        scenario: "late-half-of-transfer",
        check: "transactions-decided",
    },
    PlantedBug {
        bug: Bug::T18,
        section: "transactions",
        title: "All transactions of a producer share an epoch",
        origin: "KAFKA-17754, found by Jepsen; up to 3.9, fixed in 4.0 (KIP-890)",
        story: "A request to end a transaction can be delayed until the producer has begun the next one. Both had \
the same producer epoch, so the request ended the wrong transaction. Correct: each transaction has \
an epoch of its own.",
        scenario: "exactly-once",
        check: "aborted-read",
    },
    PlantedBug {
        bug: Bug::T19,
        section: "transactions",
        title: "A partition joins a transaction that is being completed",
        origin: "KAFKA-18575; never released, fixed before 4.0",
        story: "A producer begins its next transaction while the markers of the last one are still being written. \
The coordinator added the new partition to the old transaction, which then had no clear end. \
Correct: the producer has to ask again until the last transaction is complete.",
        scenario: "exactly-once",
        check: "transaction-state",
    },
    PlantedBug {
        bug: Bug::T21,
        section: "transactions",
        title: "Consumers read records of open transactions",
        origin: "KAFKA-9807; up to 2.4, fixed in 2.5.0",
        story: "With read_committed, a consumer reads up to the last stable offset: the first record of an open \
transaction. The leader computed it from two different high watermarks, so the result could be too \
high. Correct: read the high watermark once. Here, the last stable offset does not count at all.",
        scenario: "transactional-random-faults",
        check: "precommitted-read",
    },
    PlantedBug {
        bug: Bug::T25,
        section: "transactions",
        title: "A former member commits offsets in a transaction",
        origin: "KAFKA-15784; never released, fixed before 3.7.0",
        story: "A member can lose its partitions while it has a transaction open. Its offsets were still accepted, \
because the group was not checked when they were written. The new owner and the old one both copied \
the same records. Correct: check the member's generation when its offsets are written.",
        scenario: "paused-producer",
        check: "transform-once",
    },
    PlantedBug {
        bug: Bug::T26,
        section: "transactions",
        title: "A coordinator stays active after its replica has moved away",
        origin: "KAFKA-9235; up to 2.4.0, fixed in 2.4.1",
        story: "A reassignment removed the leader of a coordinators' partition, and its broker kept answering from the old \
state. Correct: a coordinator resigns when its replica is removed, as it does when it becomes a follower.",
        scenario: SWARM,
        check: "described-state",
    },
    PlantedBug {
        bug: Bug::T28,
        section: "transactions",
        title: "A transaction forgets its partitions when its coordinator crashes",
        origin: "Redpanda issue 6018; fixed in 2022",
        story: "The coordinator confirmed a new partition of a transaction before that was replicated. After a \
crash, its successor did not know the partition, and the commit left it out. Correct: confirm a \
partition when the record about it is committed.",
        scenario: "money-transfers",
        check: "transaction-data",
    },
    PlantedBug {
        bug: Bug::T30,
        section: "transactions",
        title: "A partition without a leader gets no marker",
        origin: "KAFKA-20734; open in 4.3.1",
        story: "When a transaction ends, each of its partitions gets a marker. If a partition had no leader at that \
moment, the coordinator took it for deleted and left it out. The transaction was committed in one \
partition and stayed open in the other. Correct: wait until the partition has a leader.",
        scenario: "no-leader-for-markers",
        check: "transaction-markers",
    },
    recovery::T31,
    recovery::T32,
    held_out::T33,
    held_out::T34,
    held_out::T35,
    PlantedBug {
        bug: Bug::X01,
        section: "log cleanup",
        title: "The log cleaner removes a record for a later one that is not committed",
        origin: "KAFKA-13194",
        story: "Without an open transaction, the cleaner takes every segment but the active one, also beyond the high \
watermark. The later record can still be truncated, and its key then has no value. Correct: cleaning ends at the \
last stable offset.",
        scenario: SWARM,
        check: "cleaned-range",
    },
    PlantedBug {
        bug: Bug::X03,
        section: "log cleanup",
        title: "A cleaning that ends inside a segment loses aborted transactions",
        origin: "KAFKA-13727",
        story: "When its map is full, the cleaner copies the rest of the segment, but collects aborted transactions only \
up to that point. The new index lacks the later ones, and consumers see their records. Correct: it collects them \
for the whole segment.",
        scenario: SWARM,
        check: "aborted-transactions",
    },
    PlantedBug {
        bug: Bug::X04,
        section: "log cleanup",
        title: "The log cleaner forgets open transactions between two groups of segments",
        origin: "KAFKA-8351",
        story: "A marker in the next group seems to end an empty transaction, and is removed while its records stay. \
Correct: the cleaner keeps what it knows about transactions for the whole pass.",
        scenario: SWARM,
        check: "cleaned-records",
    },
    PlantedBug {
        bug: Bug::X05,
        section: "log cleanup",
        title: "The age of a tombstone decides when it is removed",
        origin: "KIP-534, KAFKA-4545",
        story: "A tombstone that is older than delete.retention.ms goes in its first cleaning. A consumer that has just \
read the value never sees the deletion. Correct: the time counts from that first cleaning.",
        scenario: SWARM,
        check: "cleaned-records",
    },
    held_out::X10,
    PlantedBug {
        bug: Bug::Z01,
        section: "simple mistakes",
        title: "acks=all is answered when the leader has appended",
        origin: "no version of Kafka; a control: every testbed must find this one",
        story: "The leader answers a produce request with acks=all as soon as it has the record itself, as it does for \
acks=1. As long as the leader runs, no client sees a difference. If it crashes before the followers have fetched the \
record, one of them becomes leader without a record that was acknowledged. Correct: the response waits until the high \
watermark has passed the record.",
        scenario: "slow-replication",
        check: "lost-write",
    },
    PlantedBug {
        bug: Bug::Z02,
        section: "simple mistakes",
        title: "Consumers read past the high watermark",
        origin: "no version of Kafka; KAFKA-9835 and KAFKA-9196 let single records through",
        story: "A consumer gets everything that the leader has, committed or not, and acts on a record that only one disk \
holds. If the leader crashes, the next leader has a different record at that offset: the first one never existed for anyone \
else. Correct: only replicas read past the high watermark.",
        scenario: "slow-replication",
        check: "isolation-bound",
    },
    PlantedBug {
        bug: Bug::Z03,
        section: "simple mistakes",
        title: "A vote is sent before it is on disk",
        origin: "no version of Kafka",
        story: "A voter answers while its new epoch and its vote are still being written. If it crashes at that \
moment, it returns in the old epoch and can vote again, so that one epoch has two leaders. Correct: nothing that \
depends on an epoch or a vote is sent until both are durable.",
        scenario: "quorum-power-loss",
        check: "node-state",
    },
    PlantedBug {
        bug: Bug::Z05,
        section: "simple mistakes",
        title: "Former members can still commit offsets",
        origin: "no version of Kafka; a control: every testbed must find this one",
        story: "The coordinator accepts every commit, also from a member that was removed or belongs to an old generation. \
That member continues where it was paused and overwrites the offset of the member that has taken over its partitions. \
Records are processed again, or skipped. Correct: a commit is accepted only from a current member, with its current \
generation.",
        scenario: "late-commit",
        check: "commit-fencing",
    },
    PlantedBug {
        bug: Bug::Z07,
        section: "simple mistakes",
        title: "A new leader forgets the producers in its log",
        origin: "no version of Kafka",
        story: "A producer gets no response and sends its batch again, to a new leader that has already copied it. \
That leader starts without the sequence numbers of its log, and appends the batch a second time. Correct: every \
replica derives the state of producers from its log.",
        scenario: SWARM,
        check: "duplicate",
    },
    PlantedBug {
        bug: Bug::Z08,
        section: "simple mistakes",
        title: "A follower appends every fetch response that arrives",
        origin: "no version of Kafka; KAFKA-13207 and KAFKA-18723 are similar",
        story: "A follower accepts the response to any fetch that it ever sent and appends its batches, without checking \
that they continue its log. To go wrong, this needs a late response: the leader changes while a response is on its way over \
a slow link, the follower fetches the same records from the new leader, and then the old response arrives. The log now has \
the records twice, the offsets of all later records are shifted, and two replicas have different records at the same offset, \
below the high watermark. Correct: a response counts only if it belongs to the outstanding fetch, and a batch is appended \
only if it has the next offset and an epoch that is not older than the last one in the log.",
        scenario: "late-fetch-response",
        check: "no-panic",
    },
    PlantedBug {
        bug: Bug::Z12,
        section: "simple mistakes",
        title: "An offset commit is answered before it is replicated",
        origin: "no version of Kafka; a control: every testbed must find this one",
        story: "The coordinator answers as soon as it has written the offset to its own log. If it crashes before the \
followers have fetched the record, the next coordinator does not know the offset, and the group reads the records again. \
Correct: the response waits until the high watermark has passed the record.",
        scenario: "acknowledged-commit",
        check: "lost-offset",
    },
    PlantedBug {
        bug: Bug::Z13,
        section: "simple mistakes",
        title: "A snapshot of the metadata lacks the partition epochs",
        origin: "no version of Kafka; a control: every testbed must find this one",
        story: "A node that starts from the snapshot counts partition epochs from zero, and disagrees with the nodes \
that replayed the log. Correct: a snapshot has everything that a replay gives.",
        scenario: SWARM,
        check: "quorum-snapshot",
    },
    PlantedBug {
        bug: Bug::Z14,
        section: "simple mistakes",
        title: "A snapshot from the leader is loaded without removing the log before it",
        origin: "no version of Kafka; a control: every testbed must find this one",
        story: "The node appends the records after the snapshot to a log that ends earlier. Correct: the log starts \
again at the end of the snapshot.",
        scenario: SWARM,
        check: "no-panic",
    },
    PlantedBug {
        bug: Bug::Z15,
        section: "simple mistakes",
        title: "Retention deletes a segment when its first record is old enough",
        origin: "no version of Kafka; a control: every testbed must find this one",
        story: "The later records of the segment are deleted before their time. Correct: the newest record decides.",
        scenario: SWARM,
        check: "deleted-segments",
    },
    PlantedBug {
        bug: Bug::Z16,
        section: "simple mistakes",
        title: "The log cleaner removes the last batches of a producer",
        origin: "no version of Kafka; a control: every testbed must find this one",
        story: "A replica that reads the cleaned log does not know the producer's sequence numbers, and cannot recognize \
a retry. Correct: the headers of these batches stay.",
        scenario: SWARM,
        check: "cleaned-records",
    },
    PlantedBug {
        bug: Bug::Z17,
        section: "simple mistakes",
        title: "A cleaned segment replaces the old ones before it is synced",
        origin: "no version of Kafka; a control: every testbed must find this one",
        story: "After a power loss, the new segment has its name, but not its records, and the old ones are gone. \
Correct: it is synced before it is renamed.",
        scenario: SWARM,
        check: "log-readable",
    },
    PlantedBug {
        bug: Bug::Z18,
        section: "simple mistakes",
        title: "The removal of one ACL hides the others of its resource",
        origin: "CVE-2024-27309; 3.5.0 to 3.6.1, fixed in 3.6.2",
        story: "A DENY vanished with another ACL of the same topic, and an ALLOW for a prefix let its user in. Correct: \
ACLs are removed by their ids.",
        scenario: SWARM,
        check: "authorization",
    },
    PlantedBug {
        bug: Bug::Z19,
        section: "simple mistakes",
        title: "Any client may fetch as a follower",
        origin: "CVE-2018-1288; up to 1.0.0, fixed in 1.0.1",
        story: "A fetch with a replica id read beyond the high watermark, and could move it. Correct: such a fetch needs \
CLUSTER_ACTION.",
        scenario: SWARM,
        check: "authorization",
    },
    PlantedBug {
        bug: Bug::Z20,
        section: "simple mistakes",
        title: "A broker names the delay of a quota, but goes on reading",
        origin: "no version of Kafka; a control for quotas",
        story: "A client that ignores its throttle time is not slowed down. Correct: the connection is not read during \
the delay (KIP-219).",
        scenario: SWARM,
        check: "quotas",
    },
    PlantedBug {
        bug: Bug::Z21,
        section: "simple mistakes",
        title: "A snapshot of the metadata lacks the ACLs that deny",
        origin: "no version of Kafka; a control for restarts",
        story: "A broker that has loaded a snapshot serves a user that the others deny. Correct: a snapshot has all \
ACLs.",
        scenario: SWARM,
        check: "quorum-snapshot",
    },
];

#[cfg(test)]
mod tests;
