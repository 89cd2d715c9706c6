//! Writes the input in the shapes of the steps `shape-input`.
//!
//! The brokers make each shape themselves, before the application starts. A consumer with `read_committed` still gets
//! exactly the records of the input, in their order. Only their offsets differ:
//!
//! ```text
//! deleted records | compacted first half | transaction, marker, aborted transaction, marker, ... | log end
//! ```

use super::producers::{self, POLL};
use crate::ExternalClients;
use crate::input::{Feed, Padding};
use broker_client::{Client, Delivery, Producer, Record};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, Offset, TopicIdPartition, TopicPartition};
use bytes::Bytes;
use scenarios_file::{Action, InputShape};
use scenarios_runner::cluster::View;
use scenarios_runner::history::wire::key_id;
use scenarios_runner::partition_rules::may_be_compacted;
use scenarios_runner::phases::Setup;
use scenarios_runner::time_limits::millis;
use std::time::Duration;

/// The value of each record that retention or compaction removes.
const REMOVED: Bytes = Bytes::from_static(b"removed-by-trial");
/// The records are written in this many transactions, unless these would exceed [`MAX_TRANSACTION_RECORDS`].
const TRANSACTIONS: usize = 4;
const MAX_TRANSACTION_RECORDS: usize = 1000;
/// Compaction leaves a gap before one record in so many.
const RECORDS_PER_GAP: usize = 3;
/// The time in which all brokers learn a new setting of a topic.
const PROPAGATION: Duration = Duration::from_secs(1);
/// The time for the cleaners' work, after their backoff.
const CLEANING: Duration = Duration::from_secs(60);
/// A `segment.ms` that no input reaches.
const CENTURY_MS: &str = "3155760000000";
/// With these settings of a topic, the next batch begins a new segment, and the cleaner compacts the former segments.
const COMPACTING: [(&str, &str); 4] = [
    ("segment.ms", "1"),
    ("min.compaction.lag.ms", "0"),
    ("min.cleanable.dirty.ratio", "0"),
    ("cleanup.policy", "compact"),
];

/// A partition that gets records of the input.
struct Log {
    id: TopicIdPartition,
    name: TopicPartition,
    /// The indexes of its records.
    records: Vec<usize>,
    /// How many of them lie in its compacted part. The next record begins a new segment.
    compacted: usize,
}

pub(super) struct Shaper<'a> {
    setup: &'a Setup,
    feed: &'a Feed,
    client: &'a Client,
    shapes: Vec<InputShape>,
    places: Vec<i32>,
    logs: Vec<Log>,
    /// The offset after the last record that was written with [`Shaper::send`].
    ends: LeanMap<TopicPartition, Offset>,
}

/// A record, with its index if it belongs to the input.
type Planned = (Option<usize>, Record);

/// How many of a partition's first records can be compacted without a loss. `oldest_ms`: the log may already have a
/// record with this timestamp.
///
/// Each of these records needs a key of its own. A broker begins a new segment only for a later timestamp, and compacts
/// only the segments before the newest.
fn compactable(feed: &Feed, records: &[usize], oldest_ms: i64, now_ms: i64) -> usize {
    let mut keys = LeanSet::new();
    let mut newest_ms = oldest_ms;
    let mut count = 0;
    for (position, index) in records.iter().enumerate().take(records.len().div_ceil(2)) {
        if !feed.key(*index).is_some_and(|key| keys.insert(key)) || feed.value(*index).is_none() {
            break;
        }
        let timestamp = feed.timestamp(*index);
        if timestamp.unwrap_or(i64::MAX) > newest_ms.saturating_add(1) {
            count = position;
        }
        newest_ms = newest_ms.max(timestamp.unwrap_or(now_ms));
    }
    count
}

impl<'a> Shaper<'a> {
    /// Returns `None` if the scenario has no shape that fits this input and its topics. Other shapes have no effect.
    pub(super) fn new(setup: &'a Setup, feed: &'a Feed, client: &'a Client) -> Option<Self> {
        let steps = setup.scenario.steps.iter();
        let shapes =
            steps.filter_map(|step| if let Action::ShapeInput(shape) = step.action { Some(shape.by) } else { None });
        let mut shapes: Vec<InputShape> = shapes.collect();
        if shapes.is_empty() || feed.records.is_empty() {
            return None;
        }

        let places = setup.scene.shared.view(|view| feed.places(view));
        let logs = setup.scene.shared.view(|view| logs(setup, feed, &places, view));
        let has_topic = |holds: &dyn Fn(&str) -> bool| logs.iter().any(|log| holds(log.name.topic.as_str()));
        let cleaner = setup.scenario.cluster.config.get("log.cleaner.enable");
        let has_cleaner = cleaner.is_none_or(|value| value.to_string().trim().eq_ignore_ascii_case("true"));
        shapes.retain(|shape| match shape {
            // A broker refuses to delete records of a topic that is only compacted.
            InputShape::Retention => !has_topic(&|name| may_be_compacted(&setup.scenario, name)),
            // Under faults, the outcome of our own transactions would be in doubt.
            _ if feed.interval.is_some() => false,
            InputShape::Compaction => {
                has_cleaner && !setup.scenario.cluster.has_store() && logs.iter().any(|log| log.compacted > 0)
            }
            InputShape::Aborts => feed.records.iter().all(|(key, _)| key != Feed::ABORTED),
            _ => true,
        });
        (!shapes.is_empty()).then(|| Shaper { setup, feed, client, shapes, places, logs, ends: LeanMap::new() })
    }

    fn has(&self, shape: InputShape) -> bool {
        self.shapes.contains(&shape)
    }

    fn record(&self, index: usize) -> Planned {
        (Some(index), producers::record(self.setup, self.feed, index, self.places[index]))
    }

    /// A record that the broker will remove. It has the partition and the timestamp of the record with this index.
    fn doomed(&self, index: usize, key: Option<Bytes>) -> Planned {
        (None, Record { key, value: Some(REMOVED), headers: Vec::new(), ..self.record(index).1 })
    }

    fn failed(&self, what: &str, error: ErrorCode) -> String {
        format!("the input could not be shaped, because {what} failed with {}", error.name())
    }

    /// Does what comes before the first record of the input.
    pub(super) async fn begin(&mut self) -> Result<(), String> {
        if self.has(InputShape::Compaction) {
            // The checks have to know that the cleaner may remove records.
            self.setup.scene.shared.settings(|settings| settings.is_followed = true);
            self.configure(&[("segment.ms", CENTURY_MS)], false).await?;
        }
        if !self.has(InputShape::Retention) {
            return Ok(());
        }

        let start = Offset(InputShape::LOG_START);
        let old = self.logs.iter().flat_map(|log| (0..start.0).map(|_| self.doomed(log.records[0], Some(REMOVED))));
        let old = old.collect();
        // The history does not record this client, so that these records need no copies, and do not count as deleted.
        let client = Client::new(self.setup.admin.clone(), self.setup.scene.client_config("old-input"));
        let producer = Producer::new(&client, producers::producer_config());
        self.send(old, &mut |record| producer.send(record)).await?;

        let admin = self.client.admin();
        for log in &self.logs {
            self.setup.scene.shared.judge(|judge| judge.deletion_requested(log.id, start));
            admin.delete_records(&log.name, start).await.map_err(|error| self.failed("DeleteRecords", error.code))?;
        }

        let has_moved = |view: &View| self.logs.iter().all(|log| view.log_starts.get(&log.id) == Some(&start));
        self.wait(CLEANING, "the logs did not move their start", &has_moved).await
    }

    /// Writes all records of the input.
    pub(super) async fn write(&mut self) -> Result<(), String> {
        let producer = Producer::new(self.client, producers::producer_config());
        let written = if self.has(InputShape::Compaction) { self.compact(&producer).await? } else { LeanSet::new() };
        let rest: Vec<usize> = (0..self.feed.records.len()).filter(|index| !written.contains(index)).collect();

        let mut transactional = None;
        if self.has(InputShape::Transactions) || self.has(InputShape::Aborts) {
            let made = producers::transactional_producer(self.setup, self.client).await;
            transactional = Some(made.map_err(|error| self.failed("InitProducerId", error))?);
        }
        for part in rest.chunks(rest.len().div_ceil(TRANSACTIONS).clamp(1, MAX_TRANSACTION_RECORDS)) {
            let records = part.iter().map(|index| self.record(*index)).collect();
            match &mut transactional {
                Some(transactional) if self.has(InputShape::Transactions) => {
                    let begun = transactional.begin().await;
                    let mut transaction = begun.map_err(|error| self.failed("a transaction", error.code))?;
                    self.send(records, &mut |record| transaction.send(record)).await?;
                    transaction.commit().await.map_err(|error| self.failed("a commit", error.code))?;
                    producers::await_markers(self.setup).await.map_err(|error| self.failed("a commit", error))?;
                }
                _ => self.send(records, &mut |record| producer.send(record)).await?,
            }

            if let Some(transactional) = &mut transactional
                && self.has(InputShape::Aborts)
            {
                let aborted = |log: &Log| Record { key: Some(Feed::ABORTED.into()), ..self.record(log.records[0]).1 };
                let aborted = self.logs.iter().map(aborted).collect();
                let result = producers::write_and_abort(self.setup, transactional, aborted).await;
                result.map_err(|error| self.failed("an abort", error))?;
            }
        }
        Ok(())
    }

    /// Writes the compacted part of each log, and the record after that part. Returns the indexes of these records.
    async fn compact(&mut self, producer: &Producer) -> Result<LeanSet<usize>, String> {
        // The last gap is at the end of a batch, where several clients have got stuck.
        let mut first_batches = Vec::new();
        let mut last_records = Vec::new();
        let mut next_segments = Vec::new();
        let mut replaced = Vec::new();
        for log in self.logs.iter().filter(|log| log.compacted > 0) {
            let mut keys = LeanSet::new();
            for (position, index) in log.records[..log.compacted].iter().copied().enumerate() {
                let is_last = position + 1 == log.compacted;
                if is_last || position % RECORDS_PER_GAP == 0 {
                    let key = self.feed.key(index);
                    first_batches.push(self.doomed(index, key.cloned()));
                    keys.insert(key.map(|key| key_id(key)));
                }
                if is_last { &mut last_records } else { &mut first_batches }.push(self.record(index));
            }
            next_segments.push(log.records[log.compacted]);
            replaced.push((log.id, log.name.topic.clone(), keys));
        }

        let written = first_batches.iter().chain(&last_records).filter_map(|(index, _)| *index);
        let written = written.chain(next_segments.iter().copied()).collect();
        self.send(first_batches, &mut |record| producer.send(record)).await?;
        self.send(last_records, &mut |record| producer.send(record)).await?;
        for (id, topic, keys) in replaced {
            self.setup.scene.recorder.wire(|wire| wire.forget_written(id, topic.as_str(), keys));
        }
        let ends = self.ends.clone();

        self.configure(&COMPACTING, false).await?;
        let next_segments = next_segments.into_iter().map(|index| self.record(index)).collect();
        self.send(next_segments, &mut |record| producer.send(record)).await?;

        // Each replica cleans its own log, and any of them can become the leader.
        let is_clean = |view: &View| {
            self.logs.iter().filter(|log| log.compacted > 0).all(|log| {
                let mut replicas = view.partitions.get(&log.id).into_iter().flat_map(|state| &state.replicas);
                let last_record = ends.get(&log.name).map(|end| Offset(end.0 - 1));
                replicas.all(|node| view.cleaned.get(&(*node, log.id)).copied() >= last_record)
            })
        };
        let backoff = Duration::from_millis(millis(&self.setup.scenario, "log.cleaner.backoff.ms", 15_000));
        self.wait(backoff + CLEANING, "the log cleaners did not compact it", &is_clean).await?;
        self.configure(&COMPACTING, true).await?;
        Ok(written)
    }

    /// Gives the topics that are compacted these settings. If `restores`, these keys get the scenario's values instead.
    async fn configure(&self, settings: &[(&str, &str)], restores: bool) -> Result<(), String> {
        let logs = self.logs.iter().filter(|log| log.compacted > 0);
        for name in logs.map(|log| &log.name.topic).collect::<LeanSet<_>>() {
            let topic = self.setup.scenario.topics.iter().find(|topic| topic.name == name.as_str());
            for (key, value) in settings {
                let own = topic.and_then(|topic| topic.config.get(*key)).map(ToString::to_string);
                let value = if restores { own.as_deref() } else { Some(*value) };
                let result = self.client.admin().set_topic_config(name, key, value).await;
                result.map_err(|error| self.failed(&format!("a change of {key}"), error.code))?;
            }
        }
        self.setup.cluster.world.sleep(PROPAGATION).await;
        Ok(())
    }

    async fn wait(&self, limit: Duration, why: &str, holds: &dyn Fn(&View) -> bool) -> Result<(), String> {
        let world = &self.setup.cluster.world;
        let has_held = world.wait_for(world.now() + limit, POLL, || self.setup.scene.shared.view(holds)).await;
        if has_held { Ok(()) } else { Err(format!("the input could not be shaped, because {why}")) }
    }

    /// Returns when all these records are acknowledged.
    async fn send(&mut self, records: Vec<Planned>, send: &mut dyn FnMut(Record) -> Delivery) -> Result<(), String> {
        let mut records = records.into_iter().peekable();
        let mut deliveries = Vec::new();
        let mut bytes = 0;
        while let Some((index, record)) = records.next() {
            bytes += producers::size(&record);
            deliveries.push((index, send(record)));
            if bytes < producers::IN_FLIGHT_BYTES && records.peek().is_some() {
                continue;
            }

            bytes = 0;
            for (index, delivery) in deliveries.drain(..) {
                match (index, delivery.await) {
                    (Some(_), Ok(stored)) => self.ends.extend(stored.offset.map(|last| (stored.partition, last + 1))),
                    (Some(index), Err(error)) => return Err(producers::refusal(self.feed, index, error.code)),
                    (None, result) => drop(result.map_err(|error| self.failed("a write", error.code))?),
                }
            }
        }
        Ok(())
    }

    /// Tells the rest of the run which shapes the input has, and which offsets belong to no record.
    pub(super) fn finish(self, clients: &ExternalClients) {
        let shared = &self.setup.scene.shared;
        for log in &self.logs {
            let offsets = match self.ends.get(&log.name) {
                Some(end) => {
                    shared.note_last_record(log.id, *end);
                    *end - self.feed.first_offset() - log.records.len() as i64
                }
                // With `--rate`, the records are still to come.
                None => InputShape::LOG_START,
            };
            let offsets = usize::try_from(offsets).unwrap_or(0);
            clients.activity().padding.push(Padding { record: log.records[0], partition: log.id.partition, offsets });
        }
        shared.mailbox(|mailbox| mailbox.input_shapes = self.shapes);
    }
}

fn logs(setup: &Setup, feed: &Feed, places: &[i32], view: &View) -> Vec<Log> {
    let mut records = LeanMap::<(&str, i32), Vec<usize>>::new();
    for (index, partition) in places.iter().enumerate() {
        records.entry((feed.topic(index), *partition)).or_default().push(index);
    }

    let now_ms = setup.admin.wall().0;
    let aborted_ms = if feed.has_aborted { feed.timestamp(feed.first_of_input()).unwrap_or(now_ms) } else { i64::MIN };
    let logs = records.into_iter().filter_map(|((topic, partition), records)| {
        let id = TopicIdPartition { topic: view.topic_id(topic)?, partition };
        let compacted = compactable(feed, &records, aborted_ms, now_ms);
        Some(Log { id, name: TopicPartition::new(topic, partition), records, compacted })
    });
    logs.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Details;

    /// Each letter is the key of a record.
    fn compacted(keys: &str, timestamps: &[i64]) -> usize {
        let records = keys.bytes().map(|key| (vec![key].into(), "value".into())).collect();
        let details = timestamps.iter().map(|time| Details { timestamp: Some(*time), ..Details::default() });
        let feed = Feed { records, details: details.collect(), ..Feed::default() };
        compactable(&feed, &Vec::from_iter(0..keys.len()), i64::MIN, 5000)
    }

    #[test]
    fn compaction_stops_before_a_repeated_key_and_leaves_the_second_half() {
        assert_eq!(["abcdefghi", "abcaefghi", "aabcd", "ab", "a"].map(|keys| compacted(keys, &[])), [4, 2, 0, 0, 0]);
    }

    #[test]
    fn the_record_after_the_compacted_part_is_newer_than_that_part() {
        assert_eq!(compacted("abcdefg", &[10, 10, 20, 15, 30, 40, 50]), 2);
        assert_eq!(compacted("abcdefg", &[10; 7]), 0);
    }
}
