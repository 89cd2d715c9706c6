//! Runs a seed again in another process, to detect runs that are not deterministic.

use broker_planted::Bug;
use reports::Fingerprint;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim::trace::Checkpoint;
use std::path::Path;
use std::process::{Command, Stdio};
/// The comparison of a run with the same run in another process.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Compared {
    Same,
    /// The runs differ: the build or the machine is not deterministic.
    Different {
        /// Both fingerprints, in one sentence.
        how: String,
    },
    /// The other process failed; the reason.
    Failed(String),
}

/// The same run in another process.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OtherRun {
    Finished {
        fingerprint: Fingerprint,
        /// The number of events in its trace.
        events: u64,
    },
    /// There is no report; the reason.
    Failed(String),
}

impl OtherRun {
    /// Compares it with a run of this process.
    #[must_use]
    pub fn compare(self, ours: Fingerprint, events: u64) -> Compared {
        match self {
            OtherRun::Finished { fingerprint, .. } if fingerprint == ours => Compared::Same,
            OtherRun::Finished { fingerprint, events: others } => Compared::Different {
                how: format!("{ours} after {events} events here, {fingerprint} after {others} in another process"),
            },
            OtherRun::Failed(why) => Compared::Failed(why),
        }
    }
}

/// Runs a scenario in a new process of this build, which writes only the `checkpoints` of its trace.
#[must_use]
pub fn with_checkpoints(named: &str, seed: u64, checkpoints: &Path) -> OtherRun {
    rerun(named, &[], seed, None, Some(checkpoints))
}

pub(crate) fn rerun(
    named: &str,
    flags: &[String],
    seed: u64,
    bug: Option<Bug>,
    checkpoints: Option<&Path>,
) -> OtherRun {
    let mut command = match this_program() {
        Ok(command) => command,
        Err(error) => return OtherRun::Failed(format!("the path of this program is unknown: {error}")),
    };
    command.args(["run", named, "--seed", &format!("{seed:016x}"), "--format", "json", "-q", "--no-files"]);
    command.args(["--color", "never"]).args(flags);
    if let Some(bug) = bug {
        command.args(["--bug", bug.id()]);
    }
    if let Some(checkpoints) = checkpoints {
        command.arg("--checkpoints").arg(checkpoints);
    }
    let output = match command.stdin(Stdio::null()).output() {
        Ok(output) => output,
        Err(error) => return OtherRun::Failed(format!("another process could not be started: {error}")),
    };
    let report: Option<Value> = serde_json::from_slice(&output.stdout).ok();
    let finished = report.as_ref().and_then(|report| {
        Some(OtherRun::Finished {
            fingerprint: report.get("fingerprint")?.as_str()?.parse().ok()?,
            events: report.get("events")?.as_u64()?,
        })
    });
    finished.unwrap_or_else(|| {
        let errors = String::from_utf8_lossy(&output.stderr);
        let last = errors.lines().last().unwrap_or("it printed nothing");
        OtherRun::Failed(format!("another process ended with {} and no report: {last}", output.status))
    })
}

/// Starts this program again, even if a newer build has replaced its file.
pub(crate) fn this_program() -> std::io::Result<Command> {
    let mut command = Command::new(scenarios_program::version::program()?);
    // The user's options for this process do not apply to the other one.
    for (key, _) in std::env::vars_os() {
        if key.to_string_lossy().starts_with("TRIAL_") {
            command.env_remove(key);
        }
    }
    Ok(command)
}

/// Reads the output of [`scenarios_spec::folder::checkpoints_text`] up to the first invalid line.
#[must_use]
pub fn read_checkpoints(text: &str) -> Vec<Checkpoint> {
    let line = |line: &str| {
        let mut words = line.split(' ');
        Some(Checkpoint {
            events: words.next()?.parse().ok()?,
            at: sim::SimTime(words.next()?.parse().ok()?),
            hash: u128::from_str_radix(words.next()?, 16).ok()?,
        })
    };
    text.lines().map_while(line).collect()
}

/// Describes where two runs start to differ.
#[must_use]
pub fn first_difference(left: &[Checkpoint], right: &[Checkpoint]) -> String {
    let Some(at) = left.iter().zip(right).position(|(left, right)| left != right) else {
        let (short, long) = (left.len().min(right.len()), left.len().max(right.len()));
        return format!("one ends after {short} checkpoints, the other after {long}");
    };
    let before = at.checked_sub(1).map(|before| left[before]);
    let (agree, since) = before.map_or((0, 0), |point| (point.events, point.at.0));
    let differ = left[at].events.max(right[at].events);
    let (from, to) = (since / 1_000_000, left[at].at.0.max(right[at].at.0) / 1_000_000);
    format!("equal up to event {agree} ({from} ms), different by event {differ} ({to} ms)")
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios_spec::folder::checkpoints_text;
    use sim::SimTime;

    fn points(hashes: &[u128]) -> Vec<Checkpoint> {
        let point = |(index, hash): (usize, &u128)| {
            let events = 1024 * (index as u64 + 1);
            Checkpoint { events, at: SimTime(events * 1_000_000), hash: *hash }
        };
        hashes.iter().enumerate().map(point).collect()
    }

    #[test]
    fn checkpoints_survive_writing_and_reading() {
        let some = points(&[1, u128::MAX, 3]);
        assert_eq!(read_checkpoints(&checkpoints_text(&some)), some);
        assert_eq!(read_checkpoints("1 2 zz\n"), []);
    }

    #[test]
    fn the_first_difference_is_found() {
        let text = first_difference(&points(&[1, 2, 3]), &points(&[1, 9, 9]));
        assert_eq!(text, "equal up to event 1024 (1024 ms), different by event 2048 (2048 ms)");
        assert_eq!(
            first_difference(&points(&[1]), &points(&[1, 2])),
            "one ends after 1 checkpoints, the other after 2"
        );
    }

    #[test]
    fn runs_are_equal_if_their_fingerprints_are() {
        let other = |fingerprint| OtherRun::Finished { fingerprint: Fingerprint(fingerprint), events: 5 };
        assert_eq!(other(42).compare(Fingerprint(42), 5), Compared::Same);
        assert!(matches!(other(43).compare(Fingerprint(42), 5), Compared::Different { .. }));
        assert!(matches!(OtherRun::Failed("x".to_owned()).compare(Fingerprint(42), 5), Compared::Failed(_)));
    }
}
