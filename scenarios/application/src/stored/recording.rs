//! The file with which `trial replay` repeats a run with outside clients.
//!
//! It has [`MAGIC`], a version byte, a [`Recording`] in the format of postcard, and an XXH3 of all that in eight bytes.

use super::old_formats;
use crate::{Goal, Input};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// Its name in the folder of a run.
pub const RECORDING: &str = "outside.bin";

/// The highest value of `--max-size`.
pub const MAX_SIZE: u64 = 16 << 30;

const MAGIC: &[u8] = b"kafka-trial outside\n";
const VERSION: u8 = 5;

/// What decides a run with outside clients, besides its scenario, its seed and its inputs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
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

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Recording {
    pub plan: ClientSetup,
    /// Each with its tick.
    pub inputs: Vec<(u64, Input)>,
    pub(crate) last_tick: u64,
}

impl Recording {
    pub fn encode(&self) -> Vec<u8> {
        seal(MAGIC, VERSION, self)
    }

    /// # Errors
    /// Why the bytes are not a recording.
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (version, content) = unseal(MAGIC, VERSION, "a recording of `trial serve`", bytes)?;
        let recording =
            if version < VERSION { Self::of_older(version, content) } else { postcard::from_bytes(content).ok() };
        recording.filter(|recording| recording.plan.goal.is_valid()).ok_or_else(damaged)
    }

    fn of_older(version: u8, content: &[u8]) -> Option<Self> {
        let ((ports, wall_ms, has_command, restarts, max_bytes), rest) = postcard::take_from_bytes(content).ok()?;
        let (goal, inputs, last_tick) = if version >= 3 {
            let (goal, rest) = if version == 3 {
                old_formats::take_goal(rest, false)?
            } else {
                old_formats::take_detailed_goal(rest)?
            };
            postcard::from_bytes(rest).ok().map(|(inputs, last_tick)| (goal, inputs, last_tick))?
        } else {
            let ((copies, inputs, last_tick), rest) = postcard::take_from_bytes(rest).ok()?;
            let extras = if version == 1 { Some(Default::default()) } else { postcard::from_bytes(rest).ok()? };
            (old_formats::goal(Option::zip(copies, extras)), inputs, last_tick)
        };
        let plan = ClientSetup { ports, wall_ms, has_command, restarts, max_bytes, goal };
        Some(Recording { plan, inputs, last_tick })
    }
}

fn damaged() -> String {
    "it is damaged or cut off".to_owned()
}

/// Writes a value between its header and its checksum.
pub(crate) fn seal(magic: &[u8], version: u8, value: &impl Serialize) -> Vec<u8> {
    let mut bytes = postcard::to_extend(value, [magic, &[version]].concat()).expect("a vector grows");
    bytes.extend(xxh3_64(&bytes).to_le_bytes());
    bytes
}

/// Checks the header and the checksum, and returns the version and the bytes of the value. `what` names the format.
pub(crate) fn unseal<'a>(magic: &[u8], latest: u8, what: &str, bytes: &'a [u8]) -> Result<(u8, &'a [u8]), String> {
    let version = *bytes.strip_prefix(magic).ok_or_else(|| format!("it is not {what}"))?.first().ok_or_else(damaged)?;
    if !(1..=latest).contains(&version) {
        return Err(format!("it has version {version}, but this build reads versions 1 to {latest}"));
    }
    let (content, sum) = bytes.split_last_chunk().ok_or_else(damaged)?;
    let content = content.get(magic.len() + 1..).filter(|_| xxh3_64(content) == u64::from_le_bytes(*sum));
    Ok((version, content.ok_or_else(damaged)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recording_reads_back_and_any_damage_is_found() {
        let feed = crate::Feed { records: crate::generated_records(1), ..Default::default() };
        let goal = Goal { feed: Some(feed), has_check: true, ..Goal::default() };
        let plan = ClientSetup { ports: vec![9092], wall_ms: 7, has_command: true, restarts: 0, max_bytes: 99, goal };
        let recording = Recording { plan, inputs: vec![(3, Input::Frame(1, "abc".into()))], last_tick: 5 };
        let bytes = recording.encode();
        assert_eq!(Recording::decode(&bytes), Ok(recording));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 4;
            assert!(Recording::decode(&changed).is_err() && Recording::decode(&bytes[..at]).is_err(), "byte {at}");
        }
    }
}
