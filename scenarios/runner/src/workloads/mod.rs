//! Clients of a run: loops over our own client library, each on a host of its own, that record what they do and get.

mod admin_churn;
pub(crate) mod canaries;
mod consumers;
mod custom;
pub(crate) mod fresh_clients;
mod producers;
mod recording;
mod requests;
mod transactions;

pub use consumers::consume::read_to_end;
pub(crate) use consumers::consume::unread;
pub use custom::{CustomClient, SendAs, Session};
pub(crate) use producers::producer_ids::ProducerIds;
pub use recording::request_watcher::{RequestWatcher, WatchedRequest};
pub use requests::{RequestClient, RequestWorkloads};

use crate::cluster::Shared;
use crate::cluster::group_members::PlacedClient;
use crate::cluster::group_members::planned_with;
use crate::history::Recorder;
use crate::history::wire::Origin;
use broker_client::{Client, ClientConfig, ClientError, TopicMetadata};
use broker_env::{SharedEnv, Task, watch};
use broker_types::lean::LeanMap;
use broker_types::{NodeId, TopicName};
use broker_wire::Request;
use checker::SimTime;
use scenarios_file::{Requests, Scenario, Workload};
use sim::{HostId, World};
use std::sync::Arc;

/// Reads the time since the start of the traffic, which the history uses.
pub type Clock = Arc<dyn Fn() -> SimTime + Send + Sync>;

/// The clock of a simulated run.
pub fn simulated_clock(world: &World) -> Clock {
    let world = world.clone();
    Arc::new(move || crate::history::moment(world.now()))
}

/// What all clients of a run share. The clients do not know whether the run is simulated.
#[derive(Clone)]
pub struct Scene {
    pub clock: Clock,
    pub recorder: Recorder,
    /// The state of the cluster, as its nodes report it.
    pub shared: Arc<Shared>,
    /// Becomes true when the clients have to stop.
    pub stop: watch::Receiver<bool>,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<(String, u16)>,
    /// TLS and the login.
    pub connector: broker_security::Connector,
}

impl Scene {
    /// The time since the start of the traffic.
    #[must_use]
    pub fn now(&self) -> SimTime {
        (self.clock)()
    }

    /// `metadata.max.age.ms` of members and transactional clients. With Kafka's 5 minutes, a short run would end before
    /// they notice new partitions or a new `transaction.version`.
    pub(crate) fn metadata_max_age(&self) -> std::time::Duration {
        let is_short = self.shared.settings(|settings| settings.scenario.defaults == scenarios_file::Preset::Short);
        std::time::Duration::from_secs(if is_short { 10 } else { 300 })
    }

    /// Creates a client of this cluster.
    #[must_use]
    pub fn client(&self, env: SharedEnv, client_id: &str) -> Client {
        self.client_of(env, self.client_config(client_id))
    }

    /// Creates a client with this configuration. The metadata that it receives goes into the history, in a session of its own.
    #[must_use]
    pub fn client_of(&self, env: SharedEnv, config: ClientConfig) -> Client {
        let client_id = config.client_id.clone();
        let client = Client::new(env.clone(), config);
        let (scene, session) = (self.clone(), self.recorder.session());
        client.on_metadata(move |received| {
            let asked = consumers::consume::asked_at(&env, &scene)(received.asked_at);
            let now = scene.now();
            scene.recorder.metadata(session, asked, now, received);
        });
        self.listen(&client, &client_id, u64::from(session.0));
        let scene = self.clone();
        client.on_wait(move |wait| scene.note_wait(wait));
        let scene = self.clone();
        client.on_exchange(move |exchange| {
            let now = scene.now();
            let began = consumers::consume::at_earliest(now, exchange.took);
            if exchange.response.is_some() {
                scene.recorder.count_response();
            }
            if client_id != RequestWorkloads::CLIENT_ID {
                scene.shared.count_refusals(now, exchange.response);
            }
            let exchange = recording::exchanges::convert(exchange, now);
            // A client that stands still gets the response late. This is not the broker's fault.
            if !scene.shared.members.has_paused(scene.recorder.client().unwrap_or(&client_id), began) {
                scene.shared.judge(|judge| judge.exchanged(&exchange));
            }
        });
        client
    }

    /// Shows the requests of a client to the judge, and to the history from the wire if there is one. `peer` is unique.
    fn listen(&self, client: &Client, client_id: &str, peer: u64) {
        let calls =
            recording::calls::listener(self.clone(), client_id.to_owned(), self.recorder.client().map(str::to_owned));
        let repeats = recording::repeated_requests::listener(self.clone());
        if self.recorder.wire(|_| ()).is_none() {
            client.on_call(move |node, request| calls(node, request, true));
            return client.on_request(repeats);
        }
        let is_final = client_id == consumers::consume::FINAL_READER;
        let origin = Origin { peer, broker: NodeId(0), client: client_id.into(), is_final, instance: None };
        let (scene, unanswered) = (self.clone(), origin.clone());
        client.on_request(move |request| match request {
            Request::Produce(produce) if produce.acks == 0 => drop(scene.asked_on_wire(&unanswered, request)),
            // On the wire, a batch without a producer id is a new one each time.
            Request::Produce(_) => {}
            _ => repeats(request),
        });
        let scene = self.clone();
        client.on_call(move |node, request| {
            // Clients give bootstrap servers negative ids: -1 is broker 1.
            let pending = scene.asked_on_wire(&Origin { broker: NodeId(node.0.abs()), ..origin.clone() }, request);
            let (scene, listener) = (scene.clone(), calls(node, request, true));
            Some(Box::new(move |response| {
                pending.iter().for_each(|pending| scene.answered_on_wire(pending, response.ok()));
                listener.into_iter().for_each(|listener| listener(response));
            }))
        });
    }

    /// The configuration of a client whose workload may set `request-timeout`.
    fn config_with_timeout(&self, client_id: &str, timeout: Option<scenarios_file::SimDuration>) -> ClientConfig {
        let usual = self.client_config(client_id);
        ClientConfig { request_timeout: timeout.map_or(usual.request_timeout, |timeout| timeout.0), ..usual }
    }

    /// The default configuration of a client.
    #[must_use]
    pub fn client_config(&self, client_id: &str) -> ClientConfig {
        ClientConfig {
            bootstrap: self.bootstrap.clone(),
            client_id: client_id.to_owned(),
            allow_auto_create_topics: false,
            check_invariants: true,
            connector: self.connector.clone(),
            ..ClientConfig::default()
        }
    }
}

/// Looks a topic up, however long the cluster is unavailable.
async fn find_topic(client: &Client, name: &TopicName) -> Result<TopicMetadata, ClientError> {
    loop {
        match client.topic(name).await {
            Err(error) if error.code.is_retriable() => {}
            result => return result,
        }
    }
}

/// How many more consumers the control interface of `trial serve` can add to each group.
const JOINING_BY_HAND: u32 = 5;

/// What the process of a client runs.
pub type ClientMain = Box<dyn Fn(SharedEnv, Scene) -> Task + Send + Sync>;

/// Adds a host for each client of the scenario, and for those in `custom`. None is started yet.
pub(crate) fn add_hosts(
    world: &World,
    scenario: &Scenario,
    requests: RequestWorkloads,
    custom: &[CustomClient],
    scene: &Scene,
) -> Vec<HostId> {
    let custom = custom.iter().cloned().zip(scenario.workloads.len()..).map(|(client, index)| {
        let name = client.name().to_owned();
        (name, of_workload(index, Box::new(move |env, scene| client.process(env, scene))))
    });
    let add = |(name, main): (String, ClientMain)| {
        let scene = Scene { recorder: scene.recorder.of_client(&name), ..scene.clone() };
        world.add_node(&name, Arc::new(move |env, _| main(env, scene.clone())))
    };
    clients(scenario, requests, scene).into_iter().chain(custom).map(add).collect()
}

/// Lets what a client gets done count for the workload with this index.
fn of_workload(index: usize, main: ClientMain) -> ClientMain {
    Box::new(move |env, scene| main(env, Scene { recorder: scene.recorder.of_workload(index), ..scene }))
}

/// The clients of the scenario, with unique names.
pub fn clients(scenario: &Scenario, requests: RequestWorkloads, scene: &Scene) -> Vec<(String, ClientMain)> {
    let mut clients: Vec<(&str, ClientMain)> = Vec::new();
    // The index of each client's workload.
    let mut owners = Vec::new();
    // The numbers go on from one workload to the next. Otherwise their producers would fence each other, or share accounts.
    let (mut banks, mut appenders, mut accounts, mut producers) = (0, 0, 0, LeanMap::<String, u32>::new());
    let mut next_id = |prefix: &str| {
        let count = producers.entry(prefix.to_owned()).or_default();
        *count += 1;
        format!("{prefix}-{count}")
    };
    let request_clients = |kind, start: RequestClient, workload: Requests| {
        (0..workload.clients).map(move |_| {
            let scenario = Arc::new(scenario.clone());
            let main = move |env, scene| start(env, scene, workload, scenario.clone());
            (kind, Box::new(main) as ClientMain)
        })
    };
    for (index, workload) in scenario.workloads.iter().enumerate() {
        let first = clients.len();
        match workload.clone() {
            Workload::Produce(workload) => clients.extend((0..workload.clients).map(|number| {
                let workload = workload.clone();
                let main = move |env, scene| producers::produce::produce(env, scene, workload.clone(), number);
                ("producer", Box::new(main) as ClientMain)
            })),
            Workload::Transfer(workload) => clients.extend((0..workload.clients).map(|_| {
                let (workload, id, number, first) =
                    (workload.clone(), next_id(&workload.transactional_id), banks, accounts);
                (banks, accounts) = (banks + 1, accounts + u64::from(workload.accounts));
                let main = move |env, scene| {
                    transactions::transfer::run(env, scene, workload.clone(), id.clone(), number, first)
                };
                ("bank", Box::new(main) as ClientMain)
            })),
            Workload::ListAppend(workload) => clients.extend((0..workload.clients).map(|_| {
                let (workload, id, number) = (workload.clone(), next_id(&workload.transactional_id), appenders);
                appenders += 1;
                let main =
                    move |env, scene| transactions::list_append::run(env, scene, workload.clone(), id.clone(), number);
                ("appender", Box::new(main) as ClientMain)
            })),
            Workload::Query(workload) => clients.extend(request_clients("query", requests.query, workload)),
            Workload::AdminRequests(workload) => {
                clients.extend(request_clients("operator", requests.admin_requests, workload));
            }
            Workload::RequestSequences(workload) => {
                clients.extend(request_clients("generator", requests.request_sequences, workload));
            }
            Workload::Access(workload) => clients.extend(request_clients("guests", requests.access, workload)),
            // The hosts of members come last.
            Workload::Transform(_) | Workload::ShareConsume(_) => {}
            Workload::Consume(workload) if workload.group.is_some() => {}
            Workload::Consume(workload) => clients.extend((0..workload.clients.unwrap_or(1)).map(|number| {
                let workload = workload.clone();
                let main = move |env, scene| consumers::consume::consume(env, scene, workload.clone(), number);
                ("consumer", Box::new(main) as ClientMain)
            })),
            Workload::AdminChurn(workload) => clients.extend((0..workload.clients).map(|number| {
                let topics: Vec<String> = scenario
                    .topics
                    .iter()
                    .map(|topic| topic.name.clone())
                    .filter(|name| !scenario.deletes(name))
                    .collect();
                let main = move |env, scene| admin_churn::admin_churn(env, scene, workload, topics.clone(), number);
                ("admin", Box::new(main) as ClientMain)
            })),
        }
        let added = clients.split_off(first);
        clients.extend(added.into_iter().map(|(kind, main)| (kind, of_workload(index, main))));
        owners.resize(clients.len(), index);
    }
    let is_controlled = scene.shared.mailbox(|mailbox| !mailbox.ports.is_empty());
    for (index, order) in planned_with(scenario, if is_controlled { JOINING_BY_HAND } else { 0 }) {
        let Some((_, group)) = scenario.workloads[index].membership() else { continue };
        let number = scene.shared.members.add(&group.group, order);
        let main: ClientMain = match scenario.workloads[index].clone() {
            Workload::Transform(workload) => {
                let id = next_id(&workload.transactional_id);
                Box::new(move |env, scene| {
                    transactions::transform::run(env, scene, workload.clone(), id.clone(), number)
                })
            }
            Workload::Consume(workload) => Box::new(move |env, scene| {
                consumers::group_member::run(env, scene, workload.clone(), group.clone(), number)
            }),
            Workload::ShareConsume(workload) => {
                Box::new(move |env, scene| consumers::share_member::run(env, scene, workload.clone(), number))
            }
            _ => continue,
        };
        clients.push(("member", of_workload(index, main)));
        owners.push(index);
    }
    let mut counts: LeanMap<&str, u32> = LeanMap::new();
    let mut earlier = vec![0; scenario.workloads.len()];
    let named = clients.into_iter().zip(owners).map(|((kind, main), index)| {
        let count = counts.entry(kind).or_default();
        *count += 1;
        let name = format!("{kind}-{count}");
        let workload = &scenario.workloads[index];
        if let Some(rack) = workload.rack_of(earlier[index]) {
            let placed = PlacedClient { name: name.clone(), rack: rack.to_owned(), workload: workload.clone() };
            scene.shared.members.placed().push(placed);
        }
        earlier[index] += 1;
        (name, main)
    });
    named.collect()
}

/// The sum of all balances, if clients move tokens between accounts.
pub(crate) fn conserved_total(scenario: &Scenario) -> Option<i64> {
    let banks = scenario.workloads.iter().filter_map(|workload| match workload {
        Workload::Transfer(transfer) => Some(transfer.total()),
        _ => None,
    });
    banks.reduce(|a, b| a + b)
}
