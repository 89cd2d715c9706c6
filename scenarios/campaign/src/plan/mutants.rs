//! Which mutants a campaign tests. Its shards store this, so that a merge needs no Apache Kafka.

use super::results::{Results, takers};
use crate::plan::seed_of;
use scenarios_apache::Mutant;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Selection {
    /// The mutants of the chosen classes.
    pub all: Vec<Mutant>,
    /// Only this mutant is tested.
    pub only: Option<Mutant>,
    /// Draws this many conditions that go both ways, and removes the side that fewer scenarios take.
    pub sample: Option<usize>,
    /// The most scenarios for one mutant.
    pub per_mutant: Option<usize>,
}

/// The mutants of these source files, which are named with or without their extensions. No name selects all files.
///
/// # Errors
/// A class has no mutants.
pub fn of_classes(classes: &[String], mut all: Vec<Mutant>) -> Result<Vec<Mutant>, String> {
    let is_in = |mutant: &Mutant, class: &str| mutant.file == class || mutant.file.split('.').next() == Some(class);
    if let Some(unknown) = classes.iter().find(|class| !all.iter().any(|mutant| is_in(mutant, class))) {
        let known: BTreeSet<&str> = all.iter().filter_map(|mutant| mutant.file.split('.').next()).collect();
        return Err(format!("`{unknown}` has no mutants; choose from {}", Vec::from_iter(known).join(", ")));
    }
    all.retain(|mutant| classes.is_empty() || classes.iter().any(|class| is_in(mutant, class)));
    Ok(all)
}

impl Selection {
    /// The mutants that a passing control run reaches. Their order is drawn, so that any part is a fair sample.
    pub(super) fn choose(&self, results: &Results, campaign: u64) -> Vec<Mutant> {
        let count = |side| takers(results.controls.values().filter(|control| control.problem.is_none()), side);
        let rank = |side: u32| (count(side), seed_of(campaign, side.into()));
        let is_rarer = |mutant: &Mutant| mutant.other_side.is_some_and(|other| rank(mutant.side) < rank(other));

        let candidates = self.only.as_ref().map_or(&self.all[..], std::slice::from_ref);
        let reached = candidates.iter().filter(|mutant| count(mutant.side) > 0);
        let mut chosen: Vec<Mutant> =
            reached.filter(|mutant| self.sample.is_none() || is_rarer(mutant)).cloned().collect();
        chosen.sort_by_key(|mutant| seed_of(campaign, xxh3_64(mutant.name.as_bytes())));
        chosen.truncate(self.sample.unwrap_or(usize::MAX));
        chosen
    }
}
