//! The offsets that a coordinator's log describes, and the fetches that it answers from them.

use crate::evidence::calls::Call;
use crate::evidence::cite;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::findings::{Findings, Source};
use crate::registry::{OFFSET_ANSWERS, UNSTABLE_OFFSETS};

use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{CoordinatorFact, StoredOffset};
use broker_types::{GroupId, Offset, ProducerId, TopicId, TopicPartition};

pub(crate) type Key = (GroupId, TopicPartition);
/// New committed offsets. `None` stands for one that was deleted or lost.
pub(crate) type Moved = LeanMap<Key, Option<Offset>>;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Value {
    offset: Offset,
    topic: Option<TopicId>,
}

/// The replay of the offsets in a log. Of two committed offsets the later record counts, whatever the order of their markers.
#[derive(Clone, Debug, Default)]
pub(super) struct Offsets {
    committed: LeanMap<Key, Value>,
    /// The offsets in open transactions that no later record has replaced, in the order of the log. No list is empty.
    pending: LeanMap<Key, Vec<(ProducerId, Value)>>,
}

impl Offsets {
    /// Returns the keys whose committed offset may have changed.
    pub(super) fn apply(&mut self, fact: &CoordinatorFact) -> Vec<Key> {
        match *fact {
            CoordinatorFact::Offset(StoredOffset { ref group, ref partition, topic, offset, producer }) => {
                let (key, value) = ((group.clone(), partition.clone()), Value { offset, topic });
                let Some(producer) = producer else { return vec![self.set(key, Some(value))] };
                let pending = self.pending.entry(key).or_default();
                pending.retain(|(other, _)| *other != producer);
                pending.push((producer, value));
                Vec::new()
            }
            CoordinatorFact::OffsetDeleted { ref group, ref partition } => {
                vec![self.set((group.clone(), partition.clone()), None)]
            }
            CoordinatorFact::Marker { producer, commit } => self.end_transaction(producer, commit),
            _ => Vec::new(),
        }
    }

    fn set(&mut self, key: Key, value: Option<Value>) -> Key {
        self.pending.remove(&key);
        match value {
            Some(value) => self.committed.insert(key.clone(), value),
            None => self.committed.remove(&key),
        };
        key
    }

    fn end_transaction(&mut self, producer: ProducerId, commit: bool) -> Vec<Key> {
        let mut changed = Vec::new();
        self.pending.retain(|key, pending| {
            let Some(index) = pending.iter().position(|(other, _)| *other == producer) else { return true };
            let (_, value) = pending.remove(index);
            if commit {
                pending.drain(..index);
                self.committed.insert(key.clone(), value);
                changed.push(key.clone());
            }
            !pending.is_empty()
        });
        changed
    }

    /// The first difference between these loaded offsets and the replay of their log.
    pub(super) fn difference(&self, replay: &Offsets) -> Option<[String; 2]> {
        let of = |all: &Offsets, key: &Key| (all.committed.get(key).copied(), all.pending.get(key).cloned());
        let mut keys = [self, replay].into_iter().flat_map(|all| all.committed.keys().chain(all.pending.keys()));
        let key = keys.find(|key| of(self, key) != of(replay, key))?;
        Some([self, replay].map(|all| {
            let (committed, pending) = of(all, key);
            let pending = pending.into_iter().flatten();
            let pending = pending.map(|(producer, value)| format!(", and {} from producer {producer}", value.offset));
            let committed = describe(committed.map(|value| value.offset));
            pending.fold(
                format!("{committed} of group {} for {}", cite::group(&key.0), cite::partition(key.1.to_string())),
                |all, next| all + &next,
            )
        }))
    }
}

fn describe(offset: Option<Offset>) -> String {
    offset.map_or("no offset".to_owned(), |offset| format!("offset {offset}"))
}

/// When an offset was committed or deleted. A loaded one has no time.
type Change = (Option<SimTime>, Option<Value>);

/// The committed offsets of one coordinator, over time.
#[derive(Clone, Debug)]
pub(super) struct History {
    pub(super) unloaded_at: Option<SimTime>,
    latest: Offsets,
    changes: LeanMap<Key, Vec<Change>>,
}

impl History {
    pub(super) fn new(loaded: Offsets) -> Self {
        let mut changes = LeanMap::new();
        for (key, value) in &loaded.committed {
            changes.insert(key.clone(), vec![(None, Some(*value))]);
        }
        History { unloaded_at: None, latest: loaded, changes }
    }

    /// Each key that has ever had an offset, with its present one.
    pub(super) fn present(&self) -> impl Iterator<Item = (Key, Option<Offset>)> {
        self.changes.keys().map(|key| (key.clone(), self.latest.committed.get(key).map(|value| value.offset)))
    }

    /// The coordinator deletes an offset without a request. That also drops the offset of an open transaction, whose
    /// commit would then succeed without it.
    pub(super) fn check_expiry(&self, source: Source<'_>, out: &mut Findings, deleted: &LeanSet<TopicId>, key: &Key) {
        let (group, partition) = key;
        let has_name = |topic| source.ctx.topics.get(topic).is_some_and(|name| name == partition.topic.as_str());
        if deleted.iter().any(has_name) {
            return;
        }
        out.opportunity(UNSTABLE_OFFSETS, 1);
        let Some((producer, value)) = self.latest.pending.get(key).and_then(|pending| pending.last()) else { return };
        out.violation(UNSTABLE_OFFSETS, source, || {
            let subject = format!("group {} for {}", cite::group(group), cite::partition(partition.to_string()));
            vec![
                format!("{} let the offset of {subject} expire at {}", source.name(), source.time()),
                format!("producer {producer} had offset {} for it in a transaction that was still open", value.offset),
            ]
        });
    }

    /// The coordinator's high watermark has passed a fact. `moved` gets the offsets that it sets.
    pub(super) fn committed(&mut self, at: SimTime, fact: &CoordinatorFact, moved: &mut Moved) {
        for key in self.latest.apply(fact) {
            let value = self.latest.committed.get(&key).copied();
            moved.insert(key.clone(), value.map(|value| value.offset));
            let changes = self.changes.entry(key).or_default();
            if changes.last().and_then(|(_, last)| *last) != value {
                changes.push((Some(at), value));
            }
        }
    }

    /// The value before `time` and all later ones, each with whether the coordinator has loaded it.
    fn since(&self, key: &Key, time: SimTime) -> impl Iterator<Item = (Option<Value>, bool)> {
        let changes = self.changes.get(key).map_or(&[][..], Vec::as_slice);
        let before = changes.partition_point(|(at, _)| at.is_none_or(|at| at < time));
        let known = changes[before.saturating_sub(1)..].iter().map(|(at, value)| (*value, at.is_none()));
        (before == 0).then_some((None, false)).into_iter().chain(known)
    }
}

/// A fetch returns what the log of its coordinator had committed at some moment of the call. `coordinators` are those of the
/// broker that answered, oldest first.
pub(super) fn check_fetch(
    (ctx, deleted_topics): (&Context, &LeanSet<TopicId>),
    out: &mut Findings,
    call: Call,
    coordinators: &[History],
    key: &Key,
    found: Option<Offset>,
) {
    out.opportunity(OFFSET_ANSWERS, 1);
    let (group, partition) = key;
    let serving = coordinators.iter().rev().take_while(|history| history.unloaded_at.is_none_or(|at| at >= call.sent));
    let values = || serving.clone().flat_map(|history| history.since(key, call.sent));
    let valid = |offset: &Offset| *offset >= Offset::ZERO;
    // An offset is hidden while its topic's name has another id. A new coordinator can still have the id of a deleted predecessor.
    let has_name = |topic: &TopicId| ctx.topics.get(topic).is_some_and(|name| name == partition.topic.as_str());
    let may_be_hidden = |value: Value, is_loaded: bool| {
        value.topic.is_some_and(|topic| deleted_topics.contains(&topic))
            || is_loaded && deleted_topics.iter().any(has_name)
    };
    let is_right = values().any(|(value, is_loaded)| match (value, found.filter(valid)) {
        (Some(value), None) => !valid(&value.offset) || may_be_hidden(value, is_loaded),
        (value, found) => value.map(|value| value.offset) == found,
    });
    if is_right {
        return;
    }
    out.find(OFFSET_ANSWERS, ctx, None, Some(call.ended), || {
        let (broker, at) = (ctx.node_name(call.broker), seconds(call.ended));
        let known: Vec<_> = values().map(|(value, _)| describe(value.map(|value| value.offset))).collect();
        let wrong = match known.is_empty() {
            true => "it was not the group's coordinator during the request".to_owned(),
            false => format!("during the request, its log had committed {}", known.join(", then ")),
        };
        let partition = cite::partition(partition.to_string());
        vec![
            format!(
                "{broker} returned {} of group {group} for {partition} at {at}",
                describe(found),
                group = cite::group(&group)
            ),
            wrong,
        ]
    });
}
