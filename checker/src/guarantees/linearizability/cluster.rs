//! Linearizable objects besides logs: committed offsets, topics and producer ids.

use super::topic;
use crate::evidence::context::Context;
use crate::evidence::history::{OpKind, Outcome, SimTime};
use crate::evidence::ledger::Reason;
use crate::evidence::summary::Scope;
use crate::index::Index;
use crate::index::groups::GroupView;
use crate::registry::{CheckInfo, LINEARIZABLE_OFFSET, LINEARIZABLE_TOPIC, PRODUCER_ID_ONCE};
use crate::verdict::{CheckOutcome, CheckResult, KafkaCheckResult};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Offset, ProducerId, TopicIdPartition};
use checker_histories::linearizability::objects::{self, Labels, Object};
use checker_histories::linearizability::register::{self, Register, Values};
use checker_histories::linearizability::search::{Model, Span};

/// The number of steps that the search for one check may take.
const STEPS: u64 = 20_000_000;

/// `linearizable-offset`, `linearizable-topic` and `producer-id-once`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let metadata_lost = index.reached_at_end([TopicIdPartition::METADATA]);
    let [mut of_offsets, mut of_topics] = [LINEARIZABLE_OFFSET, LINEARIZABLE_TOPIC].map(CheckResult::of);
    let (mut registers, mut allowed) = (Vec::new(), Vec::new());
    for (name, group) in &index.groups {
        for partition in group.partitions(index) {
            let label = format!("group {name}, {}", ctx.partition_name(partition));
            // If the register is linearizable without the operations that the ledger concerns, they are the cause.
            let mut doubtful = doubtful(index, ctx, group, partition);
            for at in group.fetches.iter().filter(|at| index.fetch(**at).offsets.iter().any(|(of, _)| *of == partition))
            {
                let Some(reach) = index.reached(&[Scope::Group(name)], *at) else { continue };
                of_offsets.case(ctx, Some(reach), 1);
                doubtful.insert(*at, reach);
            }
            registers.extend(offset(index, ctx, label.clone(), group, partition, &doubtful));
            let reasons = || doubtful.values().copied();
            if let Some(reason) = reasons().find(|reason| reason.loses_committed()).or(reasons().next()) {
                allowed
                    .extend(offset(index, ctx, label, group, partition, &LeanMap::new()).map(|whole| (whole, reason)));
            }
        }
    }
    let topics: Vec<Object<topic::Topic>> =
        index.topics.iter().map(|(name, at)| one_topic(index, ctx, name, at)).collect();
    search(&mut of_offsets, LINEARIZABLE_OFFSET, ctx, &registers, None);
    for (whole, reason) in allowed {
        search(&mut of_offsets, LINEARIZABLE_OFFSET, ctx, &[whole], Some(reason));
    }
    search(&mut of_topics, LINEARIZABLE_TOPIC, ctx, &topics, metadata_lost);
    vec![of_offsets, of_topics, producer_ids(index, ctx, metadata_lost)]
}

/// Adds what the search finds to `result`.
fn search<M: Model>(
    result: &mut CheckResult,
    check: &CheckInfo,
    ctx: &Context,
    objects: &[Object<M>],
    excuse: Option<Reason>,
) {
    let found = objects::check(check.id, check.guarantee, objects, STEPS);
    result.opportunity(if excuse.is_none() { found.opportunities } else { 0 });
    if found.outcome == CheckOutcome::Unknown {
        result.outcome = result.outcome.max(CheckOutcome::Unknown);
    }
    let mut kept = found.violations.into_iter();
    for _ in 0..found.violations_in_all {
        let proof = kept
            .next()
            .map(|violation| checker_histories::Proof { facts: violation.facts, ..violation.evidence.into() });
        result.find(check, ctx, excuse, None, || proof.unwrap_or_default());
    }
}

/// The commits that may or may not count, the fetches that returned them, and the fetches that may be old.
fn doubtful(index: &Index<'_>, ctx: &Context, group: &GroupView, partition: TopicIdPartition) -> LeanMap<u32, Reason> {
    let (mut operations, mut offsets) = (LeanMap::new(), LeanMap::new());
    for (at, reason) in group.commits.iter().filter_map(|at| Some((*at, index.part_ended_late(*at)?))) {
        operations.insert(at, reason);
        offsets.extend(index.commit(at).offsets.iter().map(|committed| (*committed, reason)));
    }
    let commits: Vec<_> = group.commits_of(index, partition).collect();
    for at in &group.fetches {
        let Some((_, offset)) = index.fetch(*at).offsets.iter().find(|(of, _)| *of == partition) else { continue };
        let of_commit = offset.and_then(|offset| offsets.get(&(partition, offset)).copied());
        operations.extend(
            of_commit.or_else(|| index.old_offset(ctx, partition, &commits, *at, *offset)).map(|reason| (*at, reason)),
        );
    }
    operations
}

/// Adds an operation to an object.
fn push<M>(object: &mut Object<M>, index: &Index<'_>, ctx: &Context, at: u32, span: Span) {
    let op = index.op(at);
    object.spans.push(span);
    object.clients.entry(i64::from(op.session.0)).or_insert_with(|| ctx.session_name(op.session));
    object.ids.push((i64::from(op.session.0), u32::try_from(op.id.0).unwrap_or(u32::MAX)));
}

/// The time in which an operation takes effect. With an unknown outcome, it may take effect at any later time.
fn span(index: &Index<'_>, at: u32) -> Span {
    let op = index.op(at);
    let returned = index.ended(at).filter(|_| op.outcome != Outcome::Unknown);
    Span { invoked: op.invoked.0, returned: returned.map_or(u64::MAX, |at| at.0) }
}

/// A committed offset is a register: commits write it, and fetches with `require_stable` read it. Returns `None`
/// without such fetches.
fn offset(
    index: &Index<'_>,
    ctx: &Context,
    name: String,
    group: &GroupView,
    partition: TopicIdPartition,
    without: &LeanMap<u32, Reason>,
) -> Option<Object<Register>> {
    let commits: Vec<_> = group.commits_of(index, partition).filter(|(at, ..)| !without.contains_key(at)).collect();
    let done: LeanSet<SimTime> = commits.iter().filter_map(|(.., effect)| effect.done).collect();
    let written: LeanSet<Offset> = commits.iter().map(|(_, offset, _)| *offset).collect();
    let mut values = Values::new();
    let register = Register { accesses: Vec::new(), values: Vec::new().into() };
    let mut object = Object::new(name, Labels::SESSION_AND_OPERATION, register);
    object.facts.groups.insert(group.name.to_string());
    object.facts.partitions.push(ctx.partition_name(partition));
    for (at, offset, effect) in commits {
        // A commit that took effect while this one waited for its transaction may be later in the log, and then replaces it.
        // `lost-offset` checks their order.
        let sent = index.op(at).invoked;
        let is_overtaken = done.range(sent..).find(|other| **other > sent).is_some_and(|other| *other <= effect.from);
        let from = if is_overtaken { sent } else { effect.from };
        let span = Span { invoked: from.0, returned: effect.done.map_or(u64::MAX, |at| at.0) };
        push(&mut object, index, ctx, at, span);
        object.model.accesses.push(register::Access::Write(values.number(offset.to_string())));
    }
    for at in &group.fetches {
        let fetch = index.fetch(*at);
        if index.op(*at).outcome != Outcome::Ok || without.contains_key(at) {
            continue;
        }
        let response = fetch.offsets.iter().find(|(of, _)| *of == partition).filter(|_| fetch.require_stable);
        // `lost-offset` judges an offset that the history has no commit for.
        let Some((_, offset)) = response.filter(|(_, offset)| offset.is_none_or(|offset| written.contains(&offset)))
        else {
            continue;
        };
        let span = span(index, *at);
        let last = done.range(..SimTime(span.invoked)).next_back();
        if offset.is_none()
            && ctx.ledger.is_none()
            && last.is_some_and(|last| ctx.may_forget_offset(*last, SimTime(span.returned)))
        {
            continue;
        }
        push(&mut object, index, ctx, *at, span);
        let value = offset.map_or("nil".to_owned(), |offset| offset.to_string());
        object.model.accesses.push(register::Access::Read(values.number(value)));
    }
    object.model.values = values.into_names();
    let is_read = object.model.accesses.iter().any(|access| matches!(access, register::Access::Read(_)));
    is_read.then_some(object)
}

fn one_topic(index: &Index<'_>, ctx: &Context, name: &str, requests: &[u32]) -> Object<topic::Topic> {
    let model = topic::Topic { accesses: Vec::new() };
    let mut object = Object::new(format!("topic {name}"), Labels::SESSION_AND_OPERATION, model);
    for at in requests {
        let OpKind::Topic(request) = &index.op(*at).kind else { continue };
        if let Some(access) = topic::access(index.op(*at), request) {
            push(&mut object, index, ctx, *at, span(index, *at));
            object.model.accesses.push(access);
        }
    }
    object
}

/// A producer id is used once, except that a transactional id keeps its own.
fn producer_ids(index: &Index<'_>, ctx: &Context, excuse: Option<Reason>) -> CheckResult {
    let mut result = CheckResult::of(PRODUCER_ID_ONCE);
    let mut used: LeanMap<ProducerId, (u32, Option<&str>)> = LeanMap::new();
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
