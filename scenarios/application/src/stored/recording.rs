//! The file with which `trial replay` repeats a run with outside clients.
//!
//! Its header is a [`ClientSetup`]. Its body contains the [`GoalData`], the inputs, the last tick, and the
//! final states of the runs without faults.

use super::envelope::{self, Format, GoalData, damaged};
use super::old_formats;
use crate::{Goal, Input, Reference};
use serde::{Deserialize, Serialize};

/// The name of the recording in a run's folder.
pub const RECORDING: &str = "outside.bin";

/// The highest value of `--max-size`.
pub const MAX_SIZE: u64 = 16 << 30;

const FORMAT: Format = Format { name: "a recording of `trial serve`", magic: b"kafka-trial outside\n", version: 7 };

/// What decides a run with outside clients, besides its scenario, its seed and its inputs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientSetup {
    /// The real port of each broker.
    pub(crate) ports: Vec<u16>,
    /// The real date, in milliseconds. Brokers refuse records from their future.
    pub(crate) wall_ms: i64,
    pub(crate) has_command: bool,
    /// How often a failed command is started again.
    pub restarts: u32,
    /// The limit of the recording and the history together.
    pub(crate) max_bytes: u64,
    pub goal: Goal,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recording {
    pub plan: ClientSetup,
    /// Each with its tick.
    pub inputs: Vec<(u64, Input)>,
    pub(crate) last_tick: u64,
}

impl Recording {
    pub fn encode(&self) -> Vec<u8> {
        let mut header = self.plan.clone();
        let data = GoalData::take(&mut header.goal);
        let states =
            self.plan.goal.comparison().and_then(|comparison| comparison.reference.as_ref()).map(Reference::recorded);
        FORMAT.seal(&header, &(data, &self.inputs, self.last_tick, states))
    }

    /// # Errors
    /// Why the bytes are not a recording.
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let recording = match FORMAT.unseal(bytes)? {
            (version @ 1..=5, content) => Self::of_old_version(version, &content),
            (6, content) => envelope::split(&content).map(|(plan, (data, inputs, last_tick)): (ClientSetup, _)| {
                let plan = ClientSetup { goal: GoalData::restore(data, plan.goal), ..plan };
                Recording { plan, inputs, last_tick }
            }),
            (_, content) => {
                envelope::split(&content).map(|(plan, (data, inputs, last_tick, states)): (ClientSetup, _)| {
                    let mut goal = GoalData::restore(data, plan.goal);
                    if let Some(comparison) = goal.comparison_mut() {
                        comparison.reference = Option::map(states, Reference::Recorded);
                    }
                    Recording { plan: ClientSetup { goal, ..plan }, inputs, last_tick }
                })
            }
        };
        recording.filter(|recording| recording.plan.goal.is_valid()).ok_or_else(damaged)
    }

    /// Reads versions 1 to 5, which store all fields by position.
    fn of_old_version(version: u8, content: &[u8]) -> Option<Self> {
        let ((ports, wall_ms, has_command, restarts, max_bytes), rest) = postcard::take_from_bytes(content).ok()?;
        let (goal, inputs, last_tick) = if version >= 3 {
            let (goal, rest) = match version {
                3 => old_formats::take_plain_goal(rest)?,
                4 => old_formats::take_detailed_goal(rest)?,
                _ => old_formats::take_full_goal(rest)?,
            };
            postcard::from_bytes(rest).ok().map(|(inputs, last_tick)| (goal, inputs, last_tick))?
        } else {
            let ((copies, inputs, last_tick), rest) = postcard::take_from_bytes(rest).ok()?;
            let extras = if version == 1 { Some(Default::default()) } else { postcard::from_bytes(rest).ok()? };
            (old_formats::goal(Option::zip(copies, extras)), inputs, last_tick)
        };
        let plan = ClientSetup { ports, wall_ms, has_command, restarts, max_bytes, goal: goal.try_into().ok()? };
        Some(Recording { plan, inputs, last_tick })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stored::envelope::tests::{full_goal, positional, sealed_as};
    use serde_json::json;

    fn recording() -> Recording {
        let goal = full_goal();
        let plan = ClientSetup { ports: vec![9092], wall_ms: 7, has_command: true, restarts: 1, max_bytes: 99, goal };
        Recording { plan, inputs: vec![(3, Input::Frame(1, "abc".into()))], last_tick: 5 }
    }

    #[test]
    fn a_recording_reads_back_and_any_damage_is_found() {
        let bytes = recording().encode();
        assert_eq!(Recording::decode(&bytes), Ok(recording()));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 4;
            assert!(Recording::decode(&changed).is_err() && Recording::decode(&bytes[..at]).is_err(), "byte {at}");
        }
    }

    #[test]
    fn a_search_for_secrets_finds_the_bytes_of_a_record() {
        assert!(String::from_utf8_lossy(&recording().encode()).contains("a \"secret\""));
    }

    #[test]
    fn a_missing_setting_gets_its_default() {
        let header = json!({ "ports": [9092], "goal": { "feed": { "input": "in" } } });
        let bytes = FORMAT.seal(&header, &(GoalData::default(), recording().inputs, 5_u64, None::<()>));
        let feed = crate::Feed { input: "in".to_owned(), ..Default::default() };
        let goal = Goal { input: Some(crate::GoalInput::Records(feed)), ..Goal::default() };
        let plan = ClientSetup { ports: vec![9092], goal, ..ClientSetup::default() };
        assert_eq!(Recording::decode(&bytes), Ok(Recording { plan, ..recording() }));
    }

    #[test]
    fn version_5_opens_with_every_field() {
        let Recording { plan, inputs, last_tick } = recording();
        let setup = (&plan.ports, plan.wall_ms, plan.has_command, plan.restarts, plan.max_bytes);
        let bytes = sealed_as(&FORMAT, 5, &(setup, positional(&plan.goal), inputs, last_tick));
        assert_eq!(Recording::decode(&bytes), Ok(recording()));
    }

    #[test]
    fn a_newer_version_is_named() {
        let error = Recording::decode(&sealed_as(&FORMAT, 8, &())).unwrap_err();
        assert_eq!(error, "it has version 8, but this build reads versions 1 to 7");
    }
}
