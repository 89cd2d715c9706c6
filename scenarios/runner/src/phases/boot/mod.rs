//! The first phase: nodes start and topics are created.

pub(crate) mod failure;

use super::checker_context;
use super::clients::Clients;
use super::evidence::Notes;
use super::options::{Options, Phase};
use super::setup::Setup;
use super::time_limits::{self, BOOT};
use crate::cluster::{Behavior, Cluster, bootstrap, derived};
use crate::faults::new_topic;
use crate::history::{START, moment};
use crate::observers::packet_capture::Capture;
use crate::observers::packet_capture::address;
use crate::rounds::round_size;
use crate::workloads::{self, RequestWorkloads, Scene};
use broker_client::{Client, ProducerConfig, TransactionalConfig, TransactionalProducer};
use broker_env::watch;
use broker_types::observation::{CoordinatorKind, FeatureChanged};
use broker_types::{ErrorCode, GroupId, TopicId, TopicIdPartition};
use checker::{PartitionRules, TopicAsk};
use failure::NotReady;
use scenarios_file::{Scenario, Topic, Workload};
use sim::{HostId, World};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The world that a scenario describes, without its nodes.
pub(super) fn world_config(scenario: &Scenario, behavior: &Behavior) -> sim::Config {
    let range = |range: scenarios_file::DurationRange| sim::DurationRange::new(range.min.0, range.max.0);
    let mut config = sim::Config::default();
    config.network.link.latency = range(scenario.network.latency);
    config.network.link.loss_ppm = scenario.network.loss.ppm;
    if let Some(bandwidth) = scenario.network.bandwidth {
        config.network.link.bytes_per_second = Some(bandwidth.bytes_per_second);
    }
    config.network.send_buffer = usize::try_from(scenario.network.send_buffer.0).unwrap_or(256 << 10);
    config.network.give_up = scenario.tcp_timeout().0;
    if let Some(timeout) = scenario.network.tcp_timeout {
        config.network.guests_give_up = timeout.0;
    }
    if scenario.defaults == scenarios_file::Preset::Production {
        // Kafka's `socket.connection.setup.timeout.ms`, and Linux's `tcp_keepalive_time`.
        config.network.connect_timeout = Duration::from_secs(10);
        config.network.keepalive = Some(Duration::from_secs(7200));
    }
    config.disk.sync_latency = range(scenario.disk.sync_latency);
    config.disk.orders_appends = scenario.disk_model() == scenarios_file::DiskModel::Ordered;
    config.disk.write_back = range(scenario.disk.write_back);
    if let Some(bandwidth) = scenario.disk.bandwidth {
        config.disk.bytes_per_second = Some(bandwidth.bytes_per_second);
    }
    if let Some(capacity) = scenario.disk.capacity {
        config.disk.capacity = capacity.0.saturating_add(behavior.reserved_bytes);
    }
    config.clock.max_skew = Duration::from_millis(50);
    config.poll_limit = Some(super::waiting::work_budget::limit(scenario));
    config.time_limit = Some(checker_context::longest_run(scenario));
    config
}

/// Starts the cluster's nodes and adds the hosts of the clients, which start later.
pub(super) fn start_nodes(
    world: World,
    scenario: Scenario,
    options: &Options,
    of_run: &Arc<dyn Clients>,
    requests: RequestWorkloads,
    notes: Arc<Mutex<Notes>>,
) -> Setup {
    let Notes { shared, recorder, .. } = notes.lock().expect("a world has one thread").clone();
    if !of_run.ports().is_empty() {
        let ports = scenario.cluster.broker_ids().zip(of_run.ports().iter().copied()).collect();
        shared.mailbox(|mailbox| (mailbox.ports, mailbox.scenario) = (ports, scenario.clone()));
        shared.mailbox(|mailbox| mailbox.scenario.run.seed = Some(world.seed().0));
    }
    if scenario.network.loss.ppm > 0 || scenario.network.bandwidth.is_some() {
        let (shared, scenario) = (shared.clone(), scenario.clone());
        world.on_longest_delay(move |delay| {
            let patience = time_limits::patience(&scenario, delay, shared.behavior().fetch_backoffs);
            shared.judge(|judge| judge.context_mut().patience = patience);
        });
    }

    // The runner sleeps through long waits. Nodes can compute for minutes in them, which must not look like a hang.
    let status = options.status.clone();
    shared
        .on_fact
        .get_or_init(|| Box::new(move |at| status.simulated_ms.store(moment(at).0 / 1_000_000, Ordering::Relaxed)));

    let cluster = Cluster::build(world.clone(), &scenario, shared.clone());
    let (stop, stopping) = watch::channel(false);
    let scene = Scene {
        clock: workloads::simulated_clock(&world),
        recorder,
        shared,
        stop: stopping,
        bootstrap: bootstrap(&scenario),
        connector: crate::cluster::config::security::connector(&scenario),
    };
    let captured = options.capture.as_deref().map(|file| {
        (
            file,
            Capture::create(file, options.status.write_errors.clone())
                .map(|capture| cluster.watch_network(Some(capture))),
        )
    });
    let deriving = cluster.inbox.clone().map(|inbox| derived::watch(&cluster, inbox, &scenario.cluster));
    cluster.start_all();

    let mut clients = workloads::add_hosts(&world, &scenario, requests, &options.workloads, &scene);
    clients.extend(of_run.clone().add_hosts(&world, &scene));
    let admin = world.add_node("admin", Arc::new(|_, _| Box::pin(std::future::pending())));
    let instances = scene.shared.mailbox(|mailbox| mailbox.hosts());
    cluster.requests.set_guests(instances.clone());
    if let Some((file, captured)) = captured
        && let Err(error) =
            captured.and_then(|()| name_hosts(&cluster, file, clients.iter().chain(&instances).chain([&admin])))
    {
        options.status.write_errors.add(file, error);
    }
    if let Some(sample) = scene.shared.sample() {
        let traffic = &mut sample.lock().traffic;
        traffic.hosts = world.hosts().into_iter().map(|host| world.name(host)).collect();
        traffic.expect_heartbeats(std::time::Duration::from_millis(crate::cluster::scenery(&scenario).heartbeat_ms));
    }

    world.start(admin);
    let admin = world.env(admin).expect("just started");
    deriving.into_iter().for_each(|task| admin.go("derive facts", task));
    Setup {
        overtime: options.overtime,
        scenario,
        cluster,
        scene,
        clients,
        stop,
        admin,
        status: options.status.clone(),
        clients_follow_scenario: of_run.follow_scenario(),
        notes,
    }
}

/// Writes the names of all hosts beside a capture of the network.
fn name_hosts<'a>(
    cluster: &'a Cluster,
    capture: &Path,
    clients: impl Iterator<Item = &'a HostId>,
) -> std::io::Result<()> {
    let hosts = cluster.hosts.values().chain(clients).map(|host| {
        let [a, b, c, d] = address(*host);
        format!("{a}.{b}.{c}.{d} {}\n", cluster.world.name(*host))
    });
    std::fs::write(capture.with_extension("hosts"), hosts.collect::<String>())
}

/// Waits until all brokers are unfenced, creates the topics and waits for their leaders. Returns at [`START`] or later.
///
/// # Errors
/// Why the cluster is not ready.
#[expect(clippy::result_large_err, reason = "a run calls it once")]
pub(super) async fn create_topics(setup: &Setup) -> Result<(), NotReady> {
    let Setup { scenario, cluster, scene, .. } = setup;
    let (world, shared) = (&cluster.world, &scene.shared);
    let deadline = world.now() + BOOT;
    let brokers = scenario.cluster.brokers as usize;
    let unfenced = || shared.view(|view| view.unfenced.values().filter(|unfenced| **unfenced).count());
    let exit = || shared.software().early_exit();
    if !world.wait_for(deadline, Duration::from_millis(5), || unfenced() >= brokers || exit().is_some()).await {
        return Err(NotReady::late(cluster));
    }
    if let Some(how) = exit() {
        return Err(NotReady::exited(how));
    }
    let client = scene.client(setup.admin.clone(), "admin");
    let version = scenario.cluster.transaction_version;
    if version < shared.behavior().transaction_version
        && let Err(error) = client.admin().update_feature("transaction.version", i16::from(version)).await
    {
        return Err(NotReady::refused("transaction.version could not be set", &error));
    }
    if let Some(is_on) = scenario.cluster.wants_eligible_leaders()
        && is_on != shared.behavior().has_eligible_leaders
        && let Err(error) = client.admin().update_feature(FeatureChanged::ELIGIBLE_LEADERS, is_on.into()).await
    {
        let state = if is_on { "on" } else { "off" };
        return Err(NotReady::refused(&format!("eligible leader replicas could not be turned {state}"), &error));
    }
    if let Some(version) = scenario.cluster.emulated_version() {
        for feature in version.disabled_group_features() {
            if let Err(error) = client.admin().update_feature(feature, 0).await {
                return Err(NotReady::refused(&format!("{feature} could not be turned off"), &error));
            }
        }
    }
    create_all(setup, &client).await?;
    let mut partitions: usize = scenario.topics.iter().map(|topic| topic.partitions as usize).sum();
    // The generated sequences choose their names later, so any name will do.
    let of_sequences = scenario.has_request_sequences().then(|| "sequence".to_owned());
    if let Some(group) = scenario.memberships().next().map(|(_, group)| group.group).or(of_sequences.clone()) {
        let group = GroupId::from(group.as_str());
        // The search for the coordinator creates the topic.
        match client.admin().describe_group(&group).await {
            Ok(_) => {}
            Err(error) if error.code == ErrorCode::GroupIdNotFound => {}
            Err(error) => return Err(NotReady::without_coordinator(group, &error)),
        }
        partitions += set_coordinators_rules(setup, CoordinatorKind::Group);
    }
    let transactions = scenario.workloads.iter().find_map(Workload::transactional);
    let transactions =
        transactions.map(|workload| (format!("{}-1", workload.id), workload.timeout.0, workload.version));
    let longest = Duration::from_millis(crate::time_limits::millis(scenario, "transaction.max.timeout.ms", 900_000));
    if let Some((id, timeout, version)) = transactions.or(of_sequences.map(|id| (id, longest, 1))) {
        // Likewise, a producer creates `__transaction_state`. The first client has the same transactional id and replaces it.
        let config = TransactionalConfig {
            transactional_id: id.as_str().into(),
            timeout,
            max_transaction_version: i16::from(version),
            producer: ProducerConfig::default(),
        };
        if let Err(error) = TransactionalProducer::new(&client, config).await {
            return Err(NotReady::refused("transactions have no coordinator", &error));
        }
        partitions += set_coordinators_rules(setup, CoordinatorKind::Transaction);
    }
    if scenario.share_groups().next().is_some() {
        if let Err(error) = super::share_groups::configure(scenario, &setup.scene, &client).await {
            return Err(NotReady::refused("a share group could not be configured", &error));
        }
        if !super::share_groups::create_topic(world, &setup.scene, &client, deadline).await {
            return Err(NotReady::late(cluster));
        }
        partitions += set_coordinators_rules(setup, CoordinatorKind::Share);
    }
    if scenario.cluster.has_store() {
        let count = || shared.view(|view| view.partition_count(broker_types::TopicName::REMOTE_METADATA));
        if !world.wait_for(deadline, Duration::from_millis(5), || count() > 0).await {
            return Err(NotReady::late(cluster));
        }
        partitions += count();
        cluster.set_store_rules();
    }
    let all_led = || {
        cluster.shared.view(|view| {
            let led = view.partitions.iter().filter(|(id, state)| {
                **id != TopicIdPartition::METADATA
                    && state.leader.is_some_and(|leader| state.logs.contains_key(&leader))
                    && state.isr.len() == state.replicas.len()
            });
            led.count() >= partitions
        })
    };
    if !world.wait_for(deadline, Duration::from_millis(5), all_led).await {
        return Err(NotReady::late(cluster));
    }
    world.sleep_until(START).await;
    setup.status.enter(Phase::Traffic);
    Ok(())
}

/// Creates the scenario's topics, in few requests if there are many.
#[expect(clippy::result_large_err, reason = "a run calls it once")]
async fn create_all(setup: &Setup, client: &Client) -> Result<(), NotReady> {
    let Setup { scenario, cluster: Cluster { world, shared, .. }, scene, .. } = setup;
    let session = scene.recorder.session();
    let mut left = &scenario.topics[..];
    while !left.is_empty() {
        let mut records = 0;
        let fitting = left.iter().take(round_size(scenario.topics.len())).take_while(|topic| {
            records += 1 + topic.partitions as usize + topic.config.len();
            records <= Topic::MAX_PARTITIONS as usize
        });
        let topics;
        (topics, left) = left.split_at(fitting.count().max(1));

        let ask = |topic: &Topic| TopicAsk::Create(i32::try_from(topic.partitions).unwrap_or(i32::MAX));
        let ops =
            topics.iter().map(|topic| scene.recorder.topic(session, moment(world.now()), &topic.name, ask(topic)));
        let ops = Vec::from_iter(ops);
        let answer = client.admin().create_topics(&Vec::from_iter(topics.iter().map(new_topic))).await;
        ops.into_iter()
            .for_each(|op| scene.recorder.topic_answered(op, moment(world.now()), answer.as_ref().map(drop)));
        for (index, topic) in topics.iter().enumerate() {
            let id = match &answer {
                Ok(created) => created[index].id,
                // The first request created it, but the response was lost or late. Nobody else creates topics yet.
                Err(error) if error.code == ErrorCode::TopicAlreadyExists => {
                    shared.view(|view| view.topic_id(&topic.name))
                }
                Err(error) => {
                    let others = if topics.len() > 1 { " or one of the next" } else { "" };
                    return Err(NotReady::refused(
                        &format!("topic {}{others} could not be created", topic.name),
                        error,
                    ));
                }
            };
            if let Some(id) = id {
                set_rules(setup, id, topic.partitions, checker_context::partition(scenario, Some(topic)));
            }
        }
    }
    Ok(())
}

/// Gives the judge the rules of a coordinators' topic. Returns the number of its partitions.
fn set_coordinators_rules(setup: &Setup, kind: CoordinatorKind) -> usize {
    let shared = &setup.scene.shared;
    let partitions = shared.view(|view| view.partition_count(kind.topic()));
    if let Some(id) = shared.view(|view| view.topic_id(kind.topic())) {
        let count = u32::try_from(partitions).unwrap_or(0);
        set_rules(setup, id, count, checker_context::coordinators_topic(&setup.scenario, kind));
    }
    partitions
}

/// Gives the judge the rules of a topic.
pub(super) fn set_rules(setup: &Setup, topic: TopicId, partitions: u32, rules: PartitionRules) {
    setup.scene.shared.judge(|judge| {
        for partition in 0..i32::try_from(partitions).unwrap_or(0) {
            judge.context_mut().partitions.insert(TopicIdPartition { topic, partition }, rules);
        }
    });
}
