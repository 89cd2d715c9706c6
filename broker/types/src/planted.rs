//! Historic bugs of Kafka, planted on purpose to test the testbed.
//!
//! A planted bug is a wrong branch of two or three lines next to the correct one, behind `if planted(Bug::...)`. It is in
//! `broker/core`, or in `broker/client` if it is a bug of clients.
//!
//! Without the feature `planted-bugs`, that function is a constant `false` and the branch is not compiled. With it,
//! each run chooses one bug, for its own thread. The feature is enabled only on the command line, and the `broker`
//! binary does not compile with it.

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
    /// Metadata records count as committed before they are on disk (KAFKA-10533).
    K02,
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
    /// In a new leader epoch, a follower truncates its log to its own high watermark (KIP-101).
    R01,
    /// A broker stays an eligible leader after an unclean shutdown (KIP-966).
    R28,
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
    /// A transaction forgets its partitions when its coordinator crashes (Redpanda issue 6018).
    T28,
    /// A partition without a leader gets no marker (KAFKA-20734).
    T30,
    /// The leader acknowledges acks=all after its own append, before any follower has the record.
    Z01,
    /// Consumers can read up to the log end, beyond the high watermark.
    Z02,
    /// Former members of a group can still commit offsets.
    Z05,
    /// A follower appends every response, even if it does not continue its log.
    Z08,
    /// An offset commit is answered before it is replicated.
    Z12,
}

impl Bug {
    /// The bug with this id, in upper or lower case.
    #[must_use]
    pub fn named(id: &str) -> Option<Bug> {
        Bug::ALL.iter().copied().find(|bug| bug.id().eq_ignore_ascii_case(id))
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
}

/// Whether to take the wrong branch, as chosen for this thread with [`plant`].
#[cfg(feature = "planted-bugs")]
#[must_use]
pub fn planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

/// Plants `bug` instead of any other for everything that runs on this thread from now on.
#[cfg(feature = "planted-bugs")]
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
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
    fn a_bug_is_planted_only_on_its_own_thread() {
        assert!(!planted(Bug::R01));
        plant(Some(Bug::R01));
        assert!(planted(Bug::R01) && !planted(Bug::K02));
        std::thread::scope(|scope| {
            scope.spawn(|| assert!(!planted(Bug::R01)));
        });
    }
}
