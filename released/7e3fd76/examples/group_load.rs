//! Measures what consumer groups cost the brokers of any Kafka cluster, in CPU time.
//!
//! ```text
//! cargo run --release -p broker-client --example group_load -- localhost:9092 PID,PID,PID
//! ```
//!
//! The process ids are those of all brokers, on this machine. Every member has a connection of its own, as in real clients, but
//! sends only the requests of its group. Each result is one line: a description, a tab, and a number.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the real world is the point")]

mod measure;

use broker_client::{Client, ClientConfig, NewTopic};
use broker_env::TokioEnv;
use broker_types::{ErrorCode, GroupId, MemberId, Offset, TopicName};
use broker_wire::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolPartitions, ConsumerProtocolSubscription,
};
use broker_wire::messages::FindCoordinatorRequest;
use broker_wire::messages::convert::text;
use broker_wire::messages::groups::*;
use broker_wire::{Request, Response, decode_response, encode_request};
use measure::{cpu_seconds, process_ids};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The heartbeat intervals of Kafka's consumers.
const CLASSIC_INTERVAL: Duration = Duration::from_secs(3);
/// How long an idle cluster is measured.
const IDLE: Duration = Duration::from_secs(30);
const COMMITTING: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Classic,
    /// KIP-848.
    Consumer,
}

/// What a member does between two heartbeats.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    Nothing,
    /// Commits offsets, one request after the other.
    Commit,
}

/// One group, shared by its members.
struct Group {
    name: GroupId,
    topic: TopicName,
    partitions: i32,
    coordinator: String,
    /// The generation, or member epoch, of each member that has joined.
    joined: Mutex<BTreeMap<MemberId, i32>>,
    commits: AtomicU64,
}

impl Group {
    fn set(&self, member: &MemberId, generation: Option<i32>) {
        let mut joined = self.joined.lock().unwrap();
        match generation {
            Some(generation) => joined.insert(member.clone(), generation),
            None => joined.remove(member),
        };
    }

    /// Whether it has this many members, all of the same generation.
    fn is_stable(&self, members: usize) -> bool {
        let joined = self.joined.lock().unwrap();
        joined.len() == members && joined.values().min() == joined.values().max()
    }
}

/// One connection with one request in flight.
struct Link {
    stream: TcpStream,
}

impl Link {
    async fn open(address: &str) -> Link {
        let stream = TcpStream::connect(address).await.expect("the broker accepts connections");
        stream.set_nodelay(true).unwrap();
        Link { stream }
    }

    async fn ask(&mut self, version: i16, request: &Request) -> Response {
        self.stream.write_all(&encode_request(version, 1, Some(&text("load")), request).unwrap()).await.unwrap();
        let mut frame = vec![0; self.stream.read_u32().await.expect("the broker answers") as usize];
        self.stream.read_exact(&mut frame).await.unwrap();
        decode_response(request.api_key(), version, frame.into()).unwrap().1
    }
}

async fn pause() {
    tokio::time::sleep(Duration::from_millis(100)).await;
}

async fn coordinator(bootstrap: &str, group: &str) -> String {
    let mut link = Link::open(bootstrap).await;
    loop {
        let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]);
        let Response::FindCoordinator(found) = link.ask(4, &Request::FindCoordinator(request)).await else { panic!() };
        let found = &found.coordinators[0];
        if found.error_code == 0 {
            return format!("{}:{}", found.host.as_str(), found.port);
        }
        pause().await;
    }
}

async fn commit(link: &mut Link, group: &Group, member: &MemberId, generation: i32) -> ErrorCode {
    let offset = group.commits.fetch_add(1, Ordering::Relaxed).cast_signed();
    let partition = OffsetCommitPartition {
        partition: 0,
        offset: Some(Offset(offset)),
        leader_epoch: None,
        metadata: Some("".into()),
    };
    let request = OffsetCommitRequest {
        group: group.name.clone(),
        generation_or_member_epoch: generation,
        member: member.clone(),
        group_instance: None,
        retention_time_ms: None,
        topics: vec![OffsetCommitTopic { topic: TopicRef::Name(group.topic.clone()), partitions: vec![partition] }],
    };
    let Response::OffsetCommit(response) = link.ask(9, &Request::OffsetCommit(request)).await else { panic!() };
    response.topics[0].partitions[0].error
}

/// Works until the next heartbeat.
async fn work(link: &mut Link, group: &Group, member: &MemberId, generation: i32, work: Work, interval: Duration) {
    let until = Instant::now() + interval;
    while work == Work::Commit && Instant::now() < until {
        if !commit(link, group, member, generation).await.is_none() {
            return;
        }
    }
    tokio::time::sleep_until(until.into()).await;
}

async fn classic_member(group: Arc<Group>, kind: Work) {
    let mut link = Link::open(&group.coordinator).await;
    let subscription = ConsumerProtocolSubscription {
        topics: vec![group.topic.clone()],
        user_data: None,
        owned: Vec::new(),
        generation: None,
        rack: None,
    };
    let protocol = JoinGroupProtocol { name: "range".into(), metadata: subscription.encode(3).unwrap() };
    let mut member = MemberId::from("");
    loop {
        let join = JoinGroupRequest {
            group: group.name.clone(),
            session_timeout: Duration::from_secs(45),
            rebalance_timeout: Some(Duration::from_secs(300)),
            member: member.clone(),
            group_instance: None,
            protocol_type: "consumer".into(),
            protocols: vec![protocol.clone()],
            reason: None,
        };
        let Response::JoinGroup(joined) = link.ask(9, &Request::JoinGroup(join)).await else { panic!() };
        match joined.error {
            ErrorCode::None => {}
            ErrorCode::MemberIdRequired => {
                member = joined.member;
                continue;
            }
            _ => {
                pause().await;
                continue;
            }
        }
        let all: Vec<_> = joined.members.iter().map(|member| member.member.clone()).collect();
        let assignments = all.iter().enumerate().map(|(index, member)| {
            let partitions =
                (0..group.partitions).filter(|partition| *partition as usize % all.len() == index).collect();
            let partitions = vec![ConsumerProtocolPartitions { topic: group.topic.clone(), partitions }];
            let assignment = ConsumerProtocolAssignment { partitions, user_data: None }.encode(3).unwrap();
            SyncGroupAssignment { member: member.clone(), assignment }
        });
        let sync = SyncGroupRequest {
            group: group.name.clone(),
            generation: joined.generation,
            member: member.clone(),
            group_instance: None,
            protocol_type: Some("consumer".into()),
            protocol: Some("range".into()),
            assignments: assignments.collect(),
        };
        let Response::SyncGroup(synced) = link.ask(5, &Request::SyncGroup(sync)).await else { panic!() };
        if !synced.error.is_none() {
            continue;
        }
        group.set(&member, Some(joined.generation));
        loop {
            work(&mut link, &group, &member, joined.generation, kind, CLASSIC_INTERVAL).await;
            let heartbeat = HeartbeatRequest {
                group: group.name.clone(),
                generation: joined.generation,
                member: member.clone(),
                group_instance: None,
            };
            let Response::Heartbeat(answer) = link.ask(4, &Request::Heartbeat(heartbeat)).await else { panic!() };
            if !answer.error.is_none() {
                break;
            }
        }
    }
}

async fn consumer_member(group: Arc<Group>, number: usize, kind: Work) {
    let mut link = Link::open(&group.coordinator).await;
    let member = MemberId::from(format!("{}-member-{number}", group.name).as_str());
    let (mut epoch, mut owned) = (0, Some(Vec::new()));
    loop {
        let heartbeat = ConsumerGroupHeartbeatRequest {
            group: group.name.clone(),
            member: member.clone(),
            member_epoch: epoch,
            instance: None,
            rack: None,
            rebalance_timeout: (epoch == 0).then_some(Duration::from_secs(300)),
            subscribed_topics: (epoch == 0).then(|| vec![group.topic.clone()]),
            subscribed_regex: None,
            server_assignor: None,
            owned: owned.take(),
        };
        let request = Request::ConsumerGroupHeartbeat(heartbeat);
        let Response::ConsumerGroupHeartbeat(answer) = link.ask(1, &request).await else { panic!() };
        if !answer.error.is_none() {
            (epoch, owned) = (0, Some(Vec::new()));
            pause().await;
            continue;
        }
        epoch = answer.member_epoch;
        group.set(&member, Some(epoch));
        if let Some(assignment) = answer.assignment.0 {
            // Reported at once, as a consumer without open work does.
            owned = Some(assignment.partitions);
            continue;
        }
        work(&mut link, &group, &member, epoch, kind, answer.heartbeat_interval).await;
    }
}

struct Load {
    bootstrap: String,
    pids: Vec<u32>,
    protocol: Protocol,
}

impl Load {
    fn cpu(&self) -> f64 {
        cpu_seconds(&self.pids)
    }

    /// Starts groups and waits until all of them are stable. Their members end with the returned set.
    async fn groups(
        &self,
        name: &str,
        count: usize,
        members: usize,
        kind: Work,
    ) -> (Vec<Arc<Group>>, Vec<tokio::task::JoinHandle<()>>) {
        let (mut groups, mut tasks) = (Vec::new(), Vec::new());
        let mark = Instant::now();
        for number in 0..count {
            let name = format!("{name}-{}-{number}", std::process::id());
            let group = Arc::new(Group {
                name: GroupId::from(name.as_str()),
                topic: TopicName::from(format!("load-{members}").as_str()),
                partitions: i32::try_from(members).unwrap(),
                coordinator: coordinator(&self.bootstrap, &name).await,
                joined: Mutex::default(),
                commits: AtomicU64::new(0),
            });
            for number in 0..members {
                let group = group.clone();
                tasks.push(match self.protocol {
                    Protocol::Classic => tokio::spawn(classic_member(group, kind)),
                    Protocol::Consumer => tokio::spawn(consumer_member(group, number, kind)),
                });
            }
            groups.push(group);
        }
        self.stable(&groups, members).await;
        eprintln!("{count} groups of {members} members are stable after {:.1} s", mark.elapsed().as_secs_f64());
        (groups, tasks)
    }

    async fn stable(&self, groups: &[Arc<Group>], members: usize) {
        while !groups.iter().all(|group| group.is_stable(members)) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn idle(&self) -> Vec<(&'static str, f64)> {
        let (groups, tasks) = self.groups("idle", 1000, 10, Work::Nothing).await;
        tokio::time::sleep(2 * CLASSIC_INTERVAL).await;
        self.stable(&groups, 10).await;
        let before = self.cpu();
        tokio::time::sleep(IDLE).await;
        let share = (self.cpu() - before) / IDLE.as_secs_f64();
        tasks.iter().for_each(tokio::task::JoinHandle::abort);
        vec![("1,000 groups of 10 idle members, percent of one core", share * 100.0)]
    }

    async fn commits(&self) -> Vec<(&'static str, f64)> {
        let (groups, tasks) = self.groups("commits", 100, 1, Work::Commit).await;
        let count = || groups.iter().map(|group| group.commits.load(Ordering::Relaxed)).sum::<u64>();
        let (before, cpu) = (count(), self.cpu());
        tokio::time::sleep(COMMITTING).await;
        let (done, spent) = ((count() - before) as f64, self.cpu() - cpu);
        tasks.iter().for_each(tokio::task::JoinHandle::abort);
        vec![
            ("offset commits of 100 members, per second", done / COMMITTING.as_secs_f64()),
            ("offset commits, CPU-s of all brokers per million", spent / done * 1e6),
        ]
    }

    async fn rebalance(&self) -> Vec<(&'static str, f64)> {
        let cpu = self.cpu();
        let (groups, tasks) = self.groups("rebalance", 1, 500, Work::Nothing).await;
        let first = self.cpu() - cpu;
        tokio::time::sleep(2 * CLASSIC_INTERVAL).await;
        self.stable(&groups, 500).await;
        let cpu = self.cpu();
        let group = groups[0].clone();
        let late = match self.protocol {
            Protocol::Classic => tokio::spawn(classic_member(group, Work::Nothing)),
            Protocol::Consumer => tokio::spawn(consumer_member(group, 500, Work::Nothing)),
        };
        self.stable(&groups, 501).await;
        let again = self.cpu() - cpu;
        tasks.iter().chain([&late]).for_each(tokio::task::JoinHandle::abort);
        vec![
            ("500 members join a group, CPU-s of all brokers", first),
            ("another member joins, CPU-s of all brokers", again),
        ]
    }
}

/// Those of `all` that the arguments name, or all of them.
fn chosen<'a>(args: &[String], all: &[&'a str]) -> Vec<&'a str> {
    let named: Vec<&str> = all.iter().copied().filter(|word| args.iter().any(|arg| arg == word)).collect();
    if named.is_empty() { all.to_vec() } else { named }
}

async fn create_topics(bootstrap: &str) {
    let (host, port) = bootstrap.split_once(':').expect("HOST:PORT");
    let bootstrap = vec![(host.to_owned(), port.parse().expect("a port"))];
    let env = TokioEnv::new(tokio::runtime::Handle::current());
    let client = Client::new(env, ClientConfig { bootstrap, ..ClientConfig::default() });
    for partitions in [1, 10, 500] {
        let wanted = NewTopic {
            name: TopicName::from(format!("load-{partitions}").as_str()),
            partitions: Some(partitions),
            replication_factor: Some(1),
            assignment: BTreeMap::new(),
            config: BTreeMap::new(),
        };
        // It exists if this is not the first measurement.
        let _ = client.admin().create_topic(&wanted).await;
    }
}

async fn measure(args: &[String]) {
    let [bootstrap, pids, words @ ..] = args else {
        panic!("expected: HOST:PORT PID,PID,... [classic|consumer] [idle|commits|rebalance]");
    };
    create_topics(bootstrap).await;
    let pids = process_ids(pids);
    for name in chosen(words, &["classic", "consumer"]) {
        let protocol = if name == "classic" { Protocol::Classic } else { Protocol::Consumer };
        let load = Load { bootstrap: bootstrap.clone(), pids: pids.clone(), protocol };
        for what in chosen(words, &["idle", "commits", "rebalance"]) {
            let figures = match what {
                "idle" => load.idle().await,
                "commits" => load.commits().await,
                _ => load.rebalance().await,
            };
            for (what, figure) in figures {
                println!("{name} protocol: {what}\t{figure:.2}");
            }
        }
    }
}

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let args: Vec<String> = std::env::args().skip(1).collect();
    runtime.block_on(measure(&args));
}
