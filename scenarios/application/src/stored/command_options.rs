//! The file with the options of a simulated command. Its header is a [`CommandOptions`], and its body the [`GoalData`].

use super::envelope::{self, Format, GoalData};
use super::old_formats;
use super::recording::MAX_SIZE;
use crate::{Goal, MAX_TIME_LIMIT};
use scenarios_file::MAX_INSTANCES;
use scenarios_system::date::Date;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The name of the [`CommandOptions`] in the folder of a run.
pub const COMMAND_OPTIONS: &str = "guests.bin";

const FORMAT: Format = Format { name: "the options of a command", magic: b"kafka-trial guests\n", version: 5 };

/// The options of a command, which the folder of a run keeps. They have no password.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandOptions {
    pub instances: u32,
    pub topics: Vec<(String, u32)>,
    pub goal: Goal,
    /// For each instance.
    pub restarts: u32,
    /// In simulated time.
    pub time_limit: Duration,
    pub max_bytes: u64,
    pub tls: bool,
    pub users: Vec<String>,
    /// The arguments that describe the copies.
    pub copy_flags: Vec<String>,
    /// `--system` or `--compose`, and `--check`. From a folder, they are only ever printed.
    pub system: Option<String>,
    pub check: Option<String>,
    pub date: Date,
    pub containers: ContainerFlags,
}

/// The flags about containers. From a folder, they are only ever printed.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerFlags {
    /// The file of the system is that of `--compose`.
    pub is_compose: bool,
    /// The files of `--compose` after the first.
    pub more_files: Vec<String>,
    pub images: Vec<String>,
    pub services: Vec<String>,
    /// `--without`
    pub left_out: Vec<String>,
    /// The number of hosts that run `-- COMMAND` beside the project.
    pub command_instances: u32,
}

impl Default for CommandOptions {
    fn default() -> Self {
        CommandOptions {
            instances: 1,
            topics: Vec::new(),
            goal: Goal::default(),
            restarts: 0,
            time_limit: Self::TIME_LIMIT,
            max_bytes: Self::MAX_BYTES,
            tls: false,
            users: Vec::new(),
            copy_flags: Vec::new(),
            system: None,
            check: None,
            date: Date::default_for(None),
            containers: ContainerFlags::default(),
        }
    }
}

impl CommandOptions {
    pub const TIME_LIMIT: Duration = Duration::from_secs(600);
    pub const MAX_BYTES: u64 = 1 << 30;

    pub fn encode(&self) -> Vec<u8> {
        let mut header = self.clone();
        let data = GoalData::take(&mut header.goal);
        FORMAT.seal(&header, &data)
    }

    /// # Errors
    /// Why the bytes are not such a file.
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let options = match FORMAT.unseal(bytes)? {
            (version @ 1..=4, content) => Self::of_old_version(version, &content),
            (_, content) => envelope::split(&content).map(|(options, data): (Self, GoalData)| CommandOptions {
                goal: data.restore(options.goal),
                ..options
            }),
        };
        options.filter(Self::is_valid).ok_or_else(|| "it is damaged".to_owned())
    }

    fn is_valid(&self) -> bool {
        (1..=MAX_INSTANCES).contains(&self.instances)
            && self.containers.command_instances <= self.instances
            && self.time_limit <= MAX_TIME_LIMIT
            && self.max_bytes <= MAX_SIZE
            && self.goal.is_valid()
            && self.date.is_valid()
    }

    /// Reads versions 1 to 4, which store all fields by position.
    fn of_old_version(version: u8, content: &[u8]) -> Option<Self> {
        let ((instances, topics), rest) = postcard::take_from_bytes(content).ok()?;
        let (goal, rest) = match version {
            1 => old_formats::take_copies(rest)?,
            2 => old_formats::take_plain_goal(rest)?,
            3 => old_formats::take_detailed_goal(rest)?,
            _ => old_formats::take_full_goal(rest)?,
        };
        let ((restarts, time_limit, max_bytes, tls, users, copy_flags), rest) = postcard::take_from_bytes(rest).ok()?;
        let ((system, check), rest) = match version {
            1 => ((None, None), rest),
            _ => postcard::take_from_bytes(rest).ok()?,
        };
        // The flag after the date chose the day of the setups. Only the build of a run repeats it, so it is ignored.
        let ((millis, _), rest): ((i64, bool), _) = match version {
            1 | 2 => ((old_formats::FIXED_DATE_MS, false), rest),
            _ => postcard::take_from_bytes(rest).ok()?,
        };
        let (is_compose, images, services) = match version {
            1..=3 => Default::default(),
            _ => postcard::from_bytes(rest).ok()?,
        };
        Some(CommandOptions {
            instances,
            topics,
            goal: goal.try_into().ok()?,
            restarts,
            time_limit,
            max_bytes,
            tls,
            users,
            copy_flags,
            system,
            check,
            date: Date { millis },
            containers: ContainerFlags { is_compose, images, services, ..ContainerFlags::default() },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stored::envelope::tests::{full_goal, positional, sealed_as};
    use serde_json::json;

    fn options() -> CommandOptions {
        CommandOptions {
            instances: 2,
            topics: vec![("in".to_owned(), 3)],
            goal: full_goal(),
            restarts: 4,
            time_limit: Duration::from_millis(1500),
            max_bytes: 99,
            tls: true,
            users: vec!["ann".to_owned()],
            copy_flags: vec!["--copies".to_owned()],
            system: Some("compose.yaml".to_owned()),
            check: Some("true".to_owned()),
            date: "2030-02-28".parse().unwrap(),
            containers: ContainerFlags {
                is_compose: true,
                images: vec!["a.tar".into()],
                services: vec!["db".into()],
                ..ContainerFlags::default()
            },
        }
    }

    #[test]
    fn options_read_back() {
        assert_eq!(CommandOptions::decode(&options().encode()), Ok(options()));
    }

    #[test]
    fn a_missing_field_gets_its_default_and_an_unknown_field_is_ignored() {
        let bytes = FORMAT.seal(&json!({ "restarts": 2, "goal": {}, "added_later": 1 }), &GoalData::default());
        assert_eq!(CommandOptions::decode(&bytes), Ok(CommandOptions { restarts: 2, ..CommandOptions::default() }));
    }

    #[test]
    fn options_that_no_command_line_gives_are_refused() {
        for header in [json!({ "instances": 0 }), json!({ "date": { "millis": 0 } }), json!({ "tls": "yes" })] {
            let bytes = FORMAT.seal(&header, &GoalData::default());
            assert_eq!(CommandOptions::decode(&bytes), Err("it is damaged".to_owned()), "{header}");
        }
    }

    #[test]
    fn version_4_opens_with_every_field() {
        let all = options();
        let fields = (
            (all.instances, &all.topics, positional(&all.goal)),
            (all.restarts, all.time_limit, all.max_bytes, all.tls, &all.users, &all.copy_flags),
            (&all.system, &all.check, all.date.millis, false),
            (true, &all.containers.images, &all.containers.services),
        );
        assert_eq!(CommandOptions::decode(&sealed_as(&FORMAT, 4, &fields)), Ok(options()));
    }
}
