//! Which model of a disk a failure needs. One on the milder disk concerns more real machines.

use reports::text::counted;
use scenarios_file::{Action, DiskModel, Scenario};

const MILDER: &str = "a disk that keeps appends in order, as ext4 and XFS usually do";

fn loses_power(scenario: &Scenario) -> bool {
    scenario.actions().any(|action| matches!(action, Action::PowerLoss(_) | Action::PowerOffCommand(_)))
}

/// The same scenario on the milder disk, if that can make a difference.
pub(crate) fn on_ordered_disk(scenario: &Scenario) -> Option<Scenario> {
    let mut candidate = scenario.clone();
    candidate.disk.model = Some(DiskModel::Ordered);
    (loses_power(scenario) && scenario.disk_model() == DiskModel::Torn).then_some(candidate)
}

/// A sentence about a failed scenario. `spared`: the number of seeds that were tried on the milder disk in vain.
pub(crate) fn claim(scenario: &Scenario, spared: u64) -> Option<String> {
    loses_power(scenario).then(|| match (scenario.disk_model(), spared) {
        (DiskModel::Ordered, _) => format!("It fails on {MILDER}."),
        (_, 0) => format!("It was not tried on {MILDER}."),
        _ => format!(
            "It may need torn appends: it did not fail in this way with {} on {MILDER}.",
            counted(spared, "seed")
        ),
    })
}
