//! The faults and operations of a run, with their times.

use scenarios_file::{Action, Scenario, SimDuration, Step, Trigger};
use serde::Serialize;

/// The result of [`resolve`](super::resolve). It has no targets such as `any broker`, but it can have roles.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Schedule {
    /// First the steps with a time, in order of time; then those that wait for a predicate, in the order of the file.
    pub steps: Vec<ScheduledStep>,
    /// The index of each nemesis that has used up its draws before the end of the run, and the time of its last draw.
    #[serde(skip)]
    pub exhausted: Vec<(usize, SimDuration)>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct ScheduledStep {
    #[serde(flatten)]
    pub trigger: Trigger,
    #[serde(flatten)]
    pub action: Action,
    /// A run in which a required step never fires, or has no effect, is inconclusive.
    pub required: bool,
    pub origin: Origin,
}

/// Where a scheduled step comes from.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Origin {
    /// A `[[step]]`, counted from 0.
    Step { index: usize },
    /// A `[[nemesis]]` and its draw, both counted from 0.
    Nemesis { index: usize, draw: usize },
}

impl Schedule {
    /// Replaces the nemeses of a scenario by the steps of this schedule. The result runs the same faults from any seed.
    #[must_use]
    pub fn written_into(&self, scenario: &Scenario) -> Scenario {
        let steps = self.steps.iter().map(|step| Step {
            trigger: step.trigger.clone(),
            action: step.action.clone(),
            required: step.required,
        });
        Scenario { steps: steps.collect(), nemesis: Vec::new(), ..scenario.clone() }
    }
}
