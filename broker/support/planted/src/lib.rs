//! Historic bugs of Kafka, planted on purpose to test the testbed.
//!
//! A planted bug is a wrong branch of two or three lines next to the correct one, behind `if planted(Bug::...)`. It is in
//! `broker/core`, in `broker/node` if it concerns files, or in `broker/client` if it is a bug of clients. Call `planted` last in
//! a condition, where the wrong branch would differ: a run that never calls it is the same with and without the bug.
//!
//! Without the feature `planted-bugs`, that function is a constant `false` and the branch is not compiled. With it,
//! each run chooses one bug, for its own thread. The feature is enabled only on the command line, and the `broker`
//! binary does not compile with it.

use std::sync::atomic::{AtomicBool, Ordering};

macro_rules! bugs {
    ($($(#[$summary:meta])* $id:ident,)*) => {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        pub enum Bug {
            $($(#[$summary])* $id,)*
        }

        impl Bug {
            /// All bugs, ordered by id.
            pub const ALL: &[Bug] = &[$(Bug::$id,)*];

            /// For example `R01`.
            #[must_use]
            pub fn id(self) -> &'static str {
                match self {
                    $(Bug::$id => stringify!($id),)*
                }
            }
        }
    };
}

bugs! {
    /// A reassignment ends before its new replicas are in sync (KIP-455).
    A06,
    /// A replica is removed within a leader epoch (KIP-455).
    A07,
    /// A failed log directory takes the replicas of the others offline (KIP-858).
    A08,
    /// A leader shrinks its ISR before it has a higher `min.insync.replicas` (KIP-966).
    A09,
    /// A leader keeps an outdated partition epoch (KAFKA-2729).
    C09,
    /// The log of a deleted topic is taken for a new one (KAFKA-14616).
    C11,
    /// A broker that shuts down continues to lead (KAFKA-14296).
    C12,
    /// A new controller never fences a broker that has sent it no heartbeat (KAFKA-18138).
    C13,
    /// An eligible replica that returns is not elected.
    C14,
    /// A controlled shutdown waits for fenced brokers.
    C15,
    /// Preferred leaders are restored only while no broker is fenced.
    C16,
    /// Brokers whose sessions end together are fenced from the same metadata (KAFKA-13173).
    C17,
    /// Retention by size counts a segment twice if it is in both tiers (KAFKA-20732).
    D07,
    /// A follower that is rebuilt from the store loses the producers (KAFKA-14467).
    D08,
    /// After a restart, a tiered log starts at its local start (KAFKA-15351).
    D09,
    /// A follower that is rebuilt from the store keeps a local start that is too low (KAFKA-15695).
    D11,
    /// A search by time uses copies that are not finished (KAFKA-15802).
    D13,
    /// A deletion in the store that has failed is not repeated (KAFKA-17428).
    D16,
    /// Local retention compares only offsets with the store, not leader epochs.
    D17,
    /// A truncation below the local start also moves the log start.
    D18,
    /// When a coordinator loads committed offsets, older ones hide newer ones (KAFKA-5600).
    G01,
    /// Committed offsets expire although the group has members (KIP-211).
    G03,
    /// Committed offsets expire during a rebalance (KAFKA-13636).
    G04,
    /// Nothing limits the time in which members must ask for their assignment (KAFKA-12890).
    G07,
    /// A static member that returns during a rebalance joins without a new round (KAFKA-9801).
    G09,
    /// A coordinator loads its partition only if all replicas are in sync.
    G10,
    /// A static member that returns during a rebalance keeps its member id (KAFKA-8500).
    G12,
    /// An offset expires while a transaction replaces it (Redpanda PR 31483).
    G13,
    /// A restarted leader continues in its old epoch (KAFKA-10527).
    K01,
    /// Metadata records count as committed before they are on disk (KAFKA-10533).
    K02,
    /// A leader without a majority never resigns (KAFKA-15489).
    K05,
    /// A voter starts an election without pre-votes (KIP-996).
    K06,
    /// The metadata log is deleted beyond its last snapshot (KAFKA-14238).
    K07,
    /// A leader changes the voters again before the last change is committed (KIP-853).
    K13,
    /// A leader that has removed itself still counts its own log (KIP-853).
    K14,
    /// A removed leader goes on leading (KIP-853).
    K15,
    /// A failed fetch restarts a voter's fetch timeout.
    K16,
    /// Voters wait for their fetch timeout after their leader has resigned.
    K17,
    /// A new leader commits before a majority has a record of its epoch (KAFKA-12619).
    K18,
    /// A voter with a new disk trusts a log end that was sent to its former disk.
    K21,
    /// A flush does not sync the directory (KAFKA-3968).
    L03,
    /// A checkpoint is renamed before it is synced (KAFKA-1539).
    L04,
    /// An open transaction outlives its truncated records (KAFKA-12153).
    L10,
    /// A log without a topic id stops the broker (KAFKA-16814).
    L14,
    /// Recovery omits leader epoch 0 (KAFKA-10432).
    L16,
    /// The index entry of the first truncated batch survives (KAFKA-588).
    L17,
    /// A partition that its owner must revoke counts as free (KAFKA-16147).
    N01,
    /// A member does not leave its group while a heartbeat is in flight (KAFKA-16639).
    N05,
    /// A fenced member joins again before the application has given up its partitions (KAFKA-16251).
    N06,
    /// A member that is known to the coordinator cannot join again (KAFKA-19233).
    N07,
    /// A lost record does not keep a transaction from being committed (librdkafka PR 3087).
    P03,
    /// A producer goes on after a commit with unknown outcome (franz-go).
    P05,
    /// After a load, the records between stored ranges are never delivered (KAFKA-18494).
    Q01,
    /// A start offset inside a batch makes a leader hand out the whole batch (KAFKA-19954).
    Q02,
    /// A lock that ends during a failing write never ends (KAFKA-19476).
    Q04,
    /// A released record is acquired before its release is stored (KAFKA-18084).
    Q05,
    /// An available record that compaction has removed stays available (KAFKA-17351).
    Q06,
    /// The end of a member's old connection removes its new share session (KAFKA-19950).
    Q07,
    /// A partition that is added to a known topic starts at its end (KAFKA-20742).
    Q10,
    /// The start offset that a leader chooses is stored only with the first acknowledgement.
    Q11,
    /// In a new leader epoch, a follower truncates its log to its own high watermark (KIP-101).
    R01,
    /// A leader does not report that it lacks an epoch (KIP-279).
    R03,
    /// A replica joins the ISR below the start of the epoch (KAFKA-7128).
    R06,
    /// A diverging fetch counts as replication (KAFKA-13141).
    R10,
    /// A fenced or stopping broker joins the ISR (KIP-841).
    R15,
    /// A late ISR change adds a broker that has restarted (KIP-903).
    R16,
    /// The high watermark waits for a stopped broker (KAFKA-15021).
    R18,
    /// A new segment is readable before it is committed (KAFKA-9196).
    R20,
    /// The high watermark stays below a new log start (KAFKA-9491).
    R22,
    /// An epoch without records survives a truncation (KAFKA-10706).
    R23,
    /// A broker stays an eligible leader after an unclean shutdown (KIP-966).
    R28,
    /// The high watermark moves below min.insync.replicas (KAFKA-15583).
    R29,
    /// A leader acknowledges records when it steps down (Redpanda PR 3003).
    R32,
    /// A coordinator starts before its log is committed (Redpanda issue 5090).
    R34,
    /// A leader never shrinks its ISR below min.insync.replicas.
    R35,
    /// A follower's position never moves back (Redpanda PR 315).
    R36,
    /// The high watermark does not wait for a replica that is joining the ISR (RocketMQ issue 5663).
    R37,
    /// A consumer does not notice that its last records were truncated (KIP-320).
    S01,
    /// A consumer waits forever for a failed search for its coordinator (KAFKA-10793).
    S07,
    /// A broker remembers only the last batch of a producer (KAFKA-5494).
    T01,
    /// A partition keeps its old sequence numbers in a new epoch (KAFKA-12152).
    T03,
    /// A timeout does not fence the producer (KAFKA-6119).
    T09,
    /// A commit ends the transaction of another producer (KAFKA-9600).
    T10,
    /// A transaction is not completed if its last markers arrive together (KAFKA-9777).
    T13,
    /// Late results of markers remove the record of newer ones (KAFKA-16352).
    T15,
    /// A late record opens a transaction that never ends (KAFKA-14402).
    T16,
    /// All transactions of a producer share an epoch (KAFKA-17754).
    T18,
    /// A partition joins a transaction that is being completed (KAFKA-18575).
    T19,
    /// Consumers read records of open transactions (KAFKA-9807).
    T21,
    /// A former member commits offsets in a transaction (KAFKA-15784).
    T25,
    /// A coordinator stays active after its replica has moved away (KAFKA-9235).
    T26,
    /// A transaction forgets its partitions when its coordinator crashes (Redpanda issue 6018).
    T28,
    /// A partition without a leader gets no marker (KAFKA-20734).
    T30,
    /// A coordinator looks for expired transactions only once.
    T31,
    /// Markers wait until all replicas of their partition are in sync.
    T32,
    /// A retry is acknowledged before the original batch is committed (Pulsar issue 5218).
    T33,
    /// A marker is not repeated after a storage error (KAFKA-9749).
    T34,
    /// A snapshot of the producers lacks their open transactions (Redpanda PR 30003).
    T35,
    /// The log cleaner removes a record for a later one that is not committed (KAFKA-13194).
    X01,
    /// A cleaning that ends inside a segment loses aborted transactions (KAFKA-13727).
    X03,
    /// The log cleaner forgets open transactions between two groups of segments (KAFKA-8351).
    X04,
    /// The age of a tombstone decides when it is removed, not its first cleaning (KIP-534).
    X05,
    /// An aborted record replaces a committed one (Redpanda PR 6664).
    X10,
    /// The leader acknowledges acks=all after its own append, before any follower has the record.
    Z01,
    /// Consumers can read up to the log end, beyond the high watermark.
    Z02,
    /// A vote is sent before it is on disk.
    Z03,
    /// Former members of a group can still commit offsets.
    Z05,
    /// A new leader forgets the producers in its log.
    Z07,
    /// A follower appends every response, even if it does not continue its log.
    Z08,
    /// An offset commit is answered before it is replicated.
    Z12,
    /// A snapshot of the metadata lacks the partition epochs.
    Z13,
    /// A snapshot from the leader is loaded without removing the log before it.
    Z14,
    /// Retention deletes a segment when its first record is old enough.
    Z15,
    /// The log cleaner removes the last batches of a producer.
    Z16,
    /// A cleaned segment replaces the old ones before it is synced.
    Z17,
    /// The removal of one ACL hides the others of its resource (CVE-2024-27309).
    Z18,
    /// Any client may fetch as a follower (CVE-2018-1288).
    Z19,
    /// A broker names the delay of a quota, but goes on reading.
    Z20,
    /// A snapshot of the metadata lacks the ACLs that deny.
    Z21,
}

impl Bug {
    /// The bug with this id, in upper or lower case.
    #[must_use]
    pub fn named(id: &str) -> Option<Bug> {
        Bug::ALL.iter().copied().find(|bug| bug.id().eq_ignore_ascii_case(id))
    }
}

/// The bugs for which [`planted`] was called, whatever it returned.
#[derive(Debug)]
pub struct Reached([AtomicBool; Bug::ALL.len()]);

impl Default for Reached {
    fn default() -> Self {
        Reached([const { AtomicBool::new(false) }; Bug::ALL.len()])
    }
}

impl Reached {
    #[must_use]
    pub fn contains(&self, bug: Bug) -> bool {
        self.0[bug as usize].load(Ordering::Relaxed)
    }
}

/// Whether this build contains the planted bugs.
pub const BUILT_IN: bool = cfg!(feature = "planted-bugs");

/// Whether to take the wrong branch. Always `false` in a release.
#[cfg(not(feature = "planted-bugs"))]
#[must_use]
#[inline(always)]
pub const fn planted(_: Bug) -> bool {
    false
}

#[cfg(feature = "planted-bugs")]
std::thread_local! {
    static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
    static REACHED: std::cell::RefCell<std::sync::Arc<Reached>> = std::cell::RefCell::default();
}

/// Whether to take the wrong branch, as chosen for this thread with [`plant`].
#[cfg(feature = "planted-bugs")]
#[must_use]
pub fn planted(bug: Bug) -> bool {
    REACHED.with_borrow(|reached| reached.0[bug as usize].store(true, Ordering::Relaxed));
    PLANTED.get() == Some(bug)
}

/// Plants `bug` instead of any other for everything that runs on this thread from now on.
#[cfg(feature = "planted-bugs")]
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
}

/// Records this thread's further calls of [`planted`] in `reached`.
#[cfg(feature = "planted-bugs")]
pub fn record_in(reached: std::sync::Arc<Reached>) {
    REACHED.set(reached);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bug_has_an_id_in_either_case() {
        for bug in Bug::ALL {
            assert_eq!(Bug::named(&bug.id().to_lowercase()), Some(*bug));
        }
        assert!(Bug::ALL.is_sorted_by_key(|bug| bug.id()), "the ids are in order");
        assert_eq!(Bug::named("R1"), None);
    }

    #[test]
    #[cfg(feature = "planted-bugs")]
    fn a_branch_is_reached_without_its_bug() {
        let reached = std::sync::Arc::<Reached>::default();
        record_in(reached.clone());
        assert!(!planted(Bug::Z12));
        assert!(reached.contains(Bug::Z12) && !reached.contains(Bug::K02));
    }

    #[test]
    #[cfg(feature = "planted-bugs")]
    fn a_bug_is_planted_only_on_its_own_thread() {
        assert!(!planted(Bug::R01));
        plant(Some(Bug::R01));
        assert!(planted(Bug::R01) && !planted(Bug::K02));
        std::thread::scope(|scope| {
            scope.spawn(|| assert!(!planted(Bug::R01)));
        });
    }
}
