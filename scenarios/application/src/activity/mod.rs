//! What outside clients did.

pub(crate) mod client_settings;
pub(crate) mod progress;
mod removed_api_versions;
pub(crate) mod work_profile;

use super::{Input, Stop};
use crate::input::first_offsets::FirstOffsets;
use broker_types::lean::LeanMap;
use broker_wire::ApiKey;
use checker::SimTime;
use client_settings::Habits;
use progress::{Backlog, LastStart};
use reports::text::{counted, list};
use scenarios_results::{Attempt, FinalState};
use scenarios_system::Exit;
use scenarios_system::log::ProcessLog;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use work_profile::Profile;

/// The most client ids that a report names.
const NAMED_CLIENTS: usize = 2;
/// The most topics that a report names.
const NAMED: usize = 6;
/// The most characters of a client id.
const NAME_LENGTH: usize = 100;

/// Why the clients' part of a run ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Ending {
    /// The command ended by itself.
    Exited(Exit),
    Stopped(Stop),
}

impl Ending {
    pub(crate) fn is_failure(&self) -> bool {
        matches!(self, Ending::Exited(exit) if *exit != Exit::Code(0))
    }
}

/// How the last try of the user's check ended.
pub(super) struct Outcome {
    /// `None` if it took too long.
    pub(super) exit: Option<Exit>,
    pub(super) tries: usize,
    pub(super) at: SimTime,
    pub(super) lines: Vec<String>,
}

/// The state of the application when it first got SIGTERM at the end.
pub(super) struct Standstill {
    /// Since its last step, or the last fault.
    pub(super) time: Duration,
    /// A long time without a step, after which it went on by itself.
    pub(super) longest_stall: Option<Duration>,
    /// A sentence about the new partitions that it has not read from their start.
    pub(super) added: Option<String>,
    /// Sentences about its positions and its last request.
    pub(super) lines: Vec<String>,
}

/// What the stores and the files of an application contain.
#[derive(Default)]
pub(crate) struct Stores {
    pub(crate) state: FinalState,
    /// The members that were read as stores. Their files and their requests are not results of their own.
    pub(crate) servers: Vec<usize>,
    pub(crate) read_at: Duration,
}

#[derive(Default)]
pub(crate) struct Activity {
    pub(super) inputs: Vec<(u64, Input)>,
    pub(super) last_tick: u64,
    /// `None` while the clients work.
    pub(crate) ending: Option<Ending>,
    /// The index of the instance that the ending is about.
    pub(super) instance: usize,
    /// When it last exited.
    pub(super) exited: SimTime,
    /// The failures after which an instance was started again.
    pub(super) survived: Vec<(SimTime, usize, Exit)>,
    pub(super) has_connected: bool,
    /// In real time, it has only the assertions.
    pub(crate) processes: ProcessLog,
    /// The number of requests by client id.
    pub(super) clients: LeanMap<Arc<str>, u64>,
    pub(crate) requests: BTreeMap<ApiKey, u64>,
    /// Sentences for the report.
    pub(crate) remarks: Vec<String>,
    /// Why the run cannot pass.
    pub(crate) gaps: Vec<String>,
    /// The scenario has clients of its own, so the run needs none from outside.
    pub(super) has_workloads: bool,

    /// The first topics that clients asked for.
    pub(crate) topics: Vec<String>,
    pub(super) habits: Habits,
    pub(super) old_versions: removed_api_versions::OldVersions,
    pub(crate) profile: Profile,
    pub(super) first_offsets: FirstOffsets,
    /// At the end of the run.
    pub(super) backlog: Backlog,
    pub(super) standstill: Option<Standstill>,
    pub(super) last_start: Option<LastStart>,
    /// Not all of our input is acknowledged yet.
    pub(super) is_feeding: bool,
    /// With `--rate`, the records of the input that are not in their topic yet.
    pub(super) unfed: usize,
    /// For each record that went to another partition because its topic had grown, the planned and the actual one.
    pub(super) moved_records: Vec<[broker_types::TopicIdPartition; 2]>,
    /// The offsets that the steps `shape-input` have added to the input.
    pub(super) padding: Vec<super::input::Padding>,
    /// The check has begun. Its requests are not those of the application.
    pub(super) is_checking: bool,
    /// The end of what its latest process has printed.
    pub(super) check_output: Vec<u8>,
    pub(super) check: Option<Outcome>,
    /// Its try after the last start.
    pub(super) last_check: Option<Outcome>,
    /// The messages between services up to the last progress. Later ones are mostly polls that find nothing.
    pub(crate) busy_conversations: LeanMap<(usize, usize), [u64; 2]>,
    pub(crate) are_services_up: bool,
    /// The HTTP requests of the input that have ended.
    pub(crate) attempts: Vec<Attempt>,
    /// An input waits until the application has finished the others: the last request, or the record of a control run.
    pub(crate) holds_input: bool,
    /// The requests that each member has accepted from another one, and their total size.
    pub(crate) accepted_requests: Vec<(usize, Vec<u8>, scenarios_system::processes::owner::ResponseBytes)>,
    pub(crate) accepted_bytes: u64,
    /// A client has the id that Kafka Streams gives to those of its threads.
    pub(crate) has_streams: bool,
    /// The groups of the cluster, when the state was last read.
    pub(crate) groups: Vec<String>,
    /// What the running `dump` commands have printed.
    pub(crate) dump: Vec<u8>,
    /// The content of stores and files, and when it was last read.
    pub(crate) stores: Option<Stores>,
    /// What became of the input, or why that is unknown. `None` if the run has not come so far.
    pub(crate) outcome: Option<Result<Arc<scenarios_results::Outcome>, String>>,
}

impl AsMut<ProcessLog> for Activity {
    fn as_mut(&mut self) -> &mut ProcessLog {
        &mut self.processes
    }
}

impl Activity {
    /// The application has written or committed something.
    pub(super) fn progressed(&mut self) {
        self.processes.notices.progressed();
        self.old_versions.progressed();
        self.busy_conversations.clone_from(&self.processes.conversations);
    }

    /// Whether the check has passed only after the last start.
    pub(super) fn is_cured(&self) -> bool {
        self.last_check.as_ref().is_some_and(|last| last.exit == Some(Exit::Code(0)))
    }

    /// Steps count from `zero`.
    pub(super) fn complete_profile(&mut self, zero: SimTime, end: SimTime) {
        let Activity { profile, habits, requests, .. } = self;
        profile.follow(Duration::from_nanos(end.0), false, requests);
        if profile.spans.is_empty() {
            profile.requests.clone_from(requests);
        }

        profile.zero = Duration::from_nanos(zero.0);
        profile.timeouts = habits.timeouts.values().copied().collect();
        profile.has_librdkafka = habits.has_librdkafka;
        profile.impossible_errors = habits.impossible_errors.iter().copied().collect();
        profile.commit_interval = habits.commit_interval();
        profile.has_ended_itself = self.ending == Some(Ending::Exited(Exit::Code(0)));
    }

    /// Counts a request, and returns the name of its client.
    pub(super) fn count(&mut self, client_id: Option<&str>, api: ApiKey) -> Arc<str> {
        if !self.is_checking {
            *self.requests.entry(api).or_default() += 1;
            self.old_versions.note_supported(api);
        }
        let name = client_id.filter(|id| !id.is_empty()).unwrap_or("a client without an id");
        self.has_streams |= api == ApiKey::ApiVersions && name.contains("-StreamThread-");
        let name = &name[..name.floor_char_boundary(NAME_LENGTH)];
        let name = self.clients.get_key_value(name).map_or_else(|| name.into(), |(known, _)| known.clone());
        *self.clients.entry(name.clone()).or_default() += 1;
        name
    }

    /// Whether a session of this name is one of an outside client. Later instances have a number after `#`.
    pub(super) fn has_client(&self, session: &str) -> bool {
        self.clients.contains_key(session)
            || session.rsplit_once('#').is_some_and(|(id, _)| self.clients.contains_key(id))
    }

    pub(super) fn asked_for(&mut self, topic: &str) {
        if self.topics.len() < NAMED && topic.len() <= 249 && self.topics.iter().all(|known| known != topic) {
            self.topics.push(topic.to_owned());
        }
    }

    pub(super) fn clients(&self) -> Option<String> {
        let mut names: Vec<String> = self.clients.keys().take(NAMED_CLIENTS).map(ToString::to_string).collect();
        if self.clients.len() > NAMED_CLIENTS {
            names.push(format!("{} more", self.clients.len() - NAMED_CLIENTS));
        }
        let requests = counted(self.clients.values().sum(), "request");
        (!names.is_empty()).then(|| format!("External clients: {} ({requests}).", list(&names)))
    }
}
