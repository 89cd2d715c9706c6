//! A simulated world with one real node, an honest client and any number of other clients.

use broker_client::{
    AutoOffsetReset, Client, ClientConfig, Consumer, ConsumerConfig, NewTopic, Producer, ProducerConfig, Record,
};
use broker_env::{Connection, SharedEnv};
use broker_node::{Broker, Config, parse_properties};
use broker_types::{Silent, TopicId, TopicName, TopicPartition};
use broker_wire::frame::FrameReader;
use broker_wire::messages::ApiKey;
use broker_wire::{Request, Response, decode_response, encode_request};
use bytes::Bytes;
use futures_util::future::{Either, select};
use sim::{DiskFault, Fault, FaultId, HostId, World};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, oneshot, watch};

pub const CLUSTER: &str = "vPeOCWypqUOSepEvx0cbog";
/// The client listener.
pub const BROKER: (&str, u16) = ("node", 9092);
/// The controller listener.
pub const CONTROLLER: (&str, u16) = ("node", 9093);

/// Counts the bytes that the current thread has allocated. A world with its node, network and clients has its own thread.
struct Counting;

thread_local! {
    static ALLOCATED: Cell<isize> = const { Cell::new(0) };
}

#[allow(unsafe_code)]
// SAFETY: every call is passed unchanged to the system's allocator. The rest only changes a thread-local number.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + layout.size().cast_signed());
        // SAFETY: the caller guarantees what the system's allocator requires.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        ALLOCATED.set(ALLOCATED.get() - layout.size().cast_signed());
        // SAFETY: the caller guarantees what the system's allocator requires.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The bytes that this world has allocated and not freed.
pub fn allocated() -> isize {
    ALLOCATED.get()
}

pub struct TestWorld {
    pub sim: World,
    broker: Arc<Mutex<Option<Arc<Broker>>>>,
    /// Starts a controlled shutdown of the node.
    shutdown: Arc<Notify>,
    clients: Cell<u32>,
}

/// Runs a test in a world with one node, which is broker and controller. `settings` are lines of its properties.
pub fn in_test_world<T, F>(seed: u64, settings: &str, test: impl FnOnce(TestWorld) -> F + Send + 'static) -> T
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    let text = format!(
        "node.id=1\nprocess.roles=broker,controller\nlisteners=PLAINTEXT://node:9092,CONTROLLER://node:9093\n\
         controller.quorum.voters=1@node:9093\ncontroller.listener.names=CONTROLLER\nlog.dirs=/data\n\
         auto.create.topics.enable=false\n{settings}\n"
    );
    // A small trace, because tests measure the memory of the world.
    let config =
        sim::Config { time_limit: Some(Duration::from_secs(100_000)), trace_bytes: 64 << 10, ..sim::Config::default() };
    let outcome = sim::run(seed, config, move |world| async move {
        let broker: Arc<Mutex<Option<Arc<Broker>>>> = Arc::default();
        let shutdown = Arc::new(Notify::new());
        let (slot, asked) = (broker.clone(), shutdown.clone());
        let node = world.add_node(
            BROKER.0,
            Arc::new(move |env, _| {
                let (slot, text, asked) = (slot.clone(), text.clone(), asked.clone());
                Box::pin(async move {
                    let parsed = Config::from_properties(&parse_properties(&text)).expect("good properties");
                    assert!(parsed.unknown.is_empty(), "{:?}", parsed.unknown);
                    broker_node::format(&env, &parsed.config, CLUSTER).await.expect("the disk works");
                    let config = Config { check_invariants: true, ..parsed.config };
                    let broker = Broker::start(env, Arc::new(Silent), config).await.expect("it starts");
                    broker.ready().await;
                    let broker = Arc::new(broker);
                    *slot.lock().unwrap() = Some(broker.clone());
                    if let Either::Left((failed, _)) =
                        select(Box::pin(broker.stopped()), Box::pin(asked.notified())).await
                    {
                        return assert!(!failed, "the node failed");
                    }
                    slot.lock().unwrap().take();
                    Arc::into_inner(broker).expect("the last reference").shutdown().await;
                })
            }),
        );
        world.start(node);
        let test_world = TestWorld { sim: world, broker, shutdown, clients: Cell::new(0) };
        while test_world.broker.lock().unwrap().is_none() {
            test_world.sim.sleep(Duration::from_millis(100)).await;
        }
        let (world, slot) = (test_world.sim.clone(), test_world.broker.clone());
        let result = test(test_world).await;
        assert!(world.is_up(node), "the node stopped");
        slot.lock().unwrap().take();
        result
    });
    outcome.expect_clean()
}

impl TestWorld {
    /// Adds a host with its own address.
    pub fn add_client(&self) -> HostId {
        let number = self.clients.get();
        self.clients.set(number + 1);
        let host = self.sim.add_node(&format!("client-{number}"), Arc::new(|_, _| Box::pin(std::future::pending())));
        self.sim.start(host);
        host
    }

    /// Starts a task on a host. The result can be ignored.
    pub fn begin<T, F>(&self, host: HostId, task: impl FnOnce(SharedEnv) -> F) -> oneshot::Receiver<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (done, value) = oneshot::channel();
        let task = task(self.sim.env(host).expect("it runs"));
        let started = self.sim.spawn_on(
            host,
            "client",
            Box::pin(async move {
                let _ = done.send(task.await);
            }),
        );
        assert!(started);
        value
    }

    /// Runs a task on a host to its end.
    pub async fn on<T, F>(&self, host: HostId, task: impl FnOnce(SharedEnv) -> F) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        self.begin(host, task).await.expect("the task ends by itself")
    }

    /// Installs a fault of the node's disk.
    pub fn install(&self, fault: DiskFault) -> FaultId {
        self.sim.install(Fault::Disk(self.sim.find(BROKER.0).expect("it runs"), fault))
    }

    /// Cuts the node's power, starts it again, and waits until it is unfenced.
    pub async fn lose_power(&self) {
        let node = self.sim.find(BROKER.0).expect("it runs");
        self.broker.lock().unwrap().take();
        self.sim.power_loss(node);
        self.sim.power_on(node);
        self.start(node).await;
    }

    /// Ends the node's process by a controlled shutdown or by a crash, starts it again, and waits until it is unfenced.
    pub async fn restart(&self, is_clean: bool) {
        let node = self.sim.find(BROKER.0).expect("it runs");
        if is_clean {
            self.shutdown.notify_one();
            self.wait_until("stop", || !self.sim.is_up(node)).await;
        } else {
            self.broker.lock().unwrap().take();
            self.sim.crash(node);
        }
        self.start(node).await;
    }

    async fn start(&self, node: HostId) {
        self.sim.start(node);
        self.wait_until("start", || self.broker.lock().unwrap().is_some()).await;
    }

    async fn wait_until(&self, what: &str, condition: impl FnMut() -> bool) {
        let deadline = self.sim.now() + Duration::from_secs(120);
        assert!(self.sim.wait_for(deadline, Duration::from_millis(10), condition).await, "the node does not {what}");
    }

    pub async fn sleep(&self, seconds: u64) {
        self.sim.sleep(Duration::from_secs(seconds)).await;
    }

    fn with<T>(&self, look: impl FnOnce(&Broker) -> T) -> T {
        look(self.broker.lock().unwrap().as_ref().expect("it runs"))
    }

    /// How many connections the node closed, by reason.
    pub fn closed(&self) -> BTreeMap<&'static str, u64> {
        self.with(|broker| broker.counters().closed())
    }

    /// The open connections of the node.
    pub fn connections(&self) -> i64 {
        self.with(|broker| broker.counters().connections.load(std::sync::atomic::Ordering::Relaxed))
    }

    /// How many connections the node refused.
    pub fn refused(&self) -> u64 {
        self.with(|broker| broker.counters().connections_refused.load(std::sync::atomic::Ordering::Relaxed))
    }

    /// Creates a topic with one partition.
    pub async fn topic(&self, name: &'static str) -> TopicId {
        self.topic_with(name, 1).await
    }

    pub async fn topic_with(&self, name: &'static str, partitions: i32) -> TopicId {
        let host = self.add_client();
        self.on(host, move |env| async move {
            let client = client(env);
            let wanted = NewTopic {
                name: name.into(),
                partitions: Some(partitions),
                replication_factor: Some(1),
                assignment: BTreeMap::new(),
                config: BTreeMap::new(),
            };
            let created = client.admin().create_topic(&wanted).await.expect("a topic is made");
            client.topic(&name.into()).await.expect("it is known");
            created.id.expect("topics have ids")
        })
        .await
    }

    /// Starts a client that writes records to its own topic and reads each of them back, until it is stopped.
    pub async fn honest(&self) -> Honest {
        self.topic("orders").await;
        let (stop, stopping) = watch::channel(false);
        let host = self.add_client();
        let honest = Honest { stop, work: self.begin(host, |env| work_until(env, stopping)) };
        // By then it has all its connections, and those of the client that created the topic are closed.
        self.sleep(2).await;
        honest
    }
}

pub struct Honest {
    stop: watch::Sender<bool>,
    work: oneshot::Receiver<Work>,
}

/// What the honest client did.
#[derive(Debug)]
pub struct Work {
    /// Records that were written, acknowledged and read back.
    pub records: u64,
    /// The longest time from sending a record to reading it.
    pub slowest: Duration,
}

impl Honest {
    /// Stops the client. Panics if it had an error.
    pub async fn end(self) -> Work {
        let _ = self.stop.send(true);
        self.work.await.expect("the honest client ends by itself")
    }
}

pub fn client(env: SharedEnv) -> Client {
    let bootstrap = vec![(BROKER.0.to_owned(), BROKER.1)];
    Client::new(env, ClientConfig { bootstrap, ..ClientConfig::default() })
}

async fn work_until(env: SharedEnv, stop: watch::Receiver<bool>) -> Work {
    let client = client(env.clone());
    let producer = Producer::new(&client, ProducerConfig { linger: Duration::ZERO, ..ProducerConfig::default() });
    let reset = ConsumerConfig { auto_offset_reset: AutoOffsetReset::Earliest, ..ConsumerConfig::default() };
    let mut consumer = Consumer::new(&client, reset);
    consumer.assign(&[TopicPartition::new("orders", 0)]);
    let mut work = Work { records: 0, slowest: Duration::ZERO };
    while !*stop.borrow() {
        let started = env.mono();
        let value = Bytes::from(work.records.to_string());
        let record = Record {
            topic: TopicName::from("orders"),
            partition: Some(0),
            timestamp: env.wall().0,
            key: None,
            value: Some(value.clone()),
            headers: Vec::new(),
        };
        producer.send(record).await.unwrap_or_else(|error| panic!("record {}: {error}", work.records));
        let read = loop {
            let polled = consumer.poll(Duration::from_secs(1)).await;
            assert!(env.mono().since(started) < Duration::from_secs(60), "record {} cannot be read", work.records);
            if let Some(read) = polled.records.into_iter().next() {
                break read;
            }
        };
        assert_eq!(read.value, Some(value));
        work.records += 1;
        work.slowest = work.slowest.max(env.mono().since(started));
        env.sleep(Duration::from_millis(20)).await;
    }
    work
}

/// A connection that can send any bytes.
pub struct Raw {
    pub env: SharedEnv,
    pub connection: Connection,
    inbound: FrameReader,
}

impl Raw {
    /// Gives up after a minute.
    pub async fn open(env: &SharedEnv, to: (&str, u16)) -> Option<Raw> {
        let deadline = env.mono() + Duration::from_secs(60);
        let connection = env.until(deadline, env.network().connect(to.0, to.1)).await?.ok()?;
        Some(Raw::of(env, connection))
    }

    pub fn of(env: &SharedEnv, connection: Connection) -> Raw {
        Raw { env: env.clone(), connection, inbound: FrameReader::new(usize::MAX) }
    }

    /// Returns false if the connection is closed, or accepts nothing for five seconds.
    pub async fn send(&mut self, bytes: impl Into<Bytes>) -> bool {
        let deadline = self.env.mono() + Duration::from_secs(5);
        self.env.until(deadline, self.connection.writer.write(bytes.into())).await.is_some_and(|sent| sent.is_ok())
    }

    /// Waits for the next frame.
    pub async fn frame(&mut self, patience: Duration) -> Received {
        let deadline = self.env.mono() + patience;
        loop {
            if let Ok(Some(frame)) = self.inbound.next_frame() {
                return Received::Frame(frame);
            }
            let read = self.connection.reader.read(self.inbound.room());
            match self.env.until(deadline, read).await {
                None => return Received::Nothing,
                Some(Ok(0) | Err(_)) => return Received::Closed,
                Some(Ok(_)) => {}
            }
        }
    }

    /// Sends a request and waits for the response.
    pub async fn ask(&mut self, version: i16, request: &Request, patience: Duration) -> Option<Response> {
        if !self.send(wire(version, request)).await {
            return None;
        }
        match self.frame(patience).await {
            Received::Frame(frame) => {
                Some(decode_response(request.api_key(), version, frame).expect("a good answer").1)
            }
            Received::Nothing | Received::Closed => None,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Received {
    Frame(Bytes),
    Nothing,
    Closed,
}

/// Encodes a request with its length.
pub fn wire(version: i16, request: &Request) -> Bytes {
    encode_request(version, 7, None, request).expect("a good request")
}

pub fn newest(api_key: ApiKey) -> i16 {
    api_key.versions().max
}
