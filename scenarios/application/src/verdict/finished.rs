//! What a run leaves.

use crate::{Profile, Recording};
use broker_wire::ApiKey;
use reports::RunReport;
use scenarios_system::brokers::BrokerRun;
use scenarios_system::log::Conversations;
use sim::trace::Checkpoint;
use std::collections::BTreeMap;
use std::time::Duration;
use tempfile::NamedTempFile;

pub struct Finished {
    pub report: RunReport,
    pub checkpoints: Vec<Checkpoint>,
    /// The number of requests that an application sent.
    pub requests: BTreeMap<ApiKey, u64>,
    pub conversations: Conversations,
    /// The clients and servers among them that use plain HTTP.
    pub http_conversations: Vec<(String, String)>,
    /// The first topics whose metadata it has asked for.
    pub topics: Vec<String>,
    /// What became of its input, if its final state was read.
    pub outcome: Option<Result<std::sync::Arc<scenarios_results::Outcome>, String>>,
    pub profile: Profile,
    /// What it printed inside the world.
    pub log: Vec<u8>,
    /// What it printed in real time, if that was kept.
    pub log_file: Option<NamedTempFile>,
    /// Repeats a run in real time.
    pub recording: Option<Recording>,
    /// The time by which the world fell behind the real clock.
    pub given_up: Duration,
    /// It has recorded what the guests saw.
    pub machine: scenarios_host::machine::Machine,
}

impl From<BrokerRun> for Finished {
    fn from(BrokerRun { report, checkpoints, log }: BrokerRun) -> Self {
        Finished { log, ..(report, checkpoints).into() }
    }
}

impl From<(RunReport, Vec<Checkpoint>)> for Finished {
    fn from((report, checkpoints): (RunReport, Vec<Checkpoint>)) -> Self {
        let (requests, conversations, log, given_up, machine) = Default::default();
        Finished {
            report,
            checkpoints,
            requests,
            conversations,
            http_conversations: Vec::new(),
            topics: Vec::new(),
            outcome: None,
            log,
            profile: Profile::default(),
            log_file: None,
            recording: None,
            machine,
            given_up,
        }
    }
}
