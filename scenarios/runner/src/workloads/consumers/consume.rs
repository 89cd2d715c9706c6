//! Consumers that read all partitions of a topic, and the final reads of a run.

use super::polling::Polling;
use crate::history::polls_of;
use crate::rounds::in_rounds;
use crate::workloads::Scene;
use broker_client::{
    AutoOffsetReset, Client, ConsumedRecord, Consumer, ConsumerConfig, ConsumerEvent, IsolationLevel, OffsetSpec,
};
use broker_env::{SharedEnv, Task};
use broker_types::lean::LeanMap;
use broker_types::observation::Awaited;
use broker_types::{MonoTime, Offset, TopicIdPartition, TopicName, TopicPartition};
use checker::{Context, TailRead};
use scenarios_file::{Bytes, Consume, Fetching, Isolation};
use std::time::Duration;

/// The client id of the final reads.
pub(crate) const FINAL_READER: &str = "final-reader";

const POLL: Duration = Duration::from_millis(500);
/// `max.partition.fetch.bytes` of such a reader. Responses have to arrive in time even over narrow links.
const PORTION: i32 = 64 << 10;

pub(crate) fn config(isolation: Isolation) -> ConsumerConfig {
    ConsumerConfig {
        isolation: match isolation {
            Isolation::ReadUncommitted => IsolationLevel::ReadUncommitted,
            Isolation::ReadCommitted => IsolationLevel::ReadCommitted,
        },
        auto_offset_reset: AutoOffsetReset::Earliest,
        fetch_min_bytes: 1,
        ..ConsumerConfig::default()
    }
}

pub(crate) fn config_of(workload: &Consume) -> ConsumerConfig {
    config_with(&workload.fetching, workload.isolation)
}

pub(crate) fn config_with(own: &Fetching, isolation: Isolation) -> ConsumerConfig {
    let defaults = config(isolation);
    let size = |own: Option<Bytes>, default| own.map_or(default, |size| i32::try_from(size.0).unwrap_or(i32::MAX));
    ConsumerConfig {
        client_rack: own.rack.clone().unwrap_or_default(),
        auto_offset_reset: match own.auto_offset_reset {
            scenarios_file::AutoOffsetReset::Earliest => AutoOffsetReset::Earliest,
            scenarios_file::AutoOffsetReset::Latest | scenarios_file::AutoOffsetReset::LatestAfterStart => {
                AutoOffsetReset::Latest
            }
        },
        fetch_sessions: own.fetch_sessions,
        fetches_ahead: own.poll_pause.is_none(),
        fetch_min_bytes: size(own.fetch_min_bytes, defaults.fetch_min_bytes),
        fetch_max_bytes: size(own.fetch_max_bytes, defaults.fetch_max_bytes),
        max_partition_fetch_bytes: size(own.max_partition_fetch_bytes, defaults.max_partition_fetch_bytes),
        fetch_max_wait: own.fetch_max_wait.map_or(defaults.fetch_max_wait, |wait| wait.0),
        max_poll_records: own.max_poll_records.map_or(defaults.max_poll_records, |most| most as usize),
        ..defaults
    }
}

/// Partitions whose position changed other than by reading.
pub(crate) fn seeked(events: &[ConsumerEvent]) -> Vec<TopicPartition> {
    let moved = events.iter().filter_map(|event| match event {
        ConsumerEvent::Positioned { partition, .. } | ConsumerEvent::Truncated { partition, .. } => {
            Some(partition.clone())
        }
        ConsumerEvent::TopicReplaced { .. } | ConsumerEvent::Failed(_) => None,
    });
    moved.collect()
}

/// The same over several polls: the first fetch from a new position can come in a later one.
#[derive(Default)]
pub(crate) struct Seeks {
    pending: Vec<TopicPartition>,
    /// The topic that each partition was last read from. Old metadata can send a consumer back to a deleted one.
    topics: LeanMap<TopicPartition, Option<broker_types::TopicId>>,
}

impl Seeks {
    pub(crate) fn of(&mut self, polled: &broker_client::Polled) -> Vec<TopicPartition> {
        self.pending.extend(seeked(&polled.events));
        for facts in &polled.facts {
            if self.topics.insert(facts.partition.clone(), facts.topic_id).is_some_and(|last| last != facts.topic_id) {
                self.pending.push(facts.partition.clone());
            }
        }
        let is_read = |partition: &mut TopicPartition| polled.facts.iter().any(|facts| facts.partition == *partition);
        let read = self.pending.extract_if(.., is_read).collect();
        self.pending.extend(polled.events.iter().filter_map(|event| moved_after_fetches(polled, event)));
        read
    }
}

/// The partition of this event, if the poll has only fetches from its old position.
fn moved_after_fetches(polled: &broker_client::Polled, event: &ConsumerEvent) -> Option<TopicPartition> {
    let (partition, from) = match event {
        ConsumerEvent::Positioned { partition, from, .. } => (partition, (*from)?),
        ConsumerEvent::Truncated { partition, from, .. } => (partition, *from),
        ConsumerEvent::TopicReplaced { .. } | ConsumerEvent::Failed(_) => return None,
    };
    let last = polled.facts.iter().rfind(|facts| facts.partition == *partition)?;
    (last.records == 0 && last.position_after == from).then(|| partition.clone())
}

/// Counts the positions that were not in the log of a new leader.
pub(crate) fn report_resets(scene: &Scene, events: &[ConsumerEvent]) {
    for _ in events.iter().filter(|event| matches!(event, ConsumerEvent::Truncated { .. })) {
        scene.shared.mark(broker_types::Mark::OffsetOutOfRange);
    }
}

/// Converts a time of this client's clock to simulated time. Because the clock may drift, the result is slightly early.
pub(crate) fn asked_at(env: &SharedEnv, scene: &Scene) -> impl Fn(broker_types::MonoTime) -> checker::SimTime {
    let (mono, now) = (env.mono(), scene.now());
    move |at| at_earliest(now, mono.since(at))
}

/// The earliest time that a client's drifting clock can measure as `ago` before `now`.
pub(crate) fn at_earliest(now: checker::SimTime, ago: std::time::Duration) -> checker::SimTime {
    checker::SimTime(now.0.saturating_sub(u64::try_from((ago + ago / 100).as_nanos()).unwrap_or(u64::MAX)))
}

/// Lets a consumer work for `time`, or until the traffic ends. After that, it only reads what is left, so that any delay is the cluster's.
/// A member that needs longer than max.poll.interval.ms could also leave and return with the same partitions forever.
pub(crate) async fn keep_busy(env: &SharedEnv, scene: &Scene, time: Duration) {
    let mut stop = scene.stop.clone();
    let _ = scene.waiting_for(Awaited::Processing, env.until(env.mono() + time, stop.wait_for(|stop| *stop))).await;
}

/// Runs consumer `number` of a workload, from 0.
pub fn consume(env: SharedEnv, scene: Scene, workload: Consume, number: u32) -> Task {
    Box::pin(async move {
        let config = scene.config_with_timeout(&format!("consumer-{number}"), workload.fetching.request_timeout);
        let client = scene.client_of(env.clone(), config);
        let mut partitions = Vec::new();
        for topic in workload.topics() {
            let Ok(described) = crate::workloads::find_topic(&client, &topic.into()).await else { return };
            partitions.extend(described.partitions.keys().map(|index| TopicPartition::new(topic, *index)));
        }
        let mut consumer = Consumer::new(&client, config_of(&workload));
        consumer.assign(&partitions);
        if workload.fetching.auto_offset_reset == scenarios_file::AutoOffsetReset::LatestAfterStart {
            for partition in &partitions {
                consumer.seek_to_beginning(partition);
            }
        }
        let session = scene.recorder.session();
        let stop = scene.stop.clone();
        let mut seeks = Seeks::default();
        let mut polling = Polling::new(session, &workload.fetching);
        polling.assign(scene.now(), partitions);
        // A consumer that is stuck goes on after the traffic, so that its wait can reach the checker's deadline.
        while !*stop.borrow() || polling.is_starved(&scene, |partition| consumer.position(partition)) {
            let invoked = scene.now();
            let polled = consumer.poll(POLL).await;
            polling.polled(&scene, invoked, &polled);
            let returned = scene.now();
            report_resets(&scene, &polled.events);
            let asked = asked_at(&env, &scene);
            for (invoked, poll) in polls_of(&polled, false, &seeks.of(&polled), asked) {
                scene.recorder.polled(session, invoked, returned, poll);
            }
            if let Some(pause) = workload.fetching.poll_pause.filter(|_| !polled.records.is_empty()) {
                keep_busy(&env, &scene, pause.0).await;
            }
        }
        scene.shared.client_done();
        std::future::pending::<()>().await;
    })
}

/// Reads a topic from the beginning to the current end of each partition. Returns the partitions that were read before the deadline as far
/// as consumers can read them: with read_committed, to the first open transaction. Each record moves the deadline by the time
/// since the one before.
pub async fn read_to_end(
    env: SharedEnv,
    scene: Scene,
    topic: TopicName,
    isolation: Isolation,
    deadline: MonoTime,
) -> Vec<TopicIdPartition> {
    let client = scene.client(env.clone(), FINAL_READER);
    let reading = Reading { topic, isolation, fetching: Fetching::default(), deadline, is_final: true };
    let mut complete = read_all(&env, &scene, &client, &reading, |_| {}).await;
    if isolation == Isolation::ReadCommitted
        && let Ok(described) = client.topic(&reading.topic).await
    {
        let read = complete.clone();
        for index in described.partitions.keys() {
            let partition = TopicPartition { topic: reading.topic.clone(), partition: *index };
            let id =
                TopicIdPartition { topic: crate::history::topic_id(&reading.topic, described.id), partition: *index };
            if read.binary_search(&id).is_err() && has_open_transaction(&client, &partition).await {
                complete.push(id);
            }
        }
    }
    complete
}

/// Names those of `partitions` that the final reads did not finish, as a reason for an inconclusive verdict.
pub(crate) fn unread(context: &Context, partitions: impl Iterator<Item = TopicIdPartition>) -> Option<String> {
    let mut unread = partitions.filter(|partition| !context.final_reads_reached_end.contains(partition));
    let first = context.partition_name(unread.next()?);
    Some(match unread.count() {
        0 => format!("{first} could not be read to its end"),
        more => format!("{} partitions could not be read to their ends, among them {first}", more + 1),
    })
}

/// Whether the last stable offset is before the end of the log.
async fn has_open_transaction(client: &Client, partition: &TopicPartition) -> bool {
    let admin = client.admin();
    let stable = admin.list_offset(partition, OffsetSpec::Latest, IsolationLevel::ReadCommitted).await;
    let end = admin.list_offset(partition, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await;
    matches!((stable, end), (Ok(stable), Ok(end)) if stable.offset < end.offset)
}

pub(crate) struct Reading {
    pub(crate) topic: TopicName,
    pub(crate) isolation: Isolation,
    pub(crate) fetching: Fetching,
    pub(crate) deadline: MonoTime,
    /// It belongs to the final reads of the run.
    pub(crate) is_final: bool,
}

/// A consumer visits all its partitions after each response, so a large topic is read in parts.
const PARTITIONS_PER_READER: usize = 100;

/// Like [`read_to_end`], with this client. Gives each record to `take`.
pub(crate) async fn read_all(
    env: &SharedEnv,
    scene: &Scene,
    client: &Client,
    reading: &Reading,
    mut take: impl FnMut(&ConsumedRecord),
) -> Vec<TopicIdPartition> {
    let topic = &reading.topic;
    let deadline = reading.deadline;
    let patience = deadline.since(env.mono());
    let Some(Ok(described)) = env.until(deadline, client.topic(topic)).await else { return Vec::new() };
    let topic_id = crate::history::topic_id(topic, described.id);
    let admin = client.admin();
    let session = scene.recorder.session();
    let indexes = Vec::from_iter(described.partitions.keys().copied());
    let admin = &admin;
    let ends = in_rounds(&indexes, |&index| async move {
        let partition = TopicPartition { topic: topic.clone(), partition: index };
        let invoked = scene.now();
        let listed = admin.list_offset(&partition, OffsetSpec::Latest, IsolationLevel::ReadUncommitted);
        let found = env.until(deadline, listed).await?.ok()?;
        let tail = TailRead {
            partition: TopicIdPartition { topic: topic_id, partition: index },
            end: found.offset?,
            broker: found.served_by,
            leader_epoch: found.leader_epoch,
        };
        scene.recorder.tail(session, invoked, scene.now(), tail);
        Some((partition, found.offset?))
    });
    let ends = Vec::from_iter(ends.await.into_iter().flatten());

    let mut complete = Vec::new();
    for ends in ends.chunks(PARTITIONS_PER_READER) {
        let read = read_up_to(env, scene, client, reading, patience, ends, &mut take).await;
        complete.extend(read.into_iter().map(|partition| TopicIdPartition { topic: topic_id, partition }));
    }
    complete
}

/// Reads each partition up to an offset, until no record has come for `patience`. Returns those that got there.
async fn read_up_to(
    env: &SharedEnv,
    scene: &Scene,
    client: &Client,
    Reading { isolation, fetching, is_final, .. }: &Reading,
    patience: Duration,
    ends: &[(TopicPartition, Offset)],
    mut take: impl FnMut(&ConsumedRecord),
) -> Vec<i32> {
    let mut deadline = env.mono() + patience;
    let mut config = config_with(fetching, *isolation);
    if fetching.max_partition_fetch_bytes.is_none() {
        config.max_partition_fetch_bytes = PORTION;
    }
    let mut consumer = Consumer::new(client, config);
    consumer.assign(&Vec::from_iter(ends.iter().map(|(partition, _)| partition.clone())));
    let session = scene.recorder.session();
    let at_end = |consumer: &Consumer, partition: &TopicPartition, end: Offset| {
        end == Offset::ZERO || consumer.position(partition).is_some_and(|position| position >= end)
    };
    // Retention can move a reader past an open transaction. Its last poll would then show one that may still end in time.
    let (mut furthest, mut stable) = (0, LeanMap::<i32, Offset>::new());
    while env.mono() < deadline
        && !ends.iter().all(|(partition, end)| {
            at_end(&consumer, partition, *end) && stable.get(&partition.partition).is_none_or(|stable| stable >= end)
        })
    {
        let polled = consumer.poll(POLL).await;
        let returned = scene.now();
        let asked = asked_at(env, scene);
        for (invoked, poll) in polls_of(&polled, *is_final, &seeked(&polled.events), asked) {
            if *is_final && *isolation == Isolation::ReadCommitted {
                stable.extend(poll.last_stable.map(|offset| (poll.partition.partition, offset)));
            }
            scene.recorder.polled(session, invoked, returned, poll);
        }
        polled.records.iter().for_each(&mut take);
        let read: i64 =
            ends.iter().filter_map(|(partition, end)| Some(consumer.position(partition)?.min(*end).0)).sum();
        if read > furthest {
            (furthest, deadline) = (read, env.mono() + patience);
        }
    }
    let complete = ends.iter().filter(|(partition, end)| at_end(&consumer, partition, *end));
    complete.map(|(partition, _)| partition.partition).collect()
}
