//! Which mutants a campaign tests. Its shards store this, so that a merge needs no Apache Kafka.

use scenarios_apache::Mutant;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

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
