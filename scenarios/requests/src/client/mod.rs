//! A client that sends single requests to brokers of its choice, and passes the answers to the judge.

use broker_client::{Client, ClientConfig};
use broker_env::SharedEnv;
use broker_types::{MonoTime, NodeId, TopicId};
use broker_wire::{Request, Response};
use checker::{Answer, Call, Received};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use scenarios_file::{Requests, Scenario};
use scenarios_runner::workloads::{RequestWorkloads, Scene};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

/// How long a client waits for a response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a request, by default in its newest version, and evaluates to the response. Returns `None` if there is none.
macro_rules! ask {
    ($caller:expr, $api:ident, $body:expr) => {
        ask!($caller, $api, $body, i16::MAX)
    };
    ($caller:expr, $api:ident, $body:expr, $version:expr) => {{
        let request = broker_wire::Request::$api($body);
        let broker_wire::Response::$api(response) = $caller.send($version, request).await? else { return None };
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
        let response = Box::pin(client.call(u16::try_from(self.call.broker.0 - 1).ok()?, version, request)).await;
        self.call.ended = self.scene.now();
        response.inspect(|_| self.scene.recorder.count_response()).ok()
    }

    /// Has the last response checked.
    pub(super) fn report(&self, answer: Answer) {
        self.scene.shared.judge(|judge| judge.received(self.call, &Received::Answer(answer)));
    }

    /// Has a value of the last response compared with the one that Kafka's rules prescribe. `None` if they differ.
    pub(super) fn expect<T: Debug>(&self, request: &str, found: T, expected: T) -> Option<()> {
        let (found, expected) = (format!("{found:?}"), format!("{expected:?}"));
        let is_same = found == expected;
        self.report(Answer::Prescribed { request: request.to_owned(), expected, found });
        is_same.then_some(())
    }

    /// The id of a topic. `None` if the name has had none, or several.
    pub(super) fn only_id(&self, topic: &str) -> Option<TopicId> {
        self.scene.shared.judge(|judge| {
            let mut ids = judge.context().topics.iter().filter(|(_, name)| *name == topic).map(|(id, _)| *id);
            ids.next().filter(|_| ids.next().is_none())
        })?
    }

    pub(super) fn below(&mut self, count: usize) -> usize {
        self.rng.next_u32() as usize % count.max(1)
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> Option<T> {
        choices.get(self.below(choices.len())).cloned()
    }
}
