//! Where and when something has happened.

use broker_types::{CoordinatorKind, NodeId};
use checker::Violation;
use scenarios_runner::cluster::Layout;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(super) struct Sighting {
    pub(super) nodes: BTreeSet<NodeId>,
    /// The names of partitions, groups and transactional ids.
    pub(super) subjects: BTreeSet<String>,
    /// `None` if it shows only at the end of the run.
    pub(super) at: Option<Duration>,
}

/// Names can contain dots, and can end a sentence.
fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split(|one: char| !one.is_alphanumeric() && !"._-".contains(one)).map(|word| word.trim_end_matches('.'))
}

pub(super) fn is_of_coordinators(partition: &str) -> bool {
    [CoordinatorKind::Group, CoordinatorKind::Transaction, CoordinatorKind::Share]
        .iter()
        .any(|kind| partition.starts_with(kind.topic()))
}

fn subjects_in(layout: &Layout, line: &str) -> Vec<String> {
    // That is how `Partition.toString` names one.
    let line = line.replace("; Partition: ", "-");
    let known = words(&line).filter(|word| layout.partitions.contains_key(*word) || layout.homes.contains_key(*word));
    known.map(str::to_owned).collect()
}

pub(super) fn place_of_line(layout: &Layout, at: Duration, node: NodeId, line: &str) -> Sighting {
    Sighting { nodes: [node].into(), subjects: subjects_in(layout, line).into_iter().collect(), at: Some(at) }
}

/// Whatever a violation names. Its time is the last in its evidence, because a client's call can begin long before it fails.
pub(super) fn place_of(layout: &Layout, violation: &Violation) -> Sighting {
    let facts = &violation.facts;
    let quoted_words = facts.quoted.iter().flat_map(|line| words(line));
    let nodes = facts.nodes.iter().map(String::as_str).chain(quoted_words);

    let partitions = facts.partitions.iter().filter(|name| layout.partitions.contains_key(*name));
    let clients = facts.groups.iter().chain(&facts.transactional_ids).filter(|name| layout.homes.contains_key(*name));
    let quoted = facts.quoted.iter().flat_map(|line| subjects_in(layout, line));
    Sighting {
        nodes: nodes.filter_map(|name| layout.nodes.get(name).copied()).collect(),
        subjects: partitions.chain(clients).cloned().chain(quoted).collect(),
        at: violation.at_ns.map(|ns| Duration::from_nanos(ns.max(facts.latest_ns.unwrap_or(0)))),
    }
}

/// The subjects of a place, and the partitions that store them or their open transactions.
pub(super) fn with_homes<'a>(layout: &'a Layout, place: &'a Sighting) -> impl Iterator<Item = &'a String> {
    let open = place.subjects.iter().filter_map(|name| layout.open_transactions.get(name)).flatten();
    place.subjects.iter().chain(place.subjects.iter().filter_map(|name| layout.homes.get(name))).chain(open)
}
