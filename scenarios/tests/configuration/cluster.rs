//! A small simulated cluster whose requests and files a test can inspect.

use crate::world::{CLUSTER, Raw};
use broker_node::{Broker, Config, parse_properties};
use broker_security::{Mechanism, ScramKeys};
use broker_types::Silent;
use broker_wire::messages::ApiKey;
use broker_wire::{Listener, Request, Response, decode_request};
use bytes::Bytes;
use futures_util::future::{Either, LocalBoxFuture, select};
use sim::{HostId, NetworkTap, Sent, TapVerdict, World};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{broadcast, oneshot};

pub const BROKER_PORT: u16 = 9092;
pub const CONTROLLER_PORT: u16 = 9093;
/// The id of the first controller. Brokers start at 1.
pub const CONTROLLER: i32 = 101;

/// The nodes of a cluster, and lines of their properties. `{id}` stands for the id of the node.
#[derive(Clone, Copy)]
pub struct Setup {
    brokers: i32,
    controllers: i32,
    settings: &'static str,
}

pub const ONE: Setup = Setup { brokers: 1, controllers: 1, settings: "" };
pub const TWO: Setup = Setup { brokers: 2, ..ONE };
pub const QUORUM: Setup = Setup { brokers: 0, controllers: 3, settings: "" };

impl Setup {
    pub const fn with(self, settings: &'static str) -> Setup {
        Setup { settings, ..self }
    }

    fn config(self, id: i32, line: &str) -> Config {
        let voters = (CONTROLLER..CONTROLLER + self.controllers).map(|id| format!("{id}@node-{id}:{CONTROLLER_PORT}"));
        let mut text = format!(
            "node.id={id}\nprocess.roles=broker\nlisteners=PLAINTEXT://node-{id}:{BROKER_PORT}\nlog.dirs=/data\n\
             controller.quorum.voters={}\ncontroller.listener.names=CONTROLLER\n\
             offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\n\
             transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n{}\n{line}\n",
            voters.collect::<Vec<_>>().join(","),
            self.settings,
        );
        if id >= CONTROLLER {
            text += &format!("process.roles=controller\nlisteners=CONTROLLER://node-{id}:{CONTROLLER_PORT}");
        }
        let mut config =
            Config::from_properties(&parse_properties(&text.replace("{id}", &id.to_string()))).unwrap().config;
        for user in ["node", "admin"].into_iter().filter(|_| text.contains("# with SCRAM users")) {
            let keys = ScramKeys::of_password(Mechanism::ScramSha256, "first", "salt".into(), 4096);
            config.security.add_credential(user, Mechanism::ScramSha256, keys);
        }
        config
    }

    /// Runs `probe` on a new cluster with one more line of properties. All brokers have the partition `t-0`; broker 1 leads it.
    pub fn run(self, line: &'static str, probe: fn(&Cluster) -> LocalBoxFuture<'_, bool>) -> bool {
        let limits = sim::Config { time_limit: Some(Duration::from_secs(600)), ..sim::Config::default() };
        let outcome = sim::run(1, limits, move |world| async move {
            let client = world.add_node("client", Arc::new(|_, _| Box::pin(std::future::pending())));
            world.start(client);
            let cluster = Cluster { world, client, traffic: Arc::default(), shutdowns: broadcast::Sender::new(4) };
            cluster.world.set_tap(Box::new(Tap(cluster.traffic.clone())));
            for id in (CONTROLLER..CONTROLLER + self.controllers).chain(1..=self.brokers) {
                cluster.add_node(id, self.config(id, line));
            }
            if self.brokers > 0 {
                cluster.sleep(3000).await;
                assert!(cluster.create("t", self.brokers).await.is_none());
                cluster.sleep(1000).await;
            }
            probe(&cluster).await
        });
        outcome.expect_clean()
    }
}

/// A request on the network.
#[derive(Clone)]
pub struct Seen {
    pub from: HostId,
    pub port: u16,
    pub request: Request,
}

#[derive(Default)]
struct Traffic {
    seen: Vec<Seen>,
    fault: Option<(u16, ApiKey, TapVerdict)>,
}

struct Tap(Arc<Mutex<Traffic>>);

impl NetworkTap for Tap {
    fn on_send(&mut self, sent: &Sent<'_>) -> TapVerdict {
        let kind = if sent.port == CONTROLLER_PORT { Listener::Controller } else { Listener::Broker };
        let frame = sent.by_initiator.then(|| Bytes::from(sent.bytes.concat())).filter(|frame| frame.len() > 4);
        let Some(Ok((_, request))) = frame.map(|frame| decode_request(kind, frame.slice(4..))) else {
            return TapVerdict::Pass;
        };
        let mut traffic = self.0.lock().unwrap();
        let fault = traffic.fault.filter(|(port, api, _)| (*port, *api) == (sent.port, request.api_key()));
        traffic.seen.push(Seen { from: sent.from, port: sent.port, request });
        fault.map_or(TapVerdict::Pass, |(.., verdict)| verdict)
    }
}

pub struct Cluster {
    pub world: World,
    client: HostId,
    traffic: Arc<Mutex<Traffic>>,
    shutdowns: broadcast::Sender<i32>,
}

impl Cluster {
    fn add_node(&self, id: i32, config: Config) {
        let shutdowns = self.shutdowns.clone();
        let boot: sim::Boot = Arc::new(move |env, _| {
            let (config, mut shutdowns) = (config.clone(), shutdowns.subscribe());
            Box::pin(async move {
                let formatted = broker_node::format(&env, &config, CLUSTER).await;
                assert!(formatted.is_ok() || !config.more_log_dirs.is_empty(), "{formatted:?}");
                let mut broker = Broker::start(env, Arc::new(Silent), config).await.unwrap();
                let asked = async { while shutdowns.recv().await.is_ok_and(|node| node != id) {} };
                if matches!(select(Box::pin(asked), Box::pin(broker.stopped())).await, Either::Left(_)) {
                    broker.shutdown().await;
                }
            })
        });
        self.world.start(self.world.add_node(&format!("node-{id}"), boot));
    }

    pub fn host(&self, id: i32) -> HostId {
        self.world.find(&format!("node-{id}")).unwrap()
    }

    pub fn shut_down(&self, id: i32) {
        self.shutdowns.send(id).unwrap();
    }

    /// Crashes a broker, and waits until its session has ended.
    pub async fn lose(&self, id: i32) {
        self.world.crash(self.host(id));
        self.sleep(10_000).await;
    }

    pub async fn sleep(&self, ms: u64) {
        self.world.sleep(Duration::from_millis(ms)).await;
    }

    /// The client's wall clock in milliseconds.
    pub fn now(&self) -> i64 {
        self.world.env(self.client).unwrap().wall().0
    }

    pub async fn ask_at(&self, id: i32, port: u16, version: i16, request: Request) -> Response {
        let (env, (done, response)) = (self.world.env(self.client).unwrap(), oneshot::channel());
        let task = async move {
            let mut raw = Raw::open(&env, (&format!("node-{id}"), port)).await.expect("the node listens");
            let _ = done.send(raw.ask(version, &request, Duration::from_secs(100)).await);
        };
        assert!(self.world.spawn_on(self.client, "request", Box::pin(task)));
        response.await.unwrap().expect("a response")
    }

    /// Whether broker 1 serves one more connection while this many others are open.
    pub async fn serves_next_to(&self, others: usize) -> bool {
        let (env, (done, is_served)) = (self.world.env(self.client).unwrap(), oneshot::channel());
        let task = async move {
            let (request, mut open, mut response) = (Request::ApiVersions(Default::default()), Vec::new(), None);
            for _ in 0..=others {
                let mut raw = Raw::open(&env, ("node-1", BROKER_PORT)).await.expect("the node listens");
                response = raw.ask(0, &request, Duration::from_secs(2)).await;
                open.push(raw);
            }
            let _ = done.send(response.is_some());
        };
        assert!(self.world.spawn_on(self.client, "requests", Box::pin(task)));
        is_served.await.unwrap()
    }

    /// Runs a task on the client.
    pub async fn as_client<T: Send + 'static, F>(&self, task: impl FnOnce(broker_env::SharedEnv) -> F) -> T
    where
        F: Future<Output = T> + Send + 'static,
    {
        let (task, (done, result)) = (task(self.world.env(self.client).unwrap()), oneshot::channel());
        assert!(self.world.spawn_on(self.client, "task", Box::pin(async move { drop(done.send(task.await)) })));
        result.await.unwrap()
    }

    /// Asks the first broker that is up.
    pub async fn ask(&self, version: i16, request: Request) -> Response {
        self.ask_at(if self.world.is_up(self.host(1)) { 1 } else { 2 }, BROKER_PORT, version, request).await
    }

    /// Returns the requests of one kind that are sent within the next `ms`, and applies `verdict` to them.
    pub async fn watch(&self, port: u16, api: ApiKey, verdict: TapVerdict, ms: u64) -> Vec<Seen> {
        *self.traffic.lock().unwrap() = Traffic { seen: Vec::new(), fault: Some((port, api, verdict)) };
        self.sleep(ms).await;
        let seen = std::mem::take(&mut *self.traffic.lock().unwrap()).seen;
        seen.into_iter().filter(|seen| (seen.port, seen.request.api_key()) == (port, api)).collect()
    }

    /// The contents of broker 1's files whose paths have this start and this end.
    pub fn files(&self, start: &str, end: &str) -> Vec<Bytes> {
        let disk = self.world.disk_snapshot(self.host(1));
        let paths = disk.files().filter(|(path, _)| path.starts_with(start) && path.ends_with(end));
        paths.map(|(path, _)| disk.read(path).unwrap()).collect()
    }
}
