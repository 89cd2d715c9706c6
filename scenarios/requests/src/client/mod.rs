//! A client that sends single requests to brokers of its choice, and passes the answers to the judge.

mod errors;
pub(crate) mod log_dirs;
mod results;

pub(crate) use errors::{Disruption, Unknown};

use broker_client::{Client, ClientConfig};
use broker_env::SharedEnv;
use broker_types::{ErrorCode, MonoTime, NodeId, TopicId};
use broker_wire::{Request, Response};
use checker::{Answer, Call, Received, SimTime};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use reports::FaultKind;
use scenarios_file::{Requests, Scenario};
use scenarios_runner::workloads::{RequestWorkloads, Scene};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

/// How long a client waits for a response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a request with the method `send` of `$sender`, and evaluates to the response. Returns early if there is none.
///
/// `$how` is the first argument of that method. Its default selects the newest version.
macro_rules! ask {
    ($sender:expr, $api:ident, $body:expr) => {
        ask!($sender, $api, $body, i16::MAX)
    };
    ($sender:expr, $api:ident, $body:expr, $how:expr) => {{
        let request = broker_wire::Request::$api($body);
        let broker_wire::Response::$api(response) = $sender.send($how, request).await? else {
            unreachable!("a response is decoded with the API of its request")
        };
        response
    }};
}
pub(super) use ask;

pub(super) struct Caller {
    pub(super) env: SharedEnv,
    pub(super) scene: Scene,
    pub(super) scenario: Arc<Scenario>,
    pub(super) client: Client,
    /// The last request. Its broker gets the next one.
    pub(super) call: Call,
    rng: ChaCha8Rng,
    interval: Duration,
    /// When the next turn begins. Each request moves it by `interval`.
    next: MonoTime,
}

impl Caller {
    pub(super) fn new(env: SharedEnv, scene: Scene, workload: Requests, scenario: Arc<Scenario>) -> Self {
        Caller {
            client: scene.client_of(env.clone(), Self::config(&scene)),
            call: Call { broker: NodeId(1), sent: scene.now(), ended: scene.now() },
            rng: env.entropy("workload/caller"),
            interval: workload.rate.interval() * workload.clients,
            next: env.mono(),
            env,
            scene,
            scenario,
        }
    }

    pub(super) fn config(scene: &Scene) -> ClientConfig {
        ClientConfig {
            retries: 0,
            request_timeout: TIMEOUT,
            default_api_timeout: TIMEOUT,
            ..scene.client_config(RequestWorkloads::CLIENT_ID)
        }
    }

    /// Creates a client with its own connections. A broker serves one request of a connection at a time, so each
    /// concurrent request needs such a client.
    pub(super) fn another_client(&self, request_timeout: Duration) -> Client {
        self.scene.client_of(self.env.clone(), ClientConfig { request_timeout, ..Self::config(&self.scene) })
    }

    /// Waits for the next turn, and draws a broker. Never returns after the end of the traffic.
    pub(super) async fn next_turn(&mut self) {
        let (mut stop, earliest) = (self.scene.stop.clone(), self.env.mono() + Duration::from_millis(1));
        if self.env.until(self.next.max(earliest), stop.wait_for(|stop| *stop)).await.is_some() {
            self.scene.shared.client_done();
            std::future::pending::<()>().await;
        }
        self.next = self.env.mono();
        self.call.broker = NodeId(1 + self.below(self.scene.bootstrap.len()) as i32);
    }

    /// Counts a request against the rate.
    pub(super) fn count_request(&mut self) {
        self.next += self.interval;
    }

    pub(super) async fn send(&mut self, version: i16, request: Request) -> Option<Response> {
        self.send_with(&self.client.clone(), version, request).await
    }

    pub(super) async fn send_with(&mut self, client: &Client, version: i16, request: Request) -> Option<Response> {
        self.count_request();
        self.call.sent = self.scene.now();
        let response = self.exchange(client, self.call.broker, version, request).await;
        self.call.ended = self.scene.now();
        response.ok()
    }

    /// Sends a request once, in the newest version up to `version` that the broker has. A response must contain a
    /// result for what the request names.
    pub(super) async fn exchange(
        &self,
        client: &Client,
        broker: NodeId,
        version: i16,
        request: Request,
    ) -> Result<Response, Unknown> {
        let server = u16::try_from(broker.0 - 1).map_err(|_| Unknown(ErrorCode::BrokerNotAvailable))?;
        let api = request.api_key();
        let needs_results = results::are_due(&request, version);

        let sent = self.scene.now();
        let response = Box::pin(client.call(server, version, request)).await.map_err(|error| Unknown(error.code))?;
        self.scene.recorder.count_response();

        if needs_results && results::are_missing(&response) {
            let question = format!("whether the response to {} has a result", api.name());
            self.compare(Call { broker, sent, ended: self.scene.now() }, &question, false, true);
            return Err(Unknown::NO_RESULT);
        }
        Ok(response)
    }

    /// Has the last response checked.
    pub(super) fn report(&self, answer: Answer) {
        self.report_for(self.call, answer);
    }

    fn report_for(&self, call: Call, answer: Answer) {
        self.scene.shared.judge(|judge| judge.received(call, &Received::Answer(answer)));
    }

    /// Has a value of the last response compared with the one that Kafka's rules prescribe. `None` if they differ.
    pub(super) fn expect<T: Debug>(&self, request: &str, found: T, expected: T) -> Option<()> {
        self.compare(self.call, request, found, expected).then_some(())
    }

    /// Reports both values to the judge, and returns whether they are equal.
    fn compare<T: Debug>(&self, call: Call, request: &str, found: T, expected: T) -> bool {
        let (found, expected) = (format!("{found:?}"), format!("{expected:?}"));
        let is_same = found == expected;
        self.report_for(call, Answer::Prescribed { request: request.to_owned(), expected, found });
        is_same
    }

    /// The time limit for background work that began at `since`, such as an assignment or the move of a log. `None`
    /// unless the cluster has been calm since then.
    pub(super) fn background_limit(&self, since: SimTime) -> Option<Duration> {
        /// For the interval between two assignments, or for a fetch that waits and its backoff.
        const TIMERS: Duration = Duration::from_secs(4);
        const ROUNDS: u32 = 40;
        let pace = self.scene.shared.judge(|judge| judge.pace_since(since))??;
        let is_known = self.scene.shared.behavior().has_known_timers && pace.replicates_at_once;
        is_known.then(|| TIMERS + pace.round * ROUNDS)
    }

    /// The id of a topic. `None` if the name has had none, or several.
    pub(super) fn only_id(&self, topic: &str) -> Option<TopicId> {
        self.scene.shared.judge(|judge| {
            let mut ids = judge.context().topics.iter().filter(|(_, name)| *name == topic).map(|(id, _)| *id);
            ids.next().filter(|_| ids.next().is_none())
        })?
    }

    /// Whether a step or a nemesis of the scenario has one of these kinds.
    pub(super) fn has_step(&self, kinds: &[FaultKind]) -> bool {
        self.scenario.actions().any(|action| kinds.contains(&action.kind()))
    }

    pub(super) fn below(&mut self, count: usize) -> usize {
        self.rng.next_u32() as usize % count.max(1)
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> Option<T> {
        choices.get(self.below(choices.len())).cloned()
    }
}
