//! Measures the speed of the simulation with fixed seeds.

use broker_client::{
    Acks, Client, NewTopic, Producer, ProducerConfig, Record, TransactionalConfig, TransactionalProducer,
};
use broker_env::{SharedEnv, Task, watch};
use broker_types::{TopicId, TopicIdPartition, TopicName};
use bytes::Bytes;
use checker::{Context, Outcome, WhiteBox};
use scenarios_file::{Scenario, Topic};
use scenarios_runner::clock::real_time;
use scenarios_runner::cluster::{Cluster, Shared, bootstrap};
use scenarios_runner::history::{Recorder, Sending, digest, value_bytes};
use scenarios_runner::phases::Options;
use scenarios_runner::workloads::{Scene, simulated_clock};
use sim::meter::Meter;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The results of one measurement.
#[derive(Clone, Debug, Default)]
pub(crate) struct Figures {
    /// Produce requests with acks=all, replication factor 3 and one record of 100 bytes, per CPU-second.
    pub produces_per_cpu_second: f64,
    /// Transactions of ten records in three partitions, per CPU-second.
    pub transactions_per_cpu_second: f64,
    /// Simulated seconds of an idle cluster of three brokers and three controllers per CPU-second.
    pub idle_simulated_seconds_per_cpu_second: f64,
    /// CPU-seconds for a run of 60 s at 300 requests per second with all checks.
    pub run_60s_cpu_seconds: f64,
    /// The same if two groups of three members consume the records, one with each protocol.
    pub run_60s_with_groups_cpu_seconds: f64,
    /// The largest resident set of this process so far.
    pub peak_rss_bytes: u64,
    /// The share of each layer in the CPU time of the produce requests.
    pub layers: BTreeMap<&'static str, f64>,
}

/// The layer of a task or another measured label.
fn layer(label: &str) -> &'static str {
    match label {
        "connection" | "listener" => "broker: connections",
        "replicas" | "flush" | "search-by-time" => "broker: replicas and storage",
        "replica-fetcher" => "broker: fetchers",
        "quorum" | "quorum-channel" | "alter-partition" | "forward" | "lifecycle" => "broker: quorum and controller",
        "client connection" | "client metadata" | "producer" | "producer id" => "client",
        "trace" => "trace",
        "judge" => "online judge",
        "main" => "workload and recorder",
        _ => "world: executor, network, disks, clocks",
    }
}

/// Measures the shares in a separate run, because the measurement itself takes time.
fn layers() -> BTreeMap<&'static str, f64> {
    let meter = Meter::new(real_time);
    let _ = busy(42, Duration::from_secs(5), Some(meter.clone()));
    let spent = meter.spent();
    let all: Duration = spent.values().sum();
    let mut layers = BTreeMap::new();
    for (label, time) in spent {
        *layers.entry(layer(label)).or_default() += time.as_secs_f64() / all.as_secs_f64();
    }
    layers
}

/// The CPU time of all threads of this process.
fn cpu() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(u64::try_from(now.tv_sec).unwrap_or(0), u32::try_from(now.tv_nsec).unwrap_or(0))
}

/// The largest resident set in bytes; 0 if the system does not report it.
#[allow(clippy::disallowed_methods)]
fn peak_rss() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap_or_default();
    line.split_whitespace().nth(1).and_then(|kib| kib.parse::<u64>().ok()).unwrap_or(0) * 1024
}

#[must_use]
pub(crate) fn measure() -> Figures {
    let (produces, busy_cpu) = busy(42, Duration::from_secs(20), None);
    let (committed, committing_cpu) = transactions(42, Duration::from_secs(20));
    let start = cpu();
    let idle_for = idle(42, Duration::from_secs(600));
    let idle_cpu = cpu() - start;
    let run = |consumers| {
        let start = cpu();
        steady(42, consumers);
        (cpu() - start).as_secs_f64()
    };
    Figures {
        produces_per_cpu_second: produces as f64 / busy_cpu.as_secs_f64(),
        transactions_per_cpu_second: committed as f64 / committing_cpu.as_secs_f64(),
        idle_simulated_seconds_per_cpu_second: idle_for.as_secs_f64() / idle_cpu.as_secs_f64(),
        run_60s_cpu_seconds: run(ONE_CONSUMER),
        run_60s_with_groups_cpu_seconds: run(TWO_GROUPS),
        peak_rss_bytes: peak_rss(),
        layers: layers(),
    }
}

/// The partitions of the topic.
const PARTITIONS: i32 = 3;

fn cluster_of_three() -> Scenario {
    let mut scenario =
        Scenario { name: "bench".to_owned(), defaults: scenarios_file::Preset::Short, ..Scenario::default() };
    scenario.cluster.config.insert("min.insync.replicas".to_owned(), 2.into());
    scenario.topics.push(Topic::new("bench", 3, 3));
    scenario
}

/// Eight producers on three partitions, each with one request in flight and no pauses. Returns the number of acknowledged records
/// and the CPU time.
fn busy(seed: u64, duration: Duration, meter: Option<Meter>) -> (u64, Duration) {
    let start = cpu();
    let (produces, _) = saturated(seed, duration, meter, 0, |client| Box::pin(client.produce()));
    (produces, cpu() - start)
}

/// Eight producers that commit transactions of ten records in three partitions. Returns the number of transactions and the CPU time.
fn transactions(seed: u64, duration: Duration) -> (u64, Duration) {
    let start = cpu();
    let (committed, _) = saturated(seed, duration, None, 0, |client| Box::pin(client.commit()));
    (committed, cpu() - start)
}

/// The rate of [`busy`] beside idle partitions, divided by its rate without them.
pub(crate) struct Share {
    pub per_cpu_second: f64,
    pub per_simulated_second: f64,
}

/// The creation of the partitions does not count.
pub(crate) fn beside_idle_partitions(count: u16) -> Share {
    let run = |idle| saturated(42, Duration::from_secs(20), None, idle, |client| Box::pin(client.produce()));
    let ((alone, alone_cpu), (beside, beside_cpu)) = (run(0), run(count));
    assert!(alone > 0 && beside > 0, "a run failed: {alone} requests alone, {beside} beside {count} partitions");
    let requests = beside as f64 / alone as f64;
    Share { per_cpu_second: requests * alone_cpu.div_duration_f64(beside_cpu), per_simulated_second: requests }
}

async fn create_topic(client: &Client, name: &str, partitions: i32) -> TopicId {
    let wanted = NewTopic {
        name: TopicName::from(name),
        partitions: Some(partitions),
        replication_factor: Some(3),
        assignment: BTreeMap::new(),
        config: BTreeMap::new(),
    };
    client.admin().create_topic(&wanted).await.expect("the topic is created").id.expect("topics have ids")
}

/// Returns when each partition has replicated one record, which proves that its followers fetch it.
async fn create_idle_partitions(client: &Client, count: i32, timestamp: i64) {
    const PER_TOPIC: u16 = 500;
    for created in (0..count).step_by(PER_TOPIC.into()) {
        let (name, partitions) = (format!("idle-{created}"), (count - created).min(PER_TOPIC.into()));
        create_topic(client, &name, partitions).await;
        let producer = Producer::new(client, ProducerConfig { acks: Acks::All, ..ProducerConfig::default() });
        let record = |partition| Record {
            topic: name.as_str().into(),
            partition: Some(partition),
            timestamp,
            key: None,
            value: None,
            headers: Vec::new(),
        };
        let deliveries: Vec<_> = (0..partitions).map(|partition| producer.send(record(partition))).collect();
        for delivery in deliveries {
            delivery.await.expect("the cluster has no faults");
        }
    }
}

/// Eight clients without pauses, on a cluster of three. Returns the number of completed requests or transactions, and the CPU time
/// since the clients started.
fn saturated(
    seed: u64,
    duration: Duration,
    meter: Option<Meter>,
    idle_partitions: u16,
    work: fn(BusyClient) -> Task,
) -> (u64, Duration) {
    let scenario = cluster_of_three();
    let outcome = sim::run(seed, sim::Config { meter, ..sim::Config::default() }, move |world| async move {
        let shared = Shared::new(WhiteBox::new(Context::default()));
        let cluster = Cluster::build(world.clone(), &scenario, shared.clone());
        cluster.start_all();
        let recorder = Recorder::default();
        let (_stop, stop) = watch::channel(false);
        let clock = simulated_clock(&world);
        let scene = Scene {
            clock,
            recorder,
            shared: shared.clone(),
            stop,
            bootstrap: bootstrap(&scenario),
            connector: scenarios_runner::cluster::config::security::connector(&scenario),
        };
        let admin = world.add_node("admin", Arc::new(|_, _| Box::pin(std::future::pending())));
        world.start(admin);
        let env = world.env(admin).expect("just started");
        let ready = || shared.view(|view| view.unfenced.values().filter(|unfenced| **unfenced).count()) == 3;
        let booted = world.wait_for(world.now() + Duration::from_secs(60), Duration::from_millis(10), ready).await;
        assert!(booted, "the cluster boots");
        let client = scene.client(env.clone(), "admin");
        let topic = create_topic(&client, "bench", PARTITIONS).await;
        create_idle_partitions(&client, idle_partitions.into(), env.wall().0).await;
        drop(client);
        world.sleep(Duration::from_secs(1)).await;
        let start = cpu();
        let done = Arc::new(AtomicU64::new(0));
        for number in 0..8_i32 {
            let (scene, done) = (scene.clone(), done.clone());
            let boot: sim::Boot = Arc::new(move |env, _| {
                work(BusyClient { env, scene: scene.clone(), topic, number, done: done.clone() })
            });
            world.start(world.add_node(&format!("producer-{number}"), boot));
        }
        world.sleep(duration).await;
        (done.load(Ordering::Relaxed), cpu() - start)
    });
    outcome.finished().unwrap_or_default()
}

/// A client of a benchmark.
struct BusyClient {
    env: SharedEnv,
    scene: Scene,
    topic: TopicId,
    number: i32,
    /// The completed requests or transactions of all clients.
    done: Arc<AtomicU64>,
}

impl BusyClient {
    fn record(&self, partition: i32, value: Bytes) -> Record {
        Record {
            topic: TopicName::from("bench"),
            partition: Some(partition),
            timestamp: self.env.wall().0,
            key: None,
            value: Some(value),
            headers: Vec::new(),
        }
    }

    async fn produce(self) {
        let client = self.scene.client(self.env.clone(), "bench");
        let config =
            ProducerConfig { acks: Acks::All, linger: Duration::ZERO, max_in_flight: 1, ..ProducerConfig::default() };
        let producer = Producer::new(&client, config);
        let recorder = &self.scene.recorder;
        let session = recorder.session();
        let partition = TopicIdPartition { topic: self.topic, partition: self.number % PARTITIONS };
        loop {
            let value = recorder.value();
            let record = self.record(partition.partition, value_bytes(value, 100));
            let digest = digest(None, record.value.as_deref(), record.timestamp, std::iter::empty());
            let sending = Sending { partition, value, digest, acks: checker::Acks::All, idempotent: true };
            let op = recorder.send(session, self.scene.now(), sending);
            let offset = producer.send(record).await.ok().and_then(|metadata| metadata.offset);
            let outcome = if offset.is_some() { Outcome::Ok } else { Outcome::Unknown };
            recorder.sent(op, self.scene.now(), outcome, offset, None);
            self.done.fetch_add(u64::from(offset.is_some()), Ordering::Relaxed);
        }
    }

    async fn commit(self) {
        let client = self.scene.client(self.env.clone(), "bench");
        let config = TransactionalConfig {
            transactional_id: format!("bench-{}", self.number).as_str().into(),
            timeout: Duration::from_secs(60),
            max_transaction_version: 2,
            producer: ProducerConfig::default(),
        };
        let mut producer = TransactionalProducer::new(&client, config).await.expect("a producer id");
        loop {
            let mut transaction = producer.begin().await.expect("the last transaction has ended");
            for record in 0..10 {
                drop(transaction.send(self.record(record % PARTITIONS, Bytes::from_static(&[b'x'; 100]))));
            }
            transaction.commit().await.expect("the cluster has no faults");
            self.done.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Runs a cluster without clients. Returns the simulated time.
fn idle(seed: u64, duration: Duration) -> Duration {
    let scenario = cluster_of_three();
    let outcome = sim::run(seed, sim::Config::default(), move |world| async move {
        let shared = Shared::new(WhiteBox::new(Context::default()));
        let cluster = Cluster::build(world.clone(), &scenario, shared);
        cluster.start_all();
        world.sleep(duration).await;
    });
    outcome.simulated.since(sim::SimTime(0))
}

const ONE_CONSUMER: &str = r#"
[[workload]]
consume = { topic = "orders", clients = 1 }
"#;
const TWO_GROUPS: &str = r#"
[[workload]]
consume = { topic = "orders", group = "billing", members = 3 }
[[workload]]
consume = { topic = "orders", group = "shipping", members = 3, protocol = "consumer" }
"#;

/// Runs a complete scenario of 60 s at 300 requests per second with all checks.
fn steady(seed: u64, consumers: &str) {
    let text = r#"
name = "bench-60s"
question = "How much does an ordinary run cost?"
defaults = "short"
[cluster]
config = { "min.insync.replicas" = 2 }
[[topic]]
name = "orders"
partitions = 3
[[workload]]
produce = { topic = "orders", clients = 3, rate = "150/s" }
[run]
duration = "60s"
"#;
    let scenario = scenarios_file::parse("bench-60s", &format!("{text}{consumers}")).expect("a valid scenario");
    let report = scenarios_runner::phases::run_on_own_broker(
        &scenario,
        seed,
        &Options::default(),
        scenarios_requests::WORKLOADS,
    );
    assert_eq!(report.verdict, checker::Verdict::Pass, "{:?}", report.reasons);
}
