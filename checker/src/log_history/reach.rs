//! What a legal loss of committed records reaches. This is the only place that decides it.
//!
//! A promise spans several logs, and Kafka does not say what becomes of it when one of them loses records. So the judge does not
//! explain such effects. It follows the links from the partition with the loss: to the groups and transactional ids that are stored
//! in it, and to what those ids write. A promise that names any of these is not judged from the time of the loss on.

use crate::evidence::context::Context;
use crate::evidence::history::SimTime;
use crate::evidence::ledger::{LedgerEntry, Lost, NEVER, Reason};
use crate::evidence::summary::{Link, Scope};
use broker_types::TopicIdPartition;

/// Each scope that a loss reaches, with the time and the reason of the first such loss.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reach(Vec<(Scope, SimTime, Reason)>);

impl Reach {
    /// `ledger` is in order of time.
    pub(crate) fn new(ledger: &[LedgerEntry], links: &[Link]) -> Self {
        let mut reach = Reach::default();
        for entry in ledger.iter().filter(|entry| entry.reason.loses_committed()) {
            let mut scopes = vec![match &entry.lost {
                Lost::Records { partition, .. } | Lost::Marker { partition, .. } => Scope::Partition(*partition),
                Lost::GroupState { group } | Lost::GroupMarker { group } | Lost::ReplacedOffsets { group } => {
                    Scope::Group(group.clone())
                }
                Lost::TransactionState { id } => Scope::TransactionalId(id.clone()),
                _ => continue,
            }];
            let mut next = 0;
            while let Some(from) = scopes.get(next).cloned() {
                // A partition that is only written to has lost none of the groups that it stores.
                let passes = next == 0 || !matches!(from, Scope::Partition(_));
                for link in links.iter().filter(|link| passes && link.from == from) {
                    if link.since <= entry.until.max(entry.at) && !scopes.contains(&link.to) {
                        scopes.push(link.to.clone());
                    }
                }
                next += 1;
            }
            scopes.retain(|scope| reach.of(&[scope.as_ref()], entry.at).is_none());
            reach.0.extend(scopes.into_iter().map(|scope| (scope, entry.at, entry.reason)));
        }
        reach
    }

    /// The reach of the losses in a context.
    pub(crate) fn of_run(ctx: &Context) -> Self {
        Reach::new(
            ctx.ledger.as_deref().unwrap_or_default(),
            ctx.lineage.as_ref().map_or(&[], |lineage| &lineage.links),
        )
    }

    /// Why a promise about these scopes is not judged, if its result shows at that time.
    pub(crate) fn of(&self, scopes: &[Scope<&str>], shown: SimTime) -> Option<Reason> {
        self.0
            .iter()
            .find(|(scope, at, _)| (*at).min(NEVER) <= shown && scopes.contains(&scope.as_ref()))
            .map(|(.., reason)| *reason)
    }
}

impl Context {
    /// Why a group may not get through `partition`: a loss has reached one of the two.
    #[must_use]
    pub fn blocked_group(&self, name: &str, partition: TopicIdPartition) -> Option<Reason> {
        Reach::of_run(self).of(&[Scope::Group(name), Scope::Partition(partition)], NEVER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Scope::{Group, Partition, TransactionalId};
    use broker_types::{NodeId, Offset, TopicIdPartition, Uuid};

    fn partition(index: i32) -> TopicIdPartition {
        TopicIdPartition { topic: Uuid(7), partition: index }
    }

    /// Partition 0 loses records at 10, and its former leader goes on until 20.
    fn reach(reason: Reason) -> Reach {
        let link = |from, to, since| Link { from, to, since: SimTime(since) };
        let (id, group) = (|name: &str| TransactionalId(name.to_owned()), |name: &str| Group(name.to_owned()));
        let links = [
            link(Partition(partition(0)), id("old"), 20),
            link(Partition(partition(0)), id("new"), 21),
            link(id("old"), Partition(partition(1)), 0),
            link(id("old"), group("written"), 0),
            link(id("new"), Partition(partition(2)), 0),
            link(Partition(partition(1)), group("neighbor"), 0),
        ];
        let lost = Lost::Records { partition: partition(0), offsets: Offset(0)..Offset(1), leader: NodeId(1) };
        Reach::new(&[LedgerEntry { until: SimTime(20), ..LedgerEntry::instant(SimTime(10), reason, lost) }], &links)
    }

    #[test]
    fn a_loss_reaches_what_its_partition_stores_and_what_that_writes() {
        let is_reached = |scope| reach(Reason::UncleanElection).of(&[scope], NEVER).is_some();
        let inside = [Partition(partition(0)), TransactionalId("old"), Partition(partition(1)), Group("written")];
        assert_eq!(inside.map(is_reached), [true; 4]);
        assert_eq!([TransactionalId("new"), Partition(partition(2)), Group("neighbor")].map(is_reached), [false; 3]);
    }

    #[test]
    fn a_loss_reaches_nothing_before_its_time_or_if_it_was_not_committed() {
        let at = |reason, time| reach(reason).of(&[Partition(partition(0))], SimTime(time));
        assert_eq!([9, 10].map(|time| at(Reason::UncleanElection, time)), [None, Some(Reason::UncleanElection)]);
        assert_eq!(at(Reason::LeaderChange, 99), None);
    }
}
