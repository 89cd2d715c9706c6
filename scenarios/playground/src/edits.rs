//! What a click changes in a scenario.

use super::{controls, limits};
use scenarios_file::{Action, Allowed, Expect, Scenario, SimDuration, Step, Trigger};
use serde::Deserialize;
use std::time::Duration;

/// So many consumers can join each group.
const SPARE_CONSUMERS: u32 = 3;
/// A late fault extends the run by this time, so that the student sees the recovery.
const AFTER_FAULT: Duration = Duration::from_secs(12);
const LONGEST_EXTENDED_RUN: Duration = Duration::from_secs(60);

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Edit {
    /// A `[[step]]`.
    Add(toml::Table),
    /// The index of a step.
    Remove(usize),
    /// Gives a step another start, and perhaps another length.
    Move { step: usize, at_ms: u64, lasts_ms: Option<u64> },
    /// The name of a control, and one of its choices.
    Set(String, String),
}

pub(crate) fn opening() -> Scenario {
    open_ended(include_str!("../opening.toml").parse().expect("a test runs it"))
}

/// The field that contains the length of a step. `None` if the step takes no time.
pub(crate) fn length_field(step: &Step) -> Option<&'static str> {
    match step.action.word() {
        "crash" | "power-loss" | "wipe" | "shutdown" | "crash-client" | "crash-producer" => Some("down"),
        "delay-request" | "delay-response" => Some("by"),
        "pause" | "isolate" | "partition" => Some("for"),
        word => toml::Table::try_from(step).ok()?.get(word)?.get("for").map(|_| "for"),
    }
}

fn moved(step: &Step, at_ms: u64, lasts_ms: Option<u64>) -> Result<toml::Table, String> {
    let step = Step { trigger: Trigger::At(SimDuration(Duration::from_millis(at_ms))), ..step.clone() };
    let mut table = toml::Table::try_from(&step).map_err(|error| error.to_string())?;
    if let Some(lasts_ms) = lasts_ms {
        let fields = table.get_mut(step.action.word()).and_then(toml::Value::as_table_mut);
        let (fields, field) = fields.zip(length_field(&step)).ok_or("That step has no length.")?;
        fields.insert(field.to_owned(), format!("{lasts_ms}ms").into());
    }
    Ok(table)
}

fn with_time_to_recover(mut scenario: Scenario) -> Scenario {
    if let Some(Step { trigger: Trigger::At(start), .. }) = scenario.steps.last() {
        let needed = Duration::from_secs((start.0 + AFTER_FAULT).as_secs()).min(LONGEST_EXTENDED_RUN);
        scenario.run.duration.0 = scenario.run.duration.0.max(needed);
    }
    scenario
}

/// Makes a scenario ready for clicks. Its run changes a little, because further consumers wait in it.
pub fn open_ended(mut scenario: Scenario) -> Scenario {
    scenario.run.spare_consumers = Some(joins(&scenario).min(16 - SPARE_CONSUMERS) + SPARE_CONSUMERS);
    without_story(scenario)
}

fn joins(scenario: &Scenario) -> u32 {
    scenario.steps.iter().filter(|step| matches!(step.action, Action::JoinGroup(_))).count() as u32
}

/// The question and the expectations of its author are about other steps and settings.
fn without_story(mut scenario: Scenario) -> Scenario {
    scenario.question = "Does the cluster keep each acknowledged record?".to_owned();
    scenario.answer = "Yes".to_owned();
    scenario.expect = Expect {
        allowed: Allowed::StaleReads,
        converges_within: scenario.expect.converges_within,
        ..Expect::default()
    };
    scenario.steps.iter_mut().for_each(|step| step.required = false);
    scenario
}

impl Edit {
    pub(crate) fn changes_steps(&self) -> bool {
        !matches!(self, Edit::Set(..))
    }

    pub(crate) fn apply(self, scenario: Scenario) -> Result<Scenario, String> {
        let mut scenario = without_story(scenario);
        let mut added = toml::Table::new();
        match self {
            Edit::Add(step)
                if step.contains_key("join-group") && Some(joins(&scenario)) == scenario.run.spare_consumers =>
            {
                return Err("No further consumer is waiting to join.".to_owned());
            }
            Edit::Add(step) => _ = added.insert("step".to_owned(), vec![step].into()),
            Edit::Remove(step) | Edit::Move { step, .. } if step >= scenario.steps.len() => {
                return Err("The scenario does not have that step.".to_owned());
            }
            Edit::Remove(step) => _ = scenario.steps.remove(step),
            Edit::Move { step, at_ms, lasts_ms } => {
                let table = moved(&scenario.steps.remove(step), at_ms, lasts_ms)?;
                let mut scenario = Edit::Add(table).apply(scenario)?;
                scenario.steps[step..].rotate_right(1);
                return Ok(scenario);
            }
            Edit::Set(name, value) => controls::find(&name)?.set(&mut scenario, &value)?,
        }

        // The parser decides what is valid.
        let scenario = without_story(limits::read(&format!("{}\n{added}", scenario.to_toml()), false)?);
        Ok(if added.is_empty() { scenario } else { with_time_to_recover(scenario) })
    }
}
