//! Metadata and configurations in the responses of brokers. They may be old, so they are not linearizable. But each
//! broker replays the metadata log in order, so a later response is never older than an earlier one.

use crate::evidence::cite;
use crate::evidence::context::Context;
use crate::evidence::history::{ConfigAsk, OpKind, Outcome, SimTime};
use crate::evidence::ledger::Reason;
use crate::index::Index;
use crate::registry::{CONFIG_ANSWERS, METADATA_ANSWERS};
use crate::verdict::{CheckResult, KafkaCheckResult};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{LeaderEpoch, NodeId, TopicId, TopicIdPartition};

/// `metadata-answers` and `config-answers`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> [CheckResult; 2] {
    let metadata_lost = index.reached_at_end([TopicIdPartition::METADATA]);
    let mut configs = CheckResult::of(CONFIG_ANSWERS);
    for ((resource, key), requests) in &index.configs {
        check_config(index, ctx, metadata_lost, &format!("{key} of {resource}"), requests, &mut configs);
    }
    [check_metadata(index, ctx, metadata_lost), configs]
}

/// One response about one subject, with the range of versions that explain it.
struct Answer<K, V> {
    subject: K,
    /// The broker had at least this version.
    oldest: V,
    /// The broker had at most this version.
    newest: V,
    at: u32,
}

/// Pairs each response with an earlier one about the same subject: of those that had returned before it was requested,
/// the one with the highest `oldest`.
fn pairs<'a, K: Ord + Copy, V: Ord + Copy>(
    index: &Index<'_>,
    answers: &'a [Answer<K, V>],
) -> Vec<[&'a Answer<K, V>; 2]> {
    let mut by_request: Vec<&Answer<K, V>> = answers.iter().collect();
    by_request.sort_by_key(|answer| index.op(answer.at).invoked);
    let mut by_return: Vec<(SimTime, &Answer<K, V>)> =
        answers.iter().filter_map(|answer| Some((index.ended(answer.at)?, answer))).collect();
    by_return.sort_by_key(|(returned, answer)| (*returned, answer.at));
    let mut by_return = by_return.into_iter().peekable();
    let mut known: LeanMap<K, &Answer<K, V>> = LeanMap::new();
    let mut pairs = Vec::new();
    for answer in by_request {
        while let Some((_, before)) = by_return.next_if(|(returned, _)| *returned < index.op(answer.at).invoked) {
            let highest = known.entry(before.subject).or_insert(before);
            if before.oldest > highest.oldest {
                *highest = before;
            }
        }
        pairs.extend(known.get(&answer.subject).map(|before| [*before, answer]));
    }
    pairs
}

fn check_metadata(index: &Index<'_>, ctx: &Context, excuse: Option<Reason>) -> CheckResult {
    let mut result = CheckResult::of(METADATA_ANSWERS);
    let mut epochs: Vec<Answer<(NodeId, TopicIdPartition), LeaderEpoch>> = Vec::new();
    let mut counts: Vec<Answer<(NodeId, TopicId), usize>> = Vec::new();
    let mut leaders: LeanMap<(TopicIdPartition, LeaderEpoch), (NodeId, u32)> = LeanMap::new();
    for at in &index.metadata {
        let OpKind::Metadata(read) = &index.op(*at).kind else { continue };
        let mut topics: LeanMap<TopicId, LeanSet<i32>> = LeanMap::new();
        for listed in &*read.partitions {
            let subject = (read.broker, listed.partition);
            let epoch = listed.leader_epoch;
            epochs.push(Answer { subject, oldest: epoch, newest: epoch, at: *at });
            topics.entry(listed.partition.topic).or_default().insert(listed.partition.partition);
            let Some(leader) = listed.leader else { continue };
            let (first, before) = *leaders.entry((listed.partition, epoch)).or_insert((leader, *at));
            result.opportunity(u64::from(before != *at));
            if first != leader {
                result.find(METADATA_ANSWERS, ctx, excuse, Some(index.op(*at).invoked.0), || {
                    let name = ctx.partition_name(listed.partition);
                    let (first, leader) = (ctx.node_name(first), ctx.node_name(leader));
                    let what = format!("{name}: two leaders of leader epoch {epoch}: {first} and {leader}");
                    vec![what, index.describe(ctx, before), index.describe(ctx, *at)]
                });
            }
        }
        let counted = topics.iter().map(|(topic, partitions)| (topic, partitions.len()));
        counts.extend(counted.map(|(topic, count)| Answer {
            subject: (read.broker, *topic),
            oldest: count,
            newest: count,
            at: *at,
        }));
    }
    let mut compare = |before: u32, at: u32, wrong: &dyn Fn() -> Option<String>| {
        result.opportunity(1);
        let (Some(wrong), cited) = cite::during(wrong) else { return };
        result.find(METADATA_ANSWERS, ctx, excuse, Some(index.op(at).invoked.0), || {
            cite::resume(cited);
            vec![wrong, index.describe(ctx, before), index.describe(ctx, at)]
        });
    };
    for [before, answer] in pairs(index, &epochs) {
        let (broker, partition) = answer.subject;
        let wrong = || {
            (answer.newest < before.oldest).then(|| {
                let (name, broker) = (ctx.partition_name(partition), ctx.node_name(broker));
                format!("{name}: {broker} returned leader epoch {}, and later {}", before.oldest, answer.newest)
            })
        };
        compare(before.at, answer.at, &wrong);
    }
    for [before, answer] in pairs(index, &counts) {
        let (broker, topic) = answer.subject;
        let wrong = || {
            (answer.newest < before.oldest).then(|| {
                let name = ctx.topics.get(&topic).cloned().unwrap_or_else(|| topic.to_string());
                let broker = ctx.node_name(broker);
                format!("{name}: {broker} returned {} partitions, and later {}", before.oldest, answer.newest)
            })
        };
        compare(before.at, answer.at, &wrong);
    }
    result
}

/// Checks one configuration. Its versions are times: a value is in force from some time after its request was sent,
/// until some time before the request for the next value was answered, or later.
fn check_config(
    index: &Index<'_>,
    ctx: &Context,
    excuse: Option<Reason>,
    name: &str,
    requests: &[u32],
    result: &mut CheckResult,
) {
    let mut sets: Vec<(Option<&str>, SimTime, SimTime)> = Vec::new();
    let mut reads: Vec<(NodeId, &str, u32)> = Vec::new();
    for at in requests {
        let op = index.op(*at);
        let OpKind::Config(request) = &op.kind else { continue };
        match (&request.ask, &request.response) {
            (ConfigAsk::Set(_), _) if op.outcome == Outcome::Fail => {}
            (ConfigAsk::Set(value), _) => {
                let done = index.ended(*at).filter(|_| op.outcome == Outcome::Ok).unwrap_or(SimTime(u64::MAX));
                sets.push((value.as_deref(), op.invoked, done));
            }
            (ConfigAsk::Describe(broker), Some(value)) if op.outcome == Outcome::Ok => {
                reads.push((*broker, value, *at));
            }
            (ConfigAsk::Describe(_), _) => {}
        }
    }
    // A value that was returned before anyone had set it is the default. Brokers may have different defaults.
    let is_set_before = |value: &str, at: u32| {
        let returned = index.ended(at).unwrap_or(SimTime(u64::MAX));
        sets.iter().any(|(to, invoked, _)| *to == Some(value) && *invoked <= returned)
    };
    let mut defaults: LeanMap<NodeId, (&str, u32)> = LeanMap::new();
    for (broker, value, at) in reads.iter().filter(|(_, value, at)| !is_set_before(value, *at)) {
        let (default, first) = *defaults.entry(*broker).or_insert((value, *at));
        result.opportunity(u64::from(first != *at));
        if default != *value {
            result.find(CONFIG_ANSWERS, ctx, excuse, Some(index.op(*at).invoked.0), || {
                let broker = ctx.node_name(*broker);
                let what = format!("{name}: {broker} returned {default} and {value}, but neither had been set");
                vec![what, index.describe(ctx, first), index.describe(ctx, *at)]
            });
        }
    }
    let answers: Vec<_> = reads
        .iter()
        .map(|(broker, value, at)| {
            let may_be_default = defaults.get(broker).is_none_or(|(default, _)| default == value);
            let may_be = sets.iter().filter(|(to, ..)| *to == Some(value) || may_be_default && to.is_none());
            let from_start = may_be_default.then_some(SimTime(0));
            let oldest = may_be.clone().map(|(_, invoked, _)| *invoked).chain(from_start).min().unwrap_or_default();
            let newest = may_be.map(|(.., done)| *done).chain(from_start).max().unwrap_or(SimTime(u64::MAX));
            Answer { subject: *broker, oldest, newest, at: *at }
        })
        .collect();
    for [before, answer] in pairs(index, &answers) {
        result.opportunity(1);
        if answer.newest < before.oldest {
            result.find(CONFIG_ANSWERS, ctx, excuse, Some(index.op(answer.at).invoked.0), || {
                let broker = ctx.node_name(answer.subject);
                let what =
                    format!("{name}: {broker} returned a value that had been replaced before an earlier response");
                vec![what, index.describe(ctx, before.at), index.describe(ctx, answer.at)]
            });
        }
    }
}
