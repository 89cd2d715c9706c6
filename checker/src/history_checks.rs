//! Checks of the history of client operations.

use crate::evidence::context::Context;
use crate::evidence::history::{History, OpKind};
use crate::evidence::summary::Scope;
use crate::guarantees::{exactly_once, groups, linearizability, lost_write, ordering};
use crate::index::Index;
use crate::measures::harms::{Harmed, Harms};
use crate::measures::repeats;
use crate::verdict::{CheckResult, KafkaCheckResult};

/// The checks that a history from requests and responses has no evidence for.
pub const NOT_ON_THE_WIRE: [&str; 7] = [
    // They need the calls of the application: what is fetched need not be delivered.
    "poll-skip",
    "nonmonotonic-poll",
    "group-delivery",
    "unresolved-op",
    // They need the meaning of records.
    "transform-once",
    "conservation",
    "transaction-cycle",
];

/// Runs every check that needs only a history. Each returns a result, even without opportunities.
#[must_use]
pub fn check_history(history: &History, ctx: &Context) -> Vec<CheckResult> {
    check_history_and_count(history, ctx).0
}

/// The same, and what happened to the records.
#[must_use]
pub fn check_history_and_count(history: &History, ctx: &Context) -> (Vec<CheckResult>, Vec<Harmed>) {
    let (index, mut harms) = (Index::new(history, ctx), Harms::default());
    let mut results = lost_write::check(&index, ctx, &mut harms);
    results.extend(ordering::offsets::check(&index, ctx, &mut harms));
    results.extend(ordering::polls::check(&index, ctx));
    results.extend(ordering::sends::check(&index, ctx));
    results.extend(ordering::records::check(&index, ctx));
    results.push(linearizability::stale_poll::check(&index, ctx));
    results.extend(log(&index, ctx));
    results.extend(exactly_once::visibility::check(&index, ctx));
    results.extend(exactly_once::fencing::check(&index, ctx));
    results.push(exactly_once::order::check(&index, ctx));
    results.push(exactly_once::transform::check(&index, ctx));
    results.push(exactly_once::compacted::check(&index, ctx));
    results.push(exactly_once::conservation::check(&index, ctx));
    results.push(groups::delivery::check(&index, ctx, &mut harms));
    results.push(groups::ownership::check(&index, ctx));
    results.extend(groups::commits::check(&index, ctx));
    results.extend(linearizability::cluster::check(&index, ctx));
    results.extend(linearizability::answers::check(&index, ctx));
    results.push(unresolved(&index, ctx));
    results.push(crate::guarantees::progress::check(&index, ctx));
    for result in results.iter_mut().filter(|result| ctx.is_from_wire && NOT_ON_THE_WIRE.contains(&result.id.as_str()))
    {
        *result = CheckResult::new(&result.id);
    }
    crate::registry::sort(&mut results);
    repeats::count(&index, ctx, &mut harms);
    let mut harmed = harms.finish();
    harmed.retain(|one| one.group.is_none() || !ctx.is_from_wire);
    (results, harmed)
}

/// Runs only the checks of partitions as linearizable logs.
#[must_use]
pub fn check_plain_log(history: &History, ctx: &Context) -> Vec<CheckResult> {
    log(&Index::new(history, ctx), ctx)
}

fn log(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut results = linearizability::append_order::check(index, ctx).to_vec();
    results.push(linearizability::log_start::check(index, ctx));
    results
}

/// Every operation returns.
fn unresolved(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let check = crate::registry::UNRESOLVED_OP;
    let mut result = CheckResult::of(check);
    for (at, op) in (0..).zip(index.ops) {
        // With an old state, a coordinator can wait for markers that partitions refuse forever.
        let reach = match &op.kind {
            OpKind::InitProducer(init) => index.reached(&[Scope::TransactionalId(&init.transactional_id)], at),
            _ => None,
        };
        let reason = result.case(ctx, reach, 1);
        if op.returned.is_some() {
            continue;
        }
        result.find(check, ctx, reason, Some(op.invoked.0), || vec![index.describe(ctx, at)]);
    }
    result
}
