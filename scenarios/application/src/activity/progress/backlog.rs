//! How far an application is with its input.

use super::Work;
use crate::Feed;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Offset, TopicId, TopicIdPartition};
use reports::text::{counted, list};
use scenarios_runner::cluster::View;
use scenarios_runner::history::wire::{News, key_id};
use std::time::Duration;

/// The most partitions in a sentence.
const SHOWN: usize = 6;
/// Sarama looks for new partitions every ten minutes, and most other clients every five.
const LONGEST_METADATA_REFRESH: Duration = Duration::from_secs(600);

/// A partition of the input. All offsets are exclusive.
#[derive(Clone, Copy, Default)]
struct Positions {
    /// Of the first record that needs any work.
    first_offset: Offset,
    high_watermark: Offset,
    /// The end of our own records, if no other writer counts.
    limit: Option<Offset>,
    /// Of the latest fetch, and of the furthest one.
    read: Offset,
    furthest: Offset,
    /// The lowest offset at which any fetch began.
    first_fetch: Option<Offset>,
    /// The end of the last record in any fetch.
    delivered: Offset,
    /// What a share group has acknowledged.
    settled: Offset,
    /// Of the group that is furthest, and of the one that is most behind.
    committed: Offset,
    committed_by_all: Offset,
    /// The latter before the last start.
    committed_before: Offset,
    /// The lowest offset that was fetched after it.
    resumed: Option<Offset>,
}

impl Positions {
    /// How far the application has to come. No client commits the markers and aborted records after its last record.
    fn end(&self) -> Offset {
        let end = if self.furthest >= self.high_watermark { self.delivered } else { self.high_watermark };
        self.limit.map_or(end, |limit| limit.min(end))
    }

    /// Whether the record at this offset will not come again. An application can ignore its commits, so a new start counts more.
    fn is_past(&self, offset: Offset) -> bool {
        match self.resumed {
            Some(resumed) => offset < resumed || (self.committed_before..self.committed_by_all).contains(&offset),
            None => offset < self.committed_by_all,
        }
    }
}

#[derive(Default)]
pub(crate) struct Backlog {
    /// The topic whose records need copies, and those for the copies.
    source: Option<TopicId>,
    outputs: Vec<TopicId>,
    has_own_records: bool,
    partitions: LeanMap<TopicIdPartition, Positions>,
    /// The number of copies that each key still needs. It is negative if a copy was acknowledged before its record.
    needed: LeanMap<Option<u64>, i64>,
    /// The sum of the positive ones.
    pub(crate) unwritten: usize,
    /// The number of copies that were needed when they came.
    pub(crate) copied: u64,
    /// It rises with each record that is read or copied for the first time, and with each commit that advances.
    pub(crate) steps: u64,
    /// The instances that have fetched the input.
    readers: LeanSet<usize>,
    is_in_last_start: bool,
    /// The partitions that were added during the run, and have got records.
    added: LeanSet<TopicIdPartition>,
}

impl Backlog {
    /// `is_system`: another service can write into the input.
    pub(crate) fn new(feed: &Feed, outputs: &[String], view: &View, needs_copies: bool, is_system: bool) -> Self {
        let mut backlog = Backlog {
            source: if needs_copies { view.topic_id(&feed.input) } else { None },
            outputs: outputs.iter().filter_map(|name| view.topic_id(name)).collect(),
            has_own_records: !feed.records.is_empty(),
            ..Backlog::default()
        };

        for (index, partition) in feed.places(view).into_iter().enumerate() {
            let Some(topic) = view.topic_id(feed.topic(index)) else { continue };
            // A copier may read its other topics as tables, and never commit them.
            if backlog.source.is_none_or(|source| source == topic) {
                let limit = &mut backlog.partitions.entry(TopicIdPartition { topic, partition }).or_default().limit;
                *limit = Some(limit.unwrap_or(feed.first_offset()) + 1);
                backlog.needed.extend(needs_copies.then(|| (feed.key(index).map(|key| key_id(key)), 0)));
            }
        }
        if feed.records.is_empty() || needs_copies && is_system {
            let all = view.partitions.keys().filter(|id| Some(id.topic) == view.topic_id(&feed.input));
            backlog.partitions.extend(all.map(|id| (*id, Positions::default())));
        }
        backlog.partitions.values_mut().for_each(|known| known.first_offset = feed.first_offset());
        backlog
    }

    /// A record of the feed goes to another partition, because its topic has grown.
    pub(crate) fn move_record(&mut self, from: TopicIdPartition, to: TopicIdPartition) {
        let Some(Positions { limit, .. }) = self.partitions.get_mut(&from) else { return };
        *limit = limit.map(|limit| Offset(limit.0 - 1));
        let is_limited = limit.is_some();
        if !self.partitions.contains_key(&to) {
            self.added.insert(to);
        }
        let Positions { limit, .. } = self.partitions.entry(to).or_default();
        *limit = is_limited.then(|| limit.unwrap_or_default() + 1);
    }

    /// How much longer the application may take, because it has to notice new partitions.
    pub(crate) fn time_to_notice(&self) -> Duration {
        if self.added.is_empty() { Duration::ZERO } else { LONGEST_METADATA_REFRESH }
    }

    /// A sentence about the added partitions whose records the application has not all received.
    pub(crate) fn describe_added(&self, view: &View) -> Option<String> {
        let names = |has_fetched: bool| {
            let is_named = |id: &&TopicIdPartition| {
                let Positions { first_fetch, .. } = self.partitions[*id];
                first_fetch != Some(Offset::ZERO) && first_fetch.is_some() == has_fetched
            };
            let names = Vec::from_iter(self.added.iter().filter(is_named).map(|id| view.partition_name(*id)));
            (!names.is_empty()).then(|| list(&names))
        };
        let skipped = names(true).map(|names| {
            format!("It skipped the first records of {names}. In a new partition, auto.offset.reset decides the start.")
        });
        skipped.or_else(|| Some(format!("It has not noticed the new partitions: it never fetched {}.", names(false)?)))
    }

    fn all(&self, holds: impl Fn(&Positions) -> bool) -> bool {
        self.partitions.values().all(holds)
    }

    pub(crate) fn is_committed(&self) -> bool {
        self.all(|known| known.committed >= known.end())
    }

    pub(crate) fn is_read(&self) -> bool {
        self.all(|known| known.read.max(known.committed) >= known.end())
    }

    /// Whether its topics are still empty.
    pub(crate) fn awaits_input(&self) -> bool {
        !self.partitions.is_empty() && self.all(|known| known.high_watermark == Offset::ZERO)
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.steps > 0
    }

    fn has_open_output(&self, view: &View) -> bool {
        self.outputs.iter().any(|topic| view.has_open_transaction_in(*topic))
    }

    pub(crate) fn is_past(&self, partition: TopicIdPartition, offset: Offset) -> bool {
        self.partitions.get(&partition).is_some_and(|known| known.is_past(offset))
    }

    /// The number of records that the application has neither read nor committed.
    pub(crate) fn unread(&self) -> usize {
        let unread = |known: &Positions| known.end() - known.read.max(known.committed).max(known.first_offset);
        self.partitions.values().map(|known| usize::try_from(unread(known)).unwrap_or(0)).sum()
    }

    /// Whether what this instance writes into the input needs a copy. A reader of the input only puts records back for a retry.
    pub(crate) fn is_writer(&self, instance: usize) -> bool {
        !self.has_own_records || !self.readers.contains(&instance)
    }

    /// The former processes have ended.
    pub(crate) fn begin_last_start(&mut self) {
        self.is_in_last_start = true;
        self.partitions.values_mut().for_each(|known| known.committed_before = known.committed_by_all);
    }

    /// Updates the positions, and returns the work that the cluster shows.
    pub(crate) fn work_in_cluster(&mut self, view: &View, judges_only_copies: bool) -> Work {
        match view.has_open_transactions() {
            _ if self.ask_cluster(view) || self.awaits_input() => Work::Pending,
            true if self.has_open_output(view) => Work::Pending,
            true => Work::Transaction,
            // A later stage of the application has not committed its own input, and so may process it again.
            false if !judges_only_copies && view.has_lag() => Work::Other,
            false => Work::None,
        }
    }

    /// Applies the news, and returns the work that it shows.
    pub(crate) fn work_in_news(&mut self, news: &News) -> Work {
        match news {
            _ if self.follow(news) => Work::Pending,
            News::Acked(..) | News::Refused(_) => Work::Other,
            _ => Work::None,
        }
    }

    /// Takes the ends of the logs and the committed offsets. Returns whether a commit has advanced.
    fn ask_cluster(&mut self, view: &View) -> bool {
        let before = self.steps;
        for (id, known) in &mut self.partitions {
            let logs = view.partitions.get(id).into_iter().flat_map(|state| state.logs.values());
            let end = logs.map(|log| log.high_watermark).max();
            known.high_watermark = end.filter(|end| *end > known.first_offset).unwrap_or(known.high_watermark);

            let committed = view.committed_offset(*id).unwrap_or_default().max(known.settled);
            self.steps += u64::from(known.committed < committed.min(known.end()));
            known.committed = committed;
            known.committed_by_all = view.lowest_offset(*id).unwrap_or_default().max(known.settled);
        }
        self.steps > before
    }

    /// Returns whether it is work on the input, also work that is repeated.
    fn follow(&mut self, news: &News) -> bool {
        match *news {
            News::Written { partition, ref keys, instance } if self.source == Some(partition.topic) => {
                if instance.is_none_or(|instance| self.is_writer(instance)) {
                    keys.iter().for_each(|key| self.add_record(*key));
                }
                return true;
            }
            News::Written { partition, ref keys, .. }
                if self.source.is_some() && self.outputs.contains(&partition.topic) =>
            {
                return keys.iter().fold(false, |is_work, key| self.add_copy(*key) | is_work);
            }
            News::Committed(ref offsets) => {
                for (partition, offset) in offsets {
                    self.partitions.get_mut(partition).into_iter().for_each(|known| known.settled = *offset);
                }
            }
            News::Read(partition, offset) if let Some(known) = self.partitions.get_mut(&partition) => {
                let offset = known.limit.map_or(offset, |limit| limit.min(offset));
                self.steps += u64::from(offset > known.furthest);
                known.furthest = known.furthest.max(offset);
                return std::mem::replace(&mut known.read, offset) < offset;
            }
            News::Fetched { partition, from, end, instance }
                if let Some(known) = self.partitions.get_mut(&partition) =>
            {
                self.readers.extend(instance);
                known.first_fetch = Some(known.first_fetch.map_or(from, |first| first.min(from)));
                known.delivered = known.delivered.max(end.unwrap_or_default());
                if self.is_in_last_start {
                    known.resumed = Some(known.resumed.map_or(from, |resumed| resumed.min(from)));
                }
            }
            _ => {}
        }
        false
    }

    fn add_record(&mut self, key: Option<u64>) {
        let needed = self.needed.entry(key).or_default();
        *needed += 1;
        self.unwritten += usize::from(*needed > 0);
    }

    /// Returns false for what can be a heartbeat.
    fn add_copy(&mut self, key: Option<u64>) -> bool {
        // A record without a key can get any key that the input lacks.
        let is_known = key.is_some() && self.needed.contains_key(&key);
        let Some(needed) = self.needed.get_mut(if is_known { &key } else { &None }) else { return false };
        *needed -= 1;
        if *needed >= 0 {
            self.unwritten -= 1;
            self.copied += 1;
            self.steps += 1;
        }
        is_known || *needed >= 0
    }

    /// A sentence with the positions, first those that are behind.
    pub(crate) fn describe(&self, view: &View) -> Option<String> {
        let (done, behind): (Vec<_>, Vec<_>) =
            self.partitions.iter().partition(|(_, known)| known.committed >= known.end());
        let shown = behind.into_iter().chain(done).take(SHOWN).map(|(id, known)| {
            let Positions { read, committed, high_watermark, .. } = known;
            format!("{} is read to {read} and committed to {committed} of {high_watermark}", view.partition_name(*id))
        });

        let more = self.partitions.len().saturating_sub(SHOWN) as u64;
        let parts: Vec<String> = shown.chain((more > 0).then(|| counted(more, "more partition"))).collect();
        (!parts.is_empty()).then(|| format!("Its positions: {}.", parts.join("; ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_that_comes_again_is_past_only_if_the_new_process_commits_it() {
        let is_past = |(resumed, before, after): (Option<i64>, i64, i64)| {
            let committed_before = Offset(before);
            let committed_by_all = Offset(after);
            Positions { resumed: resumed.map(Offset), committed_before, committed_by_all, ..Positions::default() }
                .is_past(Offset(5))
        };
        assert_eq!([(None, 0, 6), (Some(6), 0, 0), (Some(5), 5, 9)].map(is_past), [true; 3]);
        assert_eq!([(None, 0, 5), (Some(5), 5, 5), (Some(0), 9, 9)].map(is_past), [false; 3]);
    }
}
