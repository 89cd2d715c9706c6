//! Which member of a group consumes which partition, and how that changes in a rebalance.

use super::{Importance, Line, rules};
use crate::Timeline;
use broker_types::TopicIdPartition;
use broker_types::lean::{LeanMap, LeanSort};
use checker::{OpKind, SessionId};
use std::time::Duration;

struct Owner {
    session: SessionId,
    /// When it gave the partition up.
    until: Option<Duration>,
}

/// The last owner of each partition in each group, and the lines of all changes.
#[derive(Default)]
pub(crate) struct Owners<'a> {
    owners: LeanMap<(&'a str, TopicIdPartition), Owner>,
    /// By time and by the text around their partitions.
    lines: LeanMap<(Duration, String, String), Line>,
}

impl<'a> Owners<'a> {
    pub(crate) fn of(timeline: &'a Timeline) -> Self {
        let mut all = Owners::default();
        for op in &timeline.history.ops {
            let at = Duration::from_nanos(op.invoked.0);
            match &op.kind {
                OpKind::Assign(assign) => {
                    all.release(op.session, at, |partition| !assign.partitions.contains(&partition));
                    for partition in &assign.partitions {
                        all.assign(timeline, (&assign.group, *partition), op.session, at);
                    }
                }
                OpKind::Revoke(revoke) => {
                    all.release(op.session, at, |partition| revoke.partitions.contains(&partition));
                }
                _ => {}
            }
        }
        all
    }

    /// The group, partition and session of each partition that has an owner in the end.
    pub(crate) fn current(&self) -> impl Iterator<Item = (&'a str, TopicIdPartition, SessionId)> {
        let owned = self.owners.iter().filter(|(_, owner)| owner.until.is_none());
        owned.map(|((group, partition), owner)| (*group, *partition, owner.session))
    }

    /// A partition that no member takes over, as at the end of a run, has no line.
    pub(super) fn lines(self) -> impl Iterator<Item = Line> {
        self.lines.into_values().map(|mut line| {
            line.partitions.lean_sort();
            line
        })
    }

    fn release(&mut self, session: SessionId, at: Duration, is_lost: impl Fn(TopicIdPartition) -> bool) {
        for ((_, partition), owner) in &mut self.owners {
            if owner.session == session && is_lost(*partition) {
                owner.until.get_or_insert(at);
            }
        }
    }

    fn assign(&mut self, timeline: &Timeline, key: (&'a str, TopicIdPartition), session: SessionId, at: Duration) {
        let Some(former) = self.owners.insert(key, Owner { session, until: None }) else { return };
        let name = |session| timeline.context.session_name(session);
        let mut add = |at, importance, before: String, after: String, why: &str| {
            let line = self.lines.entry((at, before.clone(), after.clone()));
            let new = || Line {
                weight: 1000,
                at,
                last: at,
                importance,
                before,
                partitions: Vec::new(),
                after,
                why: why.to_owned(),
            };
            line.or_insert_with(new).partitions.push(key.1);
        };
        if let Some(until) = former.until {
            add(
                until,
                Importance::Routine,
                format!("{} gives up ", name(former.session)),
                String::new(),
                rules::GIVES_UP,
            );
        }
        if former.session != session {
            let (before, after) = (format!("{} takes over ", name(session)), format!(" from {}", name(former.session)));
            add(at, Importance::IsrShrink, before, after, rules::MOVES);
        } else if former.until.is_some() {
            add(at, Importance::Routine, format!("{} gets ", name(session)), " back".to_owned(), rules::TAKES_BACK);
        }
    }
}
