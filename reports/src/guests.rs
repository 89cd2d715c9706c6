//! A command that ran inside the simulated world: what it printed, and what its run depended on.

use crate::text::counted;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most names in one sentence about changes.
const NAMED: usize = 5;

/// The instances of a command in one run.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Guests {
    pub instances: u32,
    /// A thread was switched out after seconds of real time, so the same seed can give another run.
    pub has_forced_switch: bool,
    /// Calls that failed because of the simulation.
    pub notices: Vec<String>,
    /// The first and the last lines of the output.
    pub output: Vec<Printed>,
    /// The number of lines between those that were not kept.
    pub output_dropped: u64,
    pub inputs: Inputs,
    /// The name of each host, with that of the check at the end. Empty in older timelines.
    pub hosts: Vec<String>,
    /// When services started and ended.
    pub events: Vec<ServiceEvent>,
}

/// The time before a service's first process, or between two of them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Downtime {
    pub host: String,
    pub from: Duration,
    pub to: Option<Duration>,
    /// `None` if the process was killed.
    pub exit_code: Option<i32>,
}

/// A line of the story.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ServiceEvent {
    pub at: Duration,
    pub text: String,
    pub is_routine: bool,
}

/// Begins the name of a mark that stands for an assertion of the application.
pub const ASSERTION: &str = "assertion: ";
/// Begins the line of [`crate::Timeline::application`] that shows the application's own check. It heads a report.
pub const CHECK_PASSED: &str = "The check passed";

/// One line of output.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Printed {
    pub at: Duration,
    /// From 1.
    pub instance: u32,
    pub text: String,
}

/// What decides a run besides its build, its scenario, its options and its seed.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Inputs {
    pub command: Vec<String>,
    /// `--check`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The working folder.
    pub folder: String,
    /// A hash of each variable's value.
    pub environment: BTreeMap<String, String>,
    /// A hash of each file that was read, and of the names in each folder that was listed.
    pub files: BTreeMap<String, String>,
    pub cpu_features: BTreeSet<String>,
    /// The id of each container image, by its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
    /// A short hash of what its file says about each container.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub containers: BTreeMap<String, String>,
}

impl Guests {
    /// Who has printed a line, with a colon. Empty if there is only one host.
    pub(crate) fn prefix(&self, line: &Printed) -> String {
        match self.hosts.get((line.instance as usize).wrapping_sub(1)) {
            Some(name) if self.hosts.len() > 1 => format!("{name}: "),
            None if self.instances > 1 => format!("instance-{}: ", line.instance),
            _ => String::new(),
        }
    }

    pub(crate) fn json(&self) -> Value {
        json!({
            "instances": self.instances,
            "hosts": self.hosts,
            "repeatable": !self.has_forced_switch,
            "notices": self.notices,
            "inputs": self.inputs,
        })
    }
}

impl Inputs {
    /// The part of [`Inputs::changes`] that the user has typed.
    pub fn typed_changes(&self, later: &Inputs) -> Vec<String> {
        let command = (self.command != later.command).then(|| "the command has changed".to_owned());
        let check = (self.check != later.check).then(|| "the check has changed".to_owned());
        let images = listed("images that have changed", differences(&self.images, &later.images).into_iter().flatten());
        let containers = differences(&self.containers, &later.containers).into_iter().flatten();
        let containers = listed("containers with another command or other variables", containers);
        [command, check, images, containers].into_iter().flatten().collect()
    }

    /// Describes what is different in a later run, in phrases.
    #[must_use]
    pub fn changes(&self, later: &Inputs) -> Vec<String> {
        let mut changes = self.typed_changes(later);
        changes.extend((self.folder != later.folder).then(|| format!("the working folder was {}", self.folder)));
        let [changed, gone, new] = differences(&self.files, &later.files);
        let [other_values, unset, set] = differences(&self.environment, &later.environment);
        let lists = [
            ("files or folders that have changed", changed),
            ("variables that have changed", other_values),
            ("variables that are no longer set", unset),
            ("variables that are new", set),
            ("CPU features that are missing", self.cpu_features.difference(&later.cpu_features).collect()),
            ("CPU features that are new", later.cpu_features.difference(&self.cpu_features).collect()),
            ("files that only the recorded run read", gone),
            ("files that only this run read", new),
        ];
        changes.extend(lists.into_iter().filter_map(|(what, names)| listed(what, names)));
        changes
    }
}

/// A phrase with the first of some names. `None` if there are none.
pub fn listed<'a>(what: &str, names: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let mut names = names.into_iter().map(String::as_str).fuse();
    let first: Vec<&str> = names.by_ref().take(NAMED).collect();
    let more =
        Some(names.count() as u64).filter(|count| *count > 0).map(|count| format!(" and {}", counted(count, "other")));
    (!first.is_empty()).then(|| format!("{what}: {}{}", first.join(", "), more.unwrap_or_default()))
}

/// The keys with another value, those that only `before` has, and those that only `after` has.
fn differences<'a>(before: &'a BTreeMap<String, String>, after: &'a BTreeMap<String, String>) -> [Vec<&'a String>; 3] {
    [
        before.keys().filter(|key| after.get(*key).is_some_and(|value| *value != before[*key])).collect(),
        before.keys().filter(|key| !after.contains_key(*key)).collect(),
        after.keys().filter(|key| !before.contains_key(*key)).collect(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_named_and_long_lists_are_cut() {
        let files = |hash: &str| (1..=7).map(|number| (format!("/{number}"), hash.to_owned())).collect();
        let before = Inputs { files: files("a"), cpu_features: ["avx2".to_owned()].into(), ..Inputs::default() };
        let environment = [("TZ".to_owned(), "1".to_owned())].into();
        assert_eq!(before.changes(&before), [""; 0]);
        assert_eq!(
            before.changes(&Inputs { files: files("b"), environment, ..Inputs::default() }),
            [
                "files or folders that have changed: /1, /2, /3, /4, /5 and 2 others",
                "variables that are new: TZ",
                "CPU features that are missing: avx2"
            ]
        );
    }
}
