//! Checks transactions that append to lists and read them against an isolation level.
//!
//! A read returns all earlier appends in order, so reads alone show nearly all dependencies between transactions. All anomalies are
//! reported, under Elle's names; those that the level permits are counted as allowed. A transaction with an unknown outcome
//! matters only if others read its appends.

mod anomalies;
mod transactions;
mod versions;

use crate::cycles::{self, Cycle, CycleType, Found};
use crate::dependency_graph::Kinds;
use crate::levels::Level;
use crate::readers::Operations;
use crate::verdict::{CheckOutcome, CheckResult};
use anomalies::Anomalies;
use versions::Versions;

/// The anomalies that need no graph, with the guarantee that each violates.
const READS: [(&str, &str); 10] = [
    ("duplicate-elements", "An element that was appended once is in its list once."),
    ("garbage-read", "Every element that is read was appended."),
    ("incompatible-order", "Of two reads of the same list, one is a prefix of the other."),
    ("G1a", "No transaction reads a write of a failed transaction."),
    ("G1b", "No transaction reads an intermediate state of another one."),
    ("dirty-update", "No committed transaction builds on a write of a failed one."),
    ("internal", "Within a transaction, a read agrees with the transaction's earlier reads and writes."),
    ("future-read", "No transaction reads its own later writes."),
    ("lost-update", "If two transactions read the same state and change it, at most one commits."),
    ("cycle-search-timeout", "The search for cycles is completed within its budget."),
];

/// The guarantee that a cycle of this kind violates.
fn guarantee(of: CycleType) -> &'static str {
    match of.class {
        cycles::Class::G0 => "The writes of two transactions are not interleaved.",
        cycles::Class::G1c => "If a transaction reads from another one, the other does not depend on it.",
        cycles::Class::GSingle => "A transaction sees all effects of another one, or none.",
        cycles::Class::GNonadjacent => "All transactions read from snapshots of one history.",
        cycles::Class::G2 => "An order of all transactions explains what each of them read.",
    }
}

/// Anomalies for a cycle that exists but was not found within the budget: the violated level, the name, the kinds of edges, and
/// whether the cycle may also contain read-write dependencies that are not adjacent.
const EXISTENCE: [(&str, &str, Kinds, bool); 13] = {
    let (writes, reads) = (Kinds::WW, Kinds::WW.and(Kinds::WR));
    let all = reads.and(Kinds::RW);
    let (process, time) = (Kinds::PROCESS, Kinds::REALTIME.and(Kinds::PROCESS));
    [
        ("PL-1", "PL-1-cycle-exists", writes, false),
        ("PL-2", "PL-2-cycle-exists", reads, false),
        ("PL-SI", "PL-SI-cycle-exists", reads, true),
        ("PL-2.99", "PL-2.99-cycle-exists", all, false),
        ("PL-3", "PL-3-cycle-exists", all, false),
        ("strong-session-PL-1", "strong-session-PL-1-cycle-exists", writes.and(process), false),
        ("strong-session-PL-2", "strong-session-PL-2-cycle-exists", reads.and(process), false),
        (
            "strong-session-snapshot-isolation",
            "strong-session-snapshot-isolation-cycle-exists",
            reads.and(process),
            true,
        ),
        ("strong-session-serializable", "strong-session-serializable-cycle-exists", all.and(process), false),
        ("strong-PL-1", "strong-PL-1-cycle-exists", writes.and(time), false),
        ("strong-PL-2", "strong-PL-2-cycle-exists", reads.and(time), false),
        ("strong-snapshot-isolation", "strong-snapshot-isolation-cycle-exists", reads.and(time), true),
        ("PL-SS", "PL-SS-cycle-exists", all.and(time), false),
    ]
};

/// Checks transactions of `[:append key element]` and `[:r key list]`. `budget` limits the search for cycles.
///
/// # Errors
/// Reports the line of the first operation that is not such a transaction, or contradicts its invocation or an earlier append.
pub fn judge(operations: &Operations<'_>, level: Level, budget: u64) -> Result<Vec<CheckResult>, String> {
    let transactions = transactions::read(operations)?;
    let versions = Versions::new(&transactions);
    let mut found = Anomalies::default();
    let reads = anomalies::find(&versions, &mut found);
    // The order of processes matters by itself only if the level does not forbid cycles in real time.
    let with_processes = level.forbids("G1c-process") && !level.forbids("G1c-realtime");
    let (graph, edges, incomplete) = versions.graph(with_processes);
    let cycles = cycles::find(&graph, budget);
    for cycle in &cycles.cycles {
        found.add(cycle.of.name(), || explain(&versions, cycle));
    }
    if edges > 0 {
        unfound_cycles(&cycles, &mut found);
    }
    let mut checks = vec![summary(&found, level, reads + edges)];
    let named = |name: &'static str, guarantee: &str, opportunities: u64| {
        let mut check = CheckResult::new(name);
        check.opportunity(opportunities);
        let (count, evidence) = found.0.get(name).cloned().unwrap_or_default();
        let mut evidence = evidence.into_iter();
        let is_forbidden = level.forbids(name);
        for _ in 0..count {
            match is_forbidden {
                true => check.violate(guarantee, evidence.next().unwrap_or_default(), None),
                false => check.allow(&format!("permitted by {level}")),
            }
        }
        check
    };
    checks.extend(READS.map(|(name, guarantee)| named(name, guarantee, reads)));
    checks.extend(CycleType::all().map(|of| named(of.name(), guarantee(of), edges)));
    for (model, name, ..) in EXISTENCE.iter().filter(|(_, name, ..)| found.0.contains_key(name)) {
        let model: Level = model.parse().expect("the table names levels");
        checks.push(named(name, &format!("Under {model}, all transactions can be ordered."), edges));
    }
    if (cycles.gave_up || incomplete)
        && let Some(search) = checks.iter_mut().find(|check| check.id == "cycle-search-timeout")
    {
        search.outcome = CheckOutcome::Unknown;
    }
    Ok(checks)
}

/// Summarizes all anomalies and the levels that they violate.
fn summary(found: &Anomalies, level: Level, opportunities: u64) -> CheckResult {
    let mut check = CheckResult::new("isolation-level");
    check.opportunity(opportunities);
    if found.0.is_empty() {
        return check;
    }
    let names: Vec<&str> = found.0.keys().copied().collect();
    let violated = Level::weakest_violated(names.iter().copied());
    let violated = violated.into_iter().map(Level::name).collect::<Vec<_>>().join(", ");
    if names.iter().any(|name| level.forbids(name)) {
        let evidence = vec![format!("anomalies: {}", names.join(", ")), format!("weakest violated levels: {violated}")];
        check.violate(&format!("The history is {level}."), evidence, None);
    } else {
        check.allow(&format!("violates {violated}"));
    }
    check
}

/// Describes each step of a cycle.
fn explain(versions: &Versions<'_, '_>, cycle: &Cycle) -> Vec<String> {
    const MOST: usize = 24;
    let length = cycle.nodes.len();
    let name = |at: usize| format!("T{}", at % length + 1);
    let mut lines = vec![format!("{}: {length} transactions in a cycle, each before the next", cycle.of.name())];
    let steps = cycle.kinds.iter().enumerate().take(MOST).map(|(at, kind)| {
        let (from, to) = (cycle.nodes[at], cycle.nodes[(at + 1) % length]);
        format!("{} < {}: {}", name(at), name(at + 1), versions.explain(*kind, (from, &name(at)), (to, &name(at + 1))))
    });
    lines.extend(steps);
    let nodes = cycle.nodes.iter().enumerate().take(MOST);
    lines.extend(
        nodes.map(|(at, node)| format!("{} = {}", name(at), anomalies::describe(versions.transactions, *node))),
    );
    if length > MOST {
        lines.push(format!("and {} more", length - MOST));
    }
    lines
}

/// Reports levels that are violated by a cycle which was not found within the budget, unless another anomaly violates them already.
fn unfound_cycles(cycles: &Found, found: &mut Anomalies) {
    for (model, name, kinds, nonadjacent) in EXISTENCE {
        let model: Level = model.parse().expect("the table names levels");
        if found.0.keys().any(|anomaly| model.forbids(anomaly)) {
            continue;
        }
        if let Some(size) = cycles.smallest_cluster(kinds, nonadjacent) {
            found.add(name, || vec![format!("{size} transactions that all depend on each other")]);
        }
    }
}
