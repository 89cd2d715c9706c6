//! The fourth phase: one more record goes to every partition, everything is read again, and the replicas are compared.

mod fresh_start;
mod groups;
pub(crate) mod read_committed;

use super::checker_context;
use super::evidence::Evidence;
use super::heal::Recovery;
use super::options::Phase;
use super::setup::Setup;
use crate::cluster::{Cluster, end_state, have_same_partitions, metadata_ends};
use crate::history::moment;
use crate::partition_rules;
use crate::rounds::in_rounds;
use crate::workloads;
use crate::workloads::canaries::{self, Destination};
use broker_client::{Acks, ProducerConfig};
use broker_types::{Mark, NodeId, Offset, TopicIdPartition, TopicName, TopicPartition, WallTime};
use checker::{Canary, Convergence, EndState, Idle};
use fresh_start::FreshStart;
use groups::GroupResults;
use read_committed::{ReadablePartitions, has_transactions, wait_for_timeouts};
use scenarios_file::{Isolation, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// For how much longer a run waits for a log cleaner that is still at work.
const LONGEST_CLEANING: Duration = Duration::from_secs(600);
/// A cleaner that has not advanced in this last part of the wait has stopped.
const RECENT: Duration = Duration::from_secs(60);

/// Collects the evidence that a run ends with.
pub(super) async fn collect(setup: &Setup, recovery: Recovery<'_>) -> Evidence {
    let Setup { scenario, cluster, scene, .. } = setup;
    let world = &cluster.world;
    setup.status.enter(Phase::FinalChecks);
    scene.recorder.begin_probes();
    let mut readable = ReadablePartitions::ask(setup).await;
    let late = readable.late();
    let mut canaries = setup
        .timed("the last writes", send_canaries(setup, &setup.topics(), |partition| !late.contains(partition)))
        .await;
    setup.timed("the last replication", recovery.catch_up(cluster)).await;
    let GroupResults { ends: groups, canaries: of_groups } =
        setup.timed("the end of the groups", groups::finish(setup)).await;
    canaries.extend(of_groups);
    let clients_ended = world.now();
    setup.timed("the open transactions", readable.wait()).await;
    canaries.extend(
        setup
            .timed("the last writes", send_canaries(setup, &setup.topics(), |partition| late.contains(partition)))
            .await,
    );
    let with_isolation = |topic: Topic| (has_transactions(setup, &topic), topic);
    let mut topics: Vec<(bool, Topic)> = setup.topics().into_iter().map(with_isolation).collect();
    match FreshStart::begin(setup, &recovery).await {
        Ok(None) => {}
        Ok(Some(fresh)) => {
            if !fresh.has_transactions() {
                canaries.extend(
                    setup
                        .timed("the last writes", send_canaries(setup, std::slice::from_ref(&fresh.topic), |_| true))
                        .await,
                );
            }
            canaries.extend(setup.timed("the new clients", fresh.run_clients()).await);
            topics.push((fresh.has_transactions(), fresh.topic));
        }
        Err(failed) => canaries.push(*failed),
    }

    // No ISR waits for a deposed leader that has lost its replica, so it could still answer the final reads from its old log.
    let are_informed = || have_same_partitions(cluster);
    let _ = world.wait_for(world.now() + Duration::from_secs(10), Duration::from_millis(5), are_informed).await;

    let reads = in_rounds(&topics, |(has_transactions, topic)| read_topic(setup, topic, *has_transactions));
    let reached_end = setup.timed("the last reads", reads).await.concat();
    setup.report_progress();
    // No reader waits for a transaction that has only the offsets of a group without members.
    setup.timed("the open transactions", wait_for_timeouts(setup, clients_ended)).await;
    let rounds = setup.overtime.filter(|overtime| overtime.is_for_cleanup).map_or(1, |overtime| overtime.factor);
    let time_for_cleanup = checker_context::time_for_cleanup(scenario).map(|time| time * rounds);
    if time_for_cleanup.is_some() && scenario.cluster.log_dirs > 1 && !cluster.shared.behavior().reports_facts() {
        wait_for_moves(setup).await;
    }
    let active_when_idle = time_for_cleanup.map(|_| cluster.active_segments()).unwrap_or_default();
    let idle = time_for_cleanup.map(|_| idle_from_now(cluster));
    let cleaned_earlier = match time_for_cleanup {
        Some(time) => setup.timed("the wait for the cleanup", wait_for_cleanup(cluster, time)).await,
        None => BTreeMap::new(),
    };
    if scenario.cluster.has_store() && cluster.shared.behavior().reports_facts() {
        setup
            .timed("the work on the object store", cluster.settle_tiers(scenario, |limit| setup.extended(limit)))
            .await;
    }
    // A broker writes the checkpoints of a few logs at a time, so thousands of new epochs reach the disk after a while.
    let are_saved = || !cluster.hosts.values().any(|host| world.is_disk_busy(*host));
    let _ = world.wait_for(world.now() + Duration::from_secs(60), Duration::from_millis(5), are_saved).await;
    // If packets are lost all the time, a broker can lose its session while everything is read.
    setup.timed("the last replication", recovery.catch_up(cluster)).await;
    let metadata_end = metadata_ends(cluster).max();
    let is_everywhere = || metadata_ends(cluster).min() >= metadata_end;
    let _ = world.wait_for(world.now() + Duration::from_secs(10), Duration::from_millis(5), is_everywhere).await;
    // Controllers and coordinators write records on timers. Just after one, high watermarks or leaders differ.
    let agree = || recovery.is_caught_up(cluster) && have_same_partitions(cluster);
    let _ = world.wait_for(world.now() + Duration::from_secs(10), Duration::from_millis(5), agree).await;
    let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    let convergence = Convergence {
        within_ns: nanos(recovery.deadline.since(recovery.began)),
        took_ns: recovery.in_sync.map(|at| nanos(at.since(recovery.began))),
    };
    cluster.compare_metadata();
    let unrecovered = recovery.unrecovered;
    let state = EndState {
        groups,
        idle,
        active_when_idle,
        cleaned_earlier,
        cleaner_threads: checker_context::cleaner_threads(scenario),
        unrecovered,
        readable: readable.results(),
        ..end_state(cluster, canaries, convergence)
    };
    let faults = recovery.faults.lines();
    setup.notes().results.extend(recovery.faults.results(scenario, &faults));
    setup.notes().faults = faults;
    let evidence = setup.notes().evidence(scenario, state, reached_end.into_iter().collect());
    let partitions = topics.iter().flat_map(|(_, topic)| groups::partitions(setup, &topic.name));
    let unread = workloads::unread(&evidence.context, partitions.map(|(_, id)| id));
    Evidence { in_sync: recovery.in_sync.map(moment), ..evidence.lacking(unread) }
}

/// Sends one record with acks=all to each of these partitions, to show that the cluster works.
async fn send_canaries(setup: &Setup, topics: &[Topic], is_wanted: impl Fn(&TopicPartition) -> bool) -> Vec<Canary> {
    let scene = &setup.scene;
    let mut destinations = Vec::new();
    for topic in topics {
        let name = TopicName::from(topic.name.as_str());
        let Some(id) = scene.shared.view(|view| view.topic_id(&topic.name)) else { continue };
        let needs_key =
            !setup.clients_follow_scenario || partition_rules::may_be_compacted(&setup.scenario, &topic.name);
        // A step may have added some.
        let count = scene.shared.view(|view| view.partition_count(&topic.name));
        let partitions = (0..).take(count).map(|partition| TopicPartition { topic: name.clone(), partition });
        destinations.extend(partitions.filter(&is_wanted).map(|partition| Destination {
            partition,
            topic: id,
            needs_key,
        }));
    }

    let delivery_timeout = setup.extended(Duration::from_secs(30));
    let config = ProducerConfig { delivery_timeout, acks: Acks::All, ..ProducerConfig::default() };
    canaries::send(scene, &setup.admin, &destinations, config).await
}

/// Reads a topic again. Returns the partitions that were read to their end.
async fn read_topic(setup: &Setup, topic: &Topic, has_transactions: bool) -> Vec<TopicIdPartition> {
    let read = |isolation| {
        let deadline = setup.admin.mono() + setup.extended(crate::time_limits::open_transactions(&setup.scenario));
        workloads::read_to_end(
            setup.admin.clone(),
            setup.scene.clone(),
            topic.name.as_str().into(),
            isolation,
            deadline,
        )
    };
    let mut complete = read(Isolation::ReadUncommitted).await;
    // Other readers see aborted records, too.
    if has_transactions {
        let committed = BTreeSet::from_iter(read(Isolation::ReadCommitted).await);
        complete.retain(|partition| committed.contains(partition));
    }
    complete
}

/// Kafka does not clean a log while it moves to another directory, and only the files show such a move. One that never ends
/// still fails `cleanup-progress`.
async fn wait_for_moves(setup: &Setup) {
    let (world, hosts) = (&setup.cluster.world, &setup.cluster.hosts);
    let is_moving = |host: &sim::HostId| {
        world.is_up(*host) && world.disk_snapshot(*host).files().any(|(path, _)| path.contains("-future/"))
    };
    let deadline = world.now() + crate::time_limits::recovery(&setup.scenario);
    let _ = world.wait_for(deadline, Duration::from_secs(1), || !hosts.values().any(is_moving)).await;
}

fn idle_from_now(cluster: &Cluster) -> Idle {
    let clocks = cluster.hosts.values().filter_map(|host| Some(cluster.world.env(*host)?.wall()));
    let WallTime(since_ms) = clocks.min().unwrap_or(WallTime(0));
    Idle { since_ms }
}

/// Gives the brokers time for retention and compaction while nothing is written. Returns [`EndState::cleaned_earlier`].
async fn wait_for_cleanup(cluster: &Cluster, time: Duration) -> BTreeMap<(TopicIdPartition, NodeId), Offset> {
    // With a small map or a low rate, the cleaner needs many passes.
    let cleanings = || cluster.shared.view(|view| view.marks.get(&Mark::LogCleaned).copied());
    let deadline = cluster.world.now() + time + LONGEST_CLEANING;
    while cluster.world.now() + time * 2 <= deadline {
        let before = cleanings();
        cluster.world.sleep(time).await;
        if cleanings() == before {
            return BTreeMap::new();
        }
    }

    // The last round can be the only one, so progress at its start does not show that a cleaner lacked time.
    cluster.world.sleep(time.saturating_sub(RECENT)).await;
    let earlier = cluster.cleaned_offsets();
    cluster.world.sleep(time.min(RECENT)).await;
    earlier
}
