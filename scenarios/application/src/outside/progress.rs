//! Decides when a command that copies records has caught up.

use super::Copies;
use broker_types::{Offset, TopicId, TopicIdPartition};
use scenarios_runner::recorder::wire::{News, key_id};
use scenarios_runner::workload::Scene;
use std::collections::BTreeMap;

/// How long the command must be quiet, in ticks, when it has written and committed everything: it may still repeat something.
const WHEN_DONE: u64 = 1000;
/// When it has committed everything, but keys are missing: its producer may still have them.
const WHEN_COMMITTED: u64 = 5000;
/// When it has written everything, but has not committed it: automatic commits come every five seconds.
const WHEN_WRITTEN: u64 = 10_000;

/// When it has written and committed everything, after a start, as long as it has not fetched. With less than everything, it is never stopped then.
const WHEN_STARTING: u64 = 30_000;

#[derive(Default)]
pub(super) struct Progress {
    output: Option<TopicId>,
    /// The number of copies that each key still needs.
    unwritten: BTreeMap<u64, u64>,
    /// The committed offset and the end of each partition of the input that is not committed yet.
    uncommitted: BTreeMap<TopicIdPartition, (Offset, Offset)>,
    places: Vec<(TopicIdPartition, Offset)>,
    /// `--quiet-time` in ticks.
    least: u64,
    /// The command's process has not fetched yet.
    pub(super) is_starting: bool,
    last_work: u64,
    /// The last tick with a fault.
    last_trouble: u64,
}

impl Progress {
    /// The input must be complete.
    pub(super) fn new(copies: &Copies, scene: &Scene) -> Self {
        let (input, output, partitions) = scene.shared.view(|view| {
            (view.topic_id(&copies.input), view.topic_id(&copies.output), view.partition_count(&copies.input))
        });
        let least = copies.extras.quiet_time.map_or(0, |time| time.as_millis() as u64);
        let mut progress = Progress { output, least, ..Progress::default() };
        for (topic, (partition, offset)) in input.into_iter().cycle().zip(copies.places(partitions)) {
            progress.places.push((TopicIdPartition { topic, partition }, offset));
            progress.uncommitted.insert(TopicIdPartition { topic, partition }, (Offset::ZERO, offset + 1));
        }
        copies.records.iter().for_each(|(key, _)| *progress.unwritten.entry(key_id(key)).or_default() += 1);
        progress
    }

    /// For each record of the input, whether a group has committed it.
    pub(super) fn committed(&self) -> Vec<bool> {
        self.places
            .iter()
            .map(|(partition, offset)| self.uncommitted.get(partition).is_none_or(|(committed, _)| offset < committed))
            .collect()
    }

    pub(super) fn has_caught_up(&mut self, tick: u64, news: &[News], is_busy: bool, is_calm: bool) -> bool {
        let mut has_worked = is_busy;
        for one in news {
            match one {
                News::Acked(partition, keys) => {
                    has_worked = true;
                    for key in keys.iter().flatten().filter(|_| Some(partition.topic) == self.output) {
                        if let Some(needed @ 2..) = self.unwritten.remove(key) {
                            self.unwritten.insert(*key, needed - 1);
                        }
                    }
                }
                News::Committed(offsets) => {
                    for (partition, offset) in offsets {
                        if let Some((committed, end)) = self.uncommitted.remove(partition) {
                            has_worked |= *offset > committed;
                            self.uncommitted.extend((*offset < end).then_some((*partition, (*offset, end))));
                        }
                    }
                }
                News::Refused(_) => has_worked = true,
            }
        }
        self.last_work = if has_worked { tick } else { self.last_work };
        self.last_trouble = if is_calm { self.last_trouble } else { tick };
        let calm_since = self.last_work.max(self.last_trouble);
        match (self.unwritten.is_empty(), self.uncommitted.is_empty()) {
            (true, true) if self.is_starting => tick >= self.last_work + WHEN_STARTING.max(self.least),
            _ if self.is_starting => false,
            (true, true) => tick >= self.last_work + WHEN_DONE.max(self.least),
            (false, true) => tick >= calm_since + WHEN_COMMITTED.max(self.least),
            (true, false) => tick >= calm_since + WHEN_WRITTEN.max(self.least),
            (false, false) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first tick at which the command is stopped. Its last news come at tick 0, and faults end at tick 2,000.
    fn stopped_at(keys: &[u64], committed: i64) -> Option<u64> {
        let [input, output] = [1, 2].map(|id| TopicIdPartition { topic: broker_types::Uuid(id), partition: 0 });
        let (unwritten, uncommitted) = ([(7, 1), (8, 1)].into(), [(input, (Offset(0), Offset(2)))].into());
        let mut progress = Progress { output: Some(output.topic), unwritten, uncommitted, ..Progress::default() };
        let news = [
            News::Acked(output, keys.iter().copied().map(Some).collect()),
            News::Committed(vec![(input, Offset(committed))]),
        ];
        (0..20_000)
            .find(|tick| progress.has_caught_up(*tick, if *tick == 0 { &news } else { &[] }, false, *tick > 2000))
    }

    #[test]
    fn a_command_that_lacks_keys_or_commits_gets_time_after_the_last_fault() {
        let stops = [stopped_at(&[7, 8], 2), stopped_at(&[7], 2), stopped_at(&[7, 8], 1), stopped_at(&[7], 1)];
        assert_eq!(stops, [Some(1000), Some(7000), Some(12_000), None]);
    }
}
