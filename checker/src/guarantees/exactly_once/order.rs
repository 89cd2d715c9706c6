//! The order of transactions: none reads records from one that started after its own commit.
//!
//! The polls of a transaction are those of its session between its beginning and its end. A poll outside of a
//! transaction counts as one of its own. Only reads and real time order transactions here: the writes of open
//! transactions may interleave, and Kafka has no snapshot isolation.

use crate::evidence::context::Context;
use crate::evidence::history::{Isolation, OpKind, SessionId};
use crate::evidence::summary::Scope;
use crate::index::Index;
use crate::index::transactions::Fate;
use crate::registry::TRANSACTION_CYCLE;
use crate::verdict::{CheckOutcome, CheckResult, KafkaCheckResult};
use broker_types::lean::LeanMap;
use checker_histories::cycles;
use checker_histories::dependency_graph::{DependencyGraph, Edge, Interval, Kinds, realtime};

/// The number of edges that the search may visit. It takes some seconds.
const WORK: u64 = 100_000_000;

pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(TRANSACTION_CYCLE);
    let transactions = &index.transactions.all;
    if transactions.is_empty() {
        return result;
    }
    let time = |at: u32| index.op(at).invoked.0;
    let mut nodes: Vec<Interval> = transactions
        .iter()
        .map(|transaction| {
            let committed = transaction.end.filter(|_| transaction.fate == Fate::Committed);
            let returned = committed.and_then(|end| index.ended(end)).map(|at| at.0);
            Interval { invoked: time(transaction.begin), returned }
        })
        .collect();
    // The operation that describes each node in evidence.
    let mut described: Vec<u32> =
        transactions.iter().map(|transaction| transaction.end.unwrap_or(transaction.begin)).collect();
    let mut reads = Vec::new();
    let mut open: LeanMap<SessionId, u32> = LeanMap::new();
    let mut begun = 0;
    for (at, op) in (0..).zip(index.ops) {
        match &op.kind {
            OpKind::Begin => {
                open.insert(op.session, begun);
                begun += 1;
            }
            OpKind::EndTransaction(_) => {
                open.remove(&op.session);
            }
            OpKind::Poll(poll) if poll.isolation == Isolation::ReadCommitted => {
                let writers = poll.records.iter().filter_map(|read| {
                    let (sent, ..) = index.sender(poll.partition, read.value?)?;
                    index.transactions.number_of(sent)
                });
                let mut writers: Vec<u32> = writers.collect();
                writers.dedup();
                if writers.is_empty() {
                    continue;
                }
                let to = open.get(&op.session).copied().unwrap_or_else(|| {
                    nodes.push(Interval { invoked: op.invoked.0, returned: index.ended(at).map(|at| at.0) });
                    described.push(at);
                    nodes.len() as u32 - 1
                });
                let cases = writers.iter().filter(|from| **from != to).count() as u64;
                result.case(ctx, index.reached(&[Scope::Partition(poll.partition)], at), cases);
                reads.extend(writers.iter().filter(|from| **from != to).map(|from| Edge {
                    from: *from,
                    to,
                    kinds: Kinds::WR,
                }));
            }
            _ => {}
        }
    }
    realtime(&nodes, &mut reads);
    let found = cycles::find(&DependencyGraph::new(nodes.len(), &reads), WORK);
    for cycle in &found.cycles {
        let last = cycle.nodes.iter().map(|node| nodes[*node as usize].invoked).max();
        let reason = cycle.nodes.iter().filter_map(|node| transactions.get(*node as usize)).find_map(|transaction| {
            let written = transaction.parts.iter().filter_map(|at| match &index.op(*at).kind {
                OpKind::Send(send) => Some(send.partition),
                _ => None,
            });
            index.reached_at_end(written).or_else(|| index.ended_late(transaction))
        });
        result.find(TRANSACTION_CYCLE, ctx, reason, last, || {
            let why = cycle.kinds.iter().map(|kind| match *kind {
                Kinds::WR => "the next one read its records",
                _ => "the next one started after it had ended",
            });
            let steps = cycle.nodes.iter().zip(why).take(16);
            let lines = steps.map(|(node, why)| format!("{}: {why}", index.describe(ctx, described[*node as usize])));
            std::iter::once(format!("{} cycle; the last transaction leads to the first:", cycle.of.name()))
                .chain(lines)
                .collect::<Vec<_>>()
        });
    }
    if found.gave_up && found.cycles.is_empty() {
        result.outcome = CheckOutcome::Unknown;
    }
    result
}
