//! Where and when something has happened.

use broker_types::lean::LeanCollect;
use broker_types::{CoordinatorKind, NodeId};
use checker::Violation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(super) struct Place {
    pub(super) nodes: BTreeSet<NodeId>,
    /// The names of partitions, groups and transactional ids.
    pub(super) subjects: BTreeSet<String>,
    /// `None` if it shows only at the end of the run.
    pub(super) at: Option<Duration>,
}

/// The names in a cluster.
#[derive(Default)]
pub(crate) struct Layout {
    pub(crate) nodes: BTreeMap<String, NodeId>,
    /// The nodes that have, or had, a log of each partition.
    pub(crate) partitions: BTreeMap<String, BTreeSet<NodeId>>,
    /// The partition that stores each group and each transactional id.
    pub(crate) homes: BTreeMap<String, String>,
}

/// Names can contain dots, and can end a sentence.
fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split(|one: char| !one.is_alphanumeric() && !"._-".contains(one)).map(|word| word.trim_end_matches('.'))
}

/// The times in `polled at 1.503s..2.009s`.
fn times(line: &str) -> impl Iterator<Item = Duration> {
    words(line).flat_map(|word| word.split("..")).filter_map(|word| {
        let (seconds, millis) = word.strip_suffix('s')?.split_once('.')?;
        // They are rounded down.
        Duration::from_secs(seconds.parse().ok()?)
            .checked_add(Duration::from_millis(u64::from(millis.parse::<u16>().ok()?) + 1))
    })
}

pub(super) fn is_of_coordinators(partition: &str) -> bool {
    [CoordinatorKind::Group, CoordinatorKind::Transaction, CoordinatorKind::Share]
        .iter()
        .any(|kind| partition.starts_with(kind.topic()))
}

impl Layout {
    fn subjects_in(&self, line: &str) -> Vec<String> {
        // That is how `Partition.toString` names one.
        let line = line.replace("; Partition: ", "-");
        let known = words(&line).filter(|word| self.partitions.contains_key(*word) || self.homes.contains_key(*word));
        known.map(str::to_owned).collect()
    }

    pub(super) fn place_of_line(&self, at: Duration, node: NodeId, line: &str) -> Place {
        Place { nodes: [node].into(), subjects: self.subjects_in(line).into_iter().lean_collect(), at: Some(at) }
    }

    /// Whatever a violation names. Its time is the last in its evidence, because a client's call can begin long before it fails.
    pub(super) fn place_of(&self, violation: &Violation) -> Place {
        let subject = violation.subject.as_ref().map(|subject| &subject.log);
        let lines = || violation.evidence.iter().chain(subject).chain(&violation.by);
        Place {
            nodes: lines().flat_map(|line| words(line)).filter_map(|word| self.nodes.get(word).copied()).lean_collect(),
            subjects: lines().flat_map(|line| self.subjects_in(line)).lean_collect(),
            at: violation
                .at_ns
                .map(|ns| lines().flat_map(|line| times(line)).fold(Duration::from_nanos(ns), Duration::max)),
        }
    }

    /// The subjects of a place, and the partitions that store them.
    pub(super) fn with_homes<'a>(&'a self, place: &'a Place) -> impl Iterator<Item = &'a String> {
        place.subjects.iter().chain(place.subjects.iter().filter_map(|name| self.homes.get(name)))
    }
}
