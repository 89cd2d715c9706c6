//! Each transactional id has one producer: a new one fences those before it.

use crate::evidence::context::Context;
use crate::evidence::history::{OpKind, Outcome, SessionId, SimTime};
use crate::evidence::ledger::NEVER;
use crate::evidence::summary::Scope;
use crate::index::Index;
use crate::registry::{INITIALISED_EPOCHS, ZOMBIE_WRITE};
use crate::verdict::{CheckResult, KafkaCheckResult};
use broker_types::lean::LeanMap;

/// An InitProducerId that succeeded.
#[derive(Clone, Copy)]
struct Init {
    at: u32,
    invoked: SimTime,
    returned: SimTime,
}

/// `zombie-write` and `initialised-epochs`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut inits: LeanMap<&str, Vec<Init>> = LeanMap::new();
    for (at, op) in (0..).zip(index.ops) {
        if let (OpKind::InitProducer(init), Outcome::Ok, Some(returned)) = (&op.kind, op.outcome, index.ended(at)) {
            inits.entry(&init.transactional_id).or_default().push(Init { at, invoked: op.invoked, returned });
        }
    }
    inits.values_mut().for_each(|inits| inits.sort_by_key(|init| init.returned));
    vec![zombies(index, ctx, &inits), epochs(index, ctx, &inits)]
}

/// After a producer is initialized, no request of an earlier one takes effect.
fn zombies(index: &Index<'_>, ctx: &Context, inits: &LeanMap<&str, Vec<Init>>) -> CheckResult {
    let mut result = CheckResult::of(ZOMBIE_WRITE);
    // For each initialization: of those that had returned by then, the one that was invoked last.
    let latest: LeanMap<&str, Vec<Init>> = inits
        .iter()
        .map(|(id, inits)| {
            let mut best = inits[0];
            let later = |init: &Init| {
                if init.invoked > best.invoked {
                    best = *init;
                }
                best
            };
            (*id, inits.iter().map(later).collect())
        })
        .collect();
    let mut own: LeanMap<SessionId, (&str, Init)> = LeanMap::new();
    for (at, op) in (0..).zip(index.ops) {
        let is_read = match &op.kind {
            OpKind::InitProducer(init) => {
                if let (Outcome::Ok, Some(returned)) = (op.outcome, index.ended(at)) {
                    own.insert(op.session, (&init.transactional_id, Init { at, invoked: op.invoked, returned }));
                }
                continue;
            }
            OpKind::Send(send) => {
                let view = index.partitions.get(&send.partition);
                view.is_some_and(|view| view.sightings(send.value).any(|seen| seen.read_committed.is_some()))
            }
            OpKind::EndTransaction(end) if end.commit => false,
            OpKind::CommitOffsets(_) if index.transactions.of(at).is_some() => false,
            _ => continue,
        };
        let Some((id, mine)) = own.get(&op.session) else { continue };
        let returned_before = inits[id].partition_point(|init| init.returned < op.invoked);
        let Some(successor) = returned_before.checked_sub(1).map(|last| latest[id][last]) else { continue };
        if successor.invoked <= mine.returned || index.op(successor.at).session == op.session {
            continue;
        }
        let shown = op.returned.filter(|_| !is_read).unwrap_or(NEVER);
        let reach = result.case(ctx, index.reach.of(&[Scope::TransactionalId(id)], shown), 1);
        if op.outcome == Outcome::Ok || is_read {
            result.find(ZOMBIE_WRITE, ctx, reach, Some(op.invoked.0), || {
                let what = if is_read { "its record was read" } else { "it succeeded" };
                let lines = [at, mine.at, successor.at].map(|at| index.describe(ctx, at));
                lines
                    .into_iter()
                    .chain([format!("the first is from a producer that the last had fenced, but {what}")])
                    .collect::<Vec<_>>()
            });
        }
    }
    result
}

fn epochs(index: &Index<'_>, ctx: &Context, inits: &LeanMap<&str, Vec<Init>>) -> CheckResult {
    let mut result = CheckResult::of(INITIALISED_EPOCHS);
    let producer = |init: &Init| match &index.op(init.at).kind {
        OpKind::InitProducer(init) => init.producer,
        _ => None,
    };
    for (name, returned) in inits {
        let mut invoked = returned.clone();
        invoked.sort_by_key(|init| init.invoked);
        let mut before = returned.iter().peekable();
        // The highest epoch of each producer id so far, and the operation that returned it.
        let mut highest = LeanMap::new();
        for init in invoked {
            while let Some(earlier) = before.next_if(|earlier| earlier.returned < init.invoked) {
                if let Some((id, epoch)) = producer(earlier) {
                    let known = highest.entry(id).or_insert((epoch, earlier.at));
                    *known = (*known).max((epoch, earlier.at));
                }
            }
            let Some((id, epoch)) = producer(&init) else { continue };
            let reach = result.case(
                ctx,
                index.reached(&[Scope::TransactionalId(name)], init.at),
                u64::from(!highest.is_empty()),
            );
            if let Some((known, earlier)) = highest.get(&id).filter(|(known, _)| *known >= epoch) {
                result.find(INITIALISED_EPOCHS, ctx, reach, Some(init.invoked.0), || {
                    let what = format!("producer {id} got epoch {epoch}, but had epoch {known} before");
                    vec![what, index.describe(ctx, init.at), index.describe(ctx, *earlier)]
                });
            }
        }
    }
    result
}
