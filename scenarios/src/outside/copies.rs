//! Judges an application by keys: each key of one topic must get into another one.

use crate::recorder::wire::key_id;
use broker_types::lean::LeanCollect;
use broker_types::{Offset, TopicIdPartition};
use bytes::Bytes;
use checker::{Acks, CheckResult, Context, History, Isolation, Op, OpKind, Outcome, Send, ValueId};
use reports::text::{counted, moment};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most keys in the evidence.
const SHOWN: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
}

impl Guarantee {
    pub(crate) fn words(self) -> &'static str {
        match self {
            Guarantee::AtLeastOnce => "at least once",
            Guarantee::ExactlyOnce => "exactly once",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Copies {
    pub(crate) input: String,
    pub(crate) output: String,
    pub(crate) guarantee: Guarantee,
    /// The keys and values of the input.
    pub(crate) records: Vec<(Bytes, Bytes)>,
}

/// What happened to one key in the output.
#[derive(Default)]
struct Fate<'a> {
    /// Each with whether its transaction, if any, committed.
    sends: Vec<(&'a Op, &'a Send, bool)>,
    /// What the final reads with read_committed found.
    found: BTreeMap<(TopicIdPartition, Offset), ValueId>,
}

impl Fate<'_> {
    fn acknowledged(&self) -> Option<&Send> {
        let sends = self
            .sends
            .iter()
            .filter(|(op, send, counts)| *counts && op.outcome == Outcome::Ok && send.acks != Acks::None);
        sends.map(|(_, send, _)| *send).next()
    }

    /// Whether the cluster stored one send twice.
    fn was_stored_twice(&self) -> bool {
        self.found.values().lean_collect::<BTreeSet<_>>().len() < self.found.len()
    }

    fn describe(&self, key: &[u8], ctx: &Context) -> String {
        let sends = self.sends.iter().take(SHOWN).map(|(op, send, counts)| {
            let result = match (op.outcome, send.offset, &send.error) {
                (Outcome::Ok, Some(offset), _) if *counts => {
                    format!("acknowledged at {}@{offset}", ctx.partition_name(send.partition))
                }
                (Outcome::Ok, None, _) => "with acks=0".to_owned(),
                (Outcome::Ok, ..) => "in a transaction without an acknowledged commit".to_owned(),
                (_, _, Some(error)) => format!("answered with {error}"),
                _ => "no response".to_owned(),
            };
            let client = ctx.sessions.get(&op.session).map_or("a client", String::as_str);
            let how = if send.idempotent { "" } else { " without idempotence" };
            format!("{client} sent it at {}{how}: {result}", moment(Duration::from_nanos(op.invoked.0)))
        });
        let sends: Vec<String> = sends.collect();
        let key: String = String::from_utf8_lossy(key).chars().take(80).collect();
        format!("{key}: {}", if sends.is_empty() { "no client sent it".to_owned() } else { sends.join("; ") })
    }
}

impl Copies {
    /// The partition of the input's record with this index.
    pub(crate) fn partition_of(index: usize, partitions: usize) -> i32 {
        i32::try_from(index % partitions.max(1)).unwrap_or(0)
    }

    /// The fate of each key that was sent to the output.
    fn fates<'a>(&self, history: &'a History, ctx: &Context) -> BTreeMap<u64, Fate<'a>> {
        let is_output = |partition: TopicIdPartition| ctx.topics.get(&partition.topic) == Some(&self.output);
        let (mut fates, mut keys) = (BTreeMap::<u64, Fate<'a>>::new(), BTreeMap::new());
        // The key and the index of each send in a session's open transaction.
        let mut open = BTreeMap::new();
        for op in &history.ops {
            match &op.kind {
                OpKind::Begin => drop(open.insert(op.session, Vec::new())),
                OpKind::Send(send @ Send { key: Some(key), .. }) if is_output(send.partition) => {
                    let (sends, transaction) = (&mut fates.entry(*key).or_default().sends, open.get_mut(&op.session));
                    sends.push((op, send, transaction.is_none()));
                    transaction.into_iter().for_each(|parts| parts.push((*key, sends.len() - 1)));
                    keys.insert(send.value, *key);
                }
                OpKind::EndTransaction(end) => {
                    for (key, index) in open.remove(&op.session).unwrap_or_default() {
                        fates.entry(key).or_default().sends[index].2 = end.commit && op.outcome == Outcome::Ok;
                    }
                }
                OpKind::Poll(poll) if poll.is_final && poll.isolation == Isolation::ReadCommitted => {
                    for (offset, value) in poll.records.iter().filter_map(|read| Some((read.offset, read.value?))) {
                        let Some(key) = keys.get(&value) else { continue };
                        fates.entry(*key).or_default().found.insert((poll.partition, offset), value);
                    }
                }
                _ => {}
            }
        }
        fates
    }

    /// Returns `copies-complete`, `copies-once` if it is expected, and a sentence about the keys.
    ///
    /// `is_finished`: the application had its chance to copy everything. `cluster_failed`: a check of the cluster has.
    pub(super) fn check(
        &self,
        history: &History,
        ctx: &Context,
        is_finished: bool,
        cluster_failed: bool,
    ) -> (Vec<CheckResult>, String) {
        let (mut fates, Copies { input, output, .. }) = (self.fates(history, ctx), self);
        let all: Vec<_> =
            self.records.iter().map(|(key, _)| (key, fates.remove(&key_id(key)).unwrap_or_default())).collect();
        let missing: Vec<_> = all.iter().filter(|(_, fate)| fate.found.is_empty()).collect();
        let doubled: Vec<_> = all.iter().filter(|(_, fate)| fate.found.len() > 1).collect();
        let keys =
            |count: usize| format!("{} of {}", reports::text::number(count as u64), counted(all.len() as u64, "key"));
        let evidence = |first: String, cases: &[&(&Bytes, Fate<'_>)]| -> Vec<String> {
            [first].into_iter().chain(cases.iter().take(SHOWN).map(|(key, fate)| fate.describe(key, ctx))).collect()
        };
        // A record that was lost or rewritten can also make a correct application skip or repeat its input.
        let has_lost =
            ctx.ledger.iter().flatten().any(|entry| {
                matches!(entry.reason, checker::Reason::UncleanElection | checker::Reason::LossBeyondBudget)
            });
        let doubt = match (cluster_failed, has_lost) {
            (true, _) => Some("the cluster failed a check of its own, and that may be why"),
            (_, true) => Some("the cluster lost committed records to these faults, and that may be why"),
            _ => None,
        };
        let mut complete = CheckResult::new("copies-complete");
        complete.opportunity(if is_finished { all.len() as u64 } else { 0 });
        if is_finished && !missing.is_empty() {
            let lost: Vec<_> = missing.iter().copied().filter(|(_, fate)| fate.acknowledged().is_some()).collect();
            let count = keys(missing.len());
            let first = match (lost.first().and_then(|(_, fate)| fate.acknowledged()), doubt) {
                (Some(send), _) => {
                    let why = if send.acks == Acks::Leader { ", as Kafka allows with acks=1" } else { "" };
                    format!("the cluster lost acknowledged records{why}: {output} lacks {count} of {input}")
                }
                (None, Some(doubt)) => format!("{output} lacks {count} of {input}; {doubt}"),
                (None, None) => format!("the application lost records: {output} lacks {count} of {input}"),
            };
            let mut lines = evidence(first, if lost.is_empty() { &missing } else { &lost });
            if missing.len() == all.len() {
                lines.push(format!("a copy counts only if it has the key of its record in {input}"));
            }
            complete.violate("Each key of the input is in the output.", lines, None);
        }
        let mut checks = vec![complete];
        if self.guarantee == Guarantee::ExactlyOnce {
            let mut once = CheckResult::new("copies-once");
            once.opportunity((all.len() - missing.len()) as u64);
            let what = format!("{output} has {} of {input} more than once", keys(doubled.len()));
            let first = match (doubled.iter().any(|(_, fate)| fate.was_stored_twice()), doubt) {
                (true, _) => format!("the cluster doubled records: {what}"),
                (false, Some(doubt)) => format!("{what}; {doubt}"),
                (false, None) => format!("the application doubled records: {what}"),
            };
            if !doubled.is_empty() {
                once.violate("No key of the input is in the output twice.", evidence(first, &doubled), None);
            }
            checks.push(once);
        }
        let repeated =
            if doubled.is_empty() { "each once".to_owned() } else { format!("{} more than once", doubled.len()) };
        let repeated = if missing.len() < all.len() { format!(", {repeated}") } else { String::new() };
        (checks, format!("In the end, {output} has {} of {input}{repeated}.", keys(all.len() - missing.len())))
    }
}
