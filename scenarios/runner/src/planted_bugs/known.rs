//! Compares a failure with the planted bugs.

use super::{PLANTED_BUGS, PlantedBug};
use broker_planted::Bug;
use checker::Violation;

/// The most bugs with similar consequences that a report names.
const SIMILAR: usize = 3;

/// Answers whether a failure is known: it was planted, the scenario is meant to fail, or old bugs had the same consequences.
#[must_use]
pub fn known(bug: Option<Bug>, is_intended: bool, violations: &[Violation]) -> String {
    if let Some(PlantedBug { bug, title, origin, .. }) = bug.map(PlantedBug::of) {
        return format!("Yes, bug {} was planted: {title} ({origin}).", bug.id());
    }
    if is_intended {
        return "Yes, this scenario fails on purpose. Its file explains why.".to_owned();
    }
    let is_similar = |planted: &&PlantedBug| {
        planted.has_scenario()
            && !reports::is_general(planted.check)
            && violations.iter().any(|violation| violation.check == planted.check)
    };
    let similar: Vec<&str> =
        PLANTED_BUGS.iter().filter(is_similar).map(|planted| planted.bug.id()).take(SIMILAR).collect();
    match similar.first() {
        None => "No.".to_owned(),
        Some(first) => {
            format!(
                "No. Old bugs with the same consequence: {} (`{} bugs show {first}`).",
                similar.join(", "),
                scenarios_program::shell::program()
            )
        }
    }
}
