//! Linearizable objects besides logs: committed offsets, topics and producer ids.

use super::topic;
use crate::context::Context;
use crate::history::{Acks, OpKind, Outcome, SimTime};
use crate::index::groups::lost_commits;
use crate::index::{Index, excuse};
use crate::registry::{CheckInfo, LINEARIZABLE_OFFSET, LINEARIZABLE_TOPIC, PRODUCER_ID_ONCE};
use crate::verdict::{CheckOutcome, CheckResult, KafkaCheckResult};
use broker_types::{Offset, ProducerId, TopicIdPartition};
use checker_histories::linearizability::objects::{self, Labels, Object};
use checker_histories::linearizability::register::{self, Register, Values};
use checker_histories::linearizability::search::{Model, Span};
use std::collections::{BTreeMap, BTreeSet};

/// The number of steps that the search for one check may take.
const STEPS: u64 = 20_000_000;

/// `linearizable-offset`, `linearizable-topic` and `producer-id-once`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let metadata_lost = excuse(ctx, TopicIdPartition::METADATA, Acks::All, SimTime(0));
    let mut registers = Vec::new();
    for (name, group) in &index.groups {
        for partition in group.partitions(index) {
            let name = format!("group {name}, {}", ctx.partition_name(partition));
            registers.extend(offset(index, ctx, name, group, partition));
        }
    }
    let topics: Vec<Object<topic::Topic>> = index.topics.iter().map(|(name, at)| one_topic(index, name, at)).collect();
    vec![
        judged(LINEARIZABLE_OFFSET, &registers, lost_commits(ctx).or_else(|| ctx.late_end())),
        judged(LINEARIZABLE_TOPIC, &topics, metadata_lost),
        producer_ids(index, ctx, metadata_lost),
    ]
}

/// The search's result; with an `excuse`, what it found is counted.
fn judged<M: Model>(check: &CheckInfo, objects: &[Object<M>], excuse: Option<&str>) -> CheckResult {
    let found = objects::check(check.id, check.guarantee, objects, STEPS);
    let Some(reason) = excuse.filter(|_| found.outcome == CheckOutcome::Violation) else { return found };
    let mut counted = CheckResult::of(check);
    counted.opportunity(found.opportunities);
    (0..found.violations_in_all).for_each(|_| counted.allow(reason));
    counted
}

/// Adds an operation to an object.
fn push<M>(object: &mut Object<M>, index: &Index<'_>, at: u32, span: Span) {
    let op = index.op(at);
    object.spans.push(span);
    object.ids.push((i64::from(op.session.0), u32::try_from(op.id.0).unwrap_or(u32::MAX)));
}

/// The time in which an operation takes effect. With an unknown outcome, it may take effect at any later time.
fn span(index: &Index<'_>, at: u32) -> Span {
    let op = index.op(at);
    let returned = op.returned.filter(|_| op.outcome != Outcome::Unknown);
    Span { invoked: op.invoked.0, returned: returned.map_or(u64::MAX, |at| at.0) }
}

/// A committed offset is a register: commits write it, and fetches with `require_stable` read it. Returns `None`
/// without such fetches.
fn offset(
    index: &Index<'_>,
    ctx: &Context,
    name: String,
    group: &crate::index::groups::GroupView,
    partition: TopicIdPartition,
) -> Option<Object<Register>> {
    let commits: Vec<_> = group.commits_of(index, partition).collect();
    let done: BTreeSet<SimTime> = commits.iter().filter_map(|(.., effect)| effect.done).collect();
    let written: BTreeSet<Offset> = commits.iter().map(|(_, offset, _)| *offset).collect();
    let mut values = Values::new();
    let register = Register { accesses: Vec::new(), values: Vec::new().into() };
    let mut object = Object::new(name, Labels::SESSION_AND_OPERATION, register);
    for (at, offset, effect) in commits {
        // A commit that took effect while this one waited for its transaction may be later in the log, and then replaces it.
        // `lost-offset` checks their order.
        let sent = index.op(at).invoked;
        let is_overtaken = done.range(sent..).find(|other| **other > sent).is_some_and(|other| *other <= effect.from);
        let from = if is_overtaken { sent } else { effect.from };
        let span = Span { invoked: from.0, returned: effect.done.map_or(u64::MAX, |at| at.0) };
        push(&mut object, index, at, span);
        object.model.accesses.push(register::Access::Write(values.number(offset.to_string())));
    }
    for at in &group.fetches {
        let fetch = index.fetch(*at);
        if index.op(*at).outcome != Outcome::Ok {
            continue;
        }
        let response = fetch.offsets.iter().find(|(of, _)| *of == partition).filter(|_| fetch.require_stable);
        // The history may lack the commit: the group has other members, or the history starts late.
        let Some((_, offset)) = response.filter(|(_, offset)| offset.is_none_or(|offset| written.contains(&offset)))
        else {
            continue;
        };
        let span = span(index, *at);
        let last = done.range(..SimTime(span.invoked)).next_back();
        if offset.is_none() && last.is_some_and(|last| ctx.may_forget_offset(*last, SimTime(span.returned))) {
            continue;
        }
        push(&mut object, index, *at, span);
        let value = offset.map_or("nil".to_owned(), |offset| offset.to_string());
        object.model.accesses.push(register::Access::Read(values.number(value)));
    }
    object.model.values = values.into_names();
    let is_read = object.model.accesses.iter().any(|access| matches!(access, register::Access::Read(_)));
    is_read.then_some(object)
}

fn one_topic(index: &Index<'_>, name: &str, requests: &[u32]) -> Object<topic::Topic> {
    let model = topic::Topic { accesses: Vec::new() };
    let mut object = Object::new(format!("topic {name}"), Labels::SESSION_AND_OPERATION, model);
    for at in requests {
        let OpKind::Topic(request) = &index.op(*at).kind else { continue };
        if let Some(access) = topic::access(index.op(*at), request) {
            push(&mut object, index, *at, span(index, *at));
            object.model.accesses.push(access);
        }
    }
    object
}

/// A producer id is used once, except that a transactional id keeps its own.
fn producer_ids(index: &Index<'_>, ctx: &Context, excuse: Option<&str>) -> CheckResult {
    let mut result = CheckResult::of(PRODUCER_ID_ONCE);
    let mut used: BTreeMap<ProducerId, (u32, Option<&str>)> = BTreeMap::new();
    for at in &index.producers {
        let op = index.op(*at);
        let (producer, of) = match &op.kind {
            OpKind::ProducerId(request) => (request.producer, None),
            OpKind::InitProducer(init) => (init.producer.map(|(id, _)| id), Some(init.transactional_id.as_str())),
            _ => continue,
        };
        let Some(producer) = producer.filter(|_| op.outcome == Outcome::Ok) else { continue };
        result.opportunity(1);
        let (first, before) = *used.entry(producer).or_insert((*at, of));
        if first != *at && (of.is_none() || of != before) {
            result.find(PRODUCER_ID_ONCE, ctx, excuse, Some(op.invoked.0), || {
                vec![index.describe(ctx, first), index.describe(ctx, *at)]
            });
        }
    }
    result
}
