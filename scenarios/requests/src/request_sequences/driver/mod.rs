//! Runs sequences on the cluster, each with new names.

mod events;
mod groups;
mod logs;
mod progress;
mod reconciliation;
mod roles;
mod session;
mod settings;
mod transactions;

use super::operations::{Drawn, MEMBERS};
use crate::client::Caller;
use broker_client::Client;
use broker_types::{NodeId, TopicName};
use checker::{Answer, Call};
use progress::{Progress, Stop};
use scenarios_file::{Scenario, Workload};
use scenarios_runner::cluster::properties;
use session::Session;
use settings::Settings;
use std::time::Duration;

/// How long a client waits for a response. A classic join can take two initial rebalance delays.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the cluster may take to show a late effect, or to answer after a restart.
const SETTLING: Duration = Duration::from_secs(60);

/// How a sequence has ended.
pub(super) enum Ending {
    Agrees,
    /// A fault or a timeout has left its state unknown.
    Abandoned,
    Differs {
        /// How many of its operations have run.
        operations: usize,
        /// Each request with its result.
        requests: Vec<String>,
        difference: String,
    },
}

pub(super) struct Driver {
    pub(super) caller: Caller,
    /// One client for each concurrent request.
    clients: [Client; MEMBERS],
    settings: Settings,
    /// Nothing else disturbs the cluster, so the sequences may restart brokers, and every wait must end.
    controls_cluster: bool,
    /// Only responses show the state of the brokers. They are assumed to have Kafka's default settings.
    is_black_box: bool,
    /// The topics of earlier sequences that may still exist.
    leftovers: Vec<TopicName>,
    broker: NodeId,
}

impl Driver {
    pub(super) fn new(caller: Caller) -> Self {
        let is_black_box = caller.scene.shared.behavior().is_black_box();
        Driver {
            is_black_box,
            clients: std::array::from_fn(|_| caller.another_client(REQUEST_TIMEOUT)),
            settings: if is_black_box {
                Settings::default()
            } else {
                Settings(properties(&caller.scenario, NodeId(1)))
            },
            controls_cluster: controls_cluster(&caller.scenario),
            leftovers: Vec::new(),
            broker: NodeId(1),
            caller,
        }
    }

    /// The broker that got the last request of a sequence, and the present time.
    pub(super) fn last_call(&self) -> Call {
        let now = self.caller.scene.now();
        Call { broker: self.broker, sent: now, ended: now }
    }

    /// Runs a sequence with new names. It is abandoned once `is_over` returns true.
    pub(super) async fn run(&mut self, sequence: &[Drawn], is_over: &(dyn Fn() -> bool + Sync)) -> Ending {
        let leftovers = std::mem::take(&mut self.leftovers);
        let mut session = Session::new(self);
        let mut progress = Progress::default();
        let mut has_cleaned_up = false;
        let result = async {
            for topic in &leftovers {
                session.delete_topic(topic).await?;
            }
            has_cleaned_up = true;
            let model = session.begin().await?;
            progress.play(&mut session, model, sequence, is_over).await
        };
        let mut result = Box::pin(result).await;
        if self.is_black_box && matches!(result, Err(Stop::Differs(_))) && !Box::pin(session.has_same_roles()).await {
            result = Err(Stop::Unknown);
        }
        let is_deleted = has_cleaned_up && Box::pin(session.finish()).await.is_ok();

        let topic = session.topic;
        self.leftovers = if has_cleaned_up { Vec::from_iter((!is_deleted).then_some(topic)) } else { leftovers };
        self.broker = progress.broker.unwrap_or(self.broker);
        (0..progress.requests.len().max(1)).for_each(|_| self.caller.count_request());
        match result {
            Ok(()) => {
                self.caller.scene.recorder.count_sequence();
                let answer = Answer::Sequence { requests: Vec::new(), difference: None };
                self.caller.scene.shared.sequence_ended(self.caller.call, answer);
                Ending::Agrees
            }
            Err(Stop::Unknown) => {
                tracing::debug!(requests = ?progress.requests, "a fault or a timeout has ended a sequence of requests");
                Ending::Abandoned
            }
            Err(Stop::Differs(difference)) => {
                Ending::Differs { operations: progress.operations, requests: progress.requests, difference }
            }
        }
    }
}

fn controls_cluster(scenario: &Scenario) -> bool {
    let clients = scenario.workloads.iter().map(|workload| match workload {
        Workload::RequestSequences(requests) => requests.clients,
        _ => 0,
    });
    clients.sum::<u32>() == 1
        && scenario.actions().next().is_none()
        && scenario.disk.capacity.is_none()
        && scenarios_runner::time_limits::pace(scenario).is_some()
}
