//! Decides when an application has caught up.
//!
//! Only progress on its input and its output keeps it busy for good. A heartbeat or a checkpoint never ends.

use super::Goal;
use broker_types::lean::LeanMap;
use broker_types::{Offset, TopicId, TopicIdPartition};
use scenarios_runner::cluster::View;
use scenarios_runner::recorder::wire::{News, key_id};
use scenarios_runner::workload::Scene;

/// How long the command must be quiet, in ticks, when it has written and committed everything: it may still repeat something.
const WHEN_DONE: u64 = 1000;
/// When it has committed everything, but keys are missing: its producer may still have them.
const WHEN_COMMITTED: u64 = 5000;
/// When it has written everything, but has not committed it: automatic commits come every five seconds.
const WHEN_WRITTEN: u64 = 10_000;
/// When it never commits and has read everything, but keys are missing: it may write only with a checkpoint each minute.
const WHEN_READ: u64 = 70_000;
/// When it has written and committed everything, after a start, as long as it has not fetched. With less than everything, it is
/// never stopped then.
const WHEN_STARTING: u64 = 30_000;

/// How long [`Work::Other`] counts after the last progress or fault: when no key is missing, and when some are.
const OTHER_WORK: (u64, u64) = (10_000, 70_000);

/// What the command is in the middle of.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    #[default]
    None,
    /// It may be a heartbeat, or a step on the way to the output.
    Other,
    /// A transaction is open in other topics, and can hold back their readers.
    Transaction,
    /// The output can still change because of it.
    Pending,
}

/// A partition of the input.
#[derive(Clone, Copy, Default)]
struct Positions {
    read: Offset,
    committed: Offset,
    end: Offset,
}

#[derive(Default)]
pub(super) struct Progress {
    outputs: Vec<TopicId>,
    /// No copies show how far the application is.
    is_blind: bool,
    has_check: bool,
    /// How long the result can still change after the last fault, in ticks.
    pub(super) aftermath: u64,
    /// The number of copies that each key still needs, and their sum.
    needed: LeanMap<u64, u64>,
    unwritten: usize,
    input: LeanMap<TopicIdPartition, Positions>,
    places: Vec<(TopicIdPartition, Offset)>,
    /// `--quiet-time` in ticks.
    least: Option<u64>,
    /// The command's process has not fetched yet.
    pub(super) is_starting: bool,
    /// It has joined a group, or has tried to commit.
    pub(super) uses_group: bool,
    pub(super) has_tried_to_commit: bool,
    /// The last ticks with progress, with other work, with no open transaction, and with a fault.
    last_work: u64,
    last_other: u64,
    last_stable: u64,
    last_trouble: u64,
}

impl Progress {
    pub(super) fn new(goal: &Goal, scene: &Scene) -> Self {
        let mut progress = Progress {
            least: goal.quiet_time.map(|time| time.as_millis() as u64),
            is_blind: goal.copies().is_none(),
            has_check: goal.has_check,
            ..Progress::default()
        };
        let Some(feed) = &goal.feed else { return progress };

        scene.shared.view(|view| {
            progress.outputs = feed.outputs.iter().filter_map(|name| view.topic_id(name)).collect();
            let places = feed.places(view.partition_count(&feed.input));
            for (topic, (partition, offset)) in view.topic_id(&feed.input).into_iter().cycle().zip(places) {
                progress.places.push((TopicIdPartition { topic, partition }, offset));
                progress.input.entry(TopicIdPartition { topic, partition }).or_default().end = offset + 1;
            }
        });
        for (key, _) in goal.copies().iter().flat_map(|feed| &feed.records) {
            *progress.needed.entry(key_id(key)).or_default() += 1;
            progress.unwritten += 1;
        }
        progress
    }

    /// The records of the input that the command has neither read nor committed.
    pub(super) fn unread(&self) -> usize {
        self.places
            .iter()
            .filter(|(partition, offset)| *offset >= self.input[partition].read.max(self.input[partition].committed))
            .count()
    }

    /// A framework that keeps its own offsets never commits. A member of a group that has written nothing may not have begun.
    fn keeps_own_offsets(&self) -> bool {
        !self.has_tried_to_commit && (!self.uses_group || self.unwritten < self.places.len())
    }

    /// Where the command would go on.
    fn next(&self, positions: &Positions) -> Offset {
        if self.keeps_own_offsets() { positions.read } else { positions.committed }
    }

    /// For each record of the input, whether the command is past it.
    pub(super) fn committed(&self) -> Vec<bool> {
        self.places.iter().map(|(partition, offset)| *offset < self.next(&self.input[partition])).collect()
    }

    /// Adds what the coordinators have, because the response to a commit can be lost. Returns the work that they show.
    pub(super) fn ask_cluster(&self, view: &View, news: &mut Vec<News>) -> Work {
        let open = self.input.iter().filter(|(_, known)| known.committed < known.end);
        let newer = open.filter_map(|(id, known)| {
            Some((*id, view.committed_offset(*id).filter(|offset| *offset > known.committed)?))
        });
        news.extend(newer.map(|commit| News::Committed(vec![commit])));

        match view.has_open_transactions() {
            true if self.outputs.iter().any(|topic| view.has_open_transaction_in(*topic)) => Work::Pending,
            true => Work::Transaction,
            // A later stage of the application has not committed its own input, and so may process it again.
            false if (self.is_blind || self.has_check) && view.has_lag() => Work::Other,
            false => Work::None,
        }
    }

    fn follow(&mut self, news: &News) -> Work {
        let mut has_advanced = false;
        match news {
            News::Acked(partition, keys) => {
                for key in keys.iter().flatten().filter(|_| self.outputs.contains(&partition.topic)) {
                    let Some(needed) = self.needed.get_mut(key) else { continue };
                    self.unwritten -= usize::from(*needed > 0);
                    (*needed, has_advanced) = (needed.saturating_sub(1), true);
                }
            }
            News::Committed(offsets) => {
                for (partition, offset) in offsets {
                    let Some(known) = self.input.get_mut(partition).filter(|known| known.committed < known.end) else {
                        continue;
                    };
                    has_advanced |= std::mem::replace(&mut known.committed, *offset) < *offset;
                    self.has_tried_to_commit = true;
                }
            }
            News::Read(partition, offset) => {
                let known = self.input.get_mut(partition);
                has_advanced =
                    known.is_some_and(|known| std::mem::replace(&mut known.read, known.end.min(*offset)) < known.read);
            }
            News::Refused(_) => {}
        }
        match news {
            _ if has_advanced => Work::Pending,
            News::Acked(..) | News::Refused(_) => Work::Other,
            _ => Work::None,
        }
    }

    pub(super) fn has_caught_up(&mut self, tick: u64, news: &[News], work: Work, is_calm: bool) -> bool {
        let work = news.iter().map(|one| self.follow(one)).fold(work, Work::max);
        let (is_written, note) = (self.unwritten == 0 && !self.is_blind && !self.has_check, |last: &mut u64, holds| {
            *last = if holds { tick } else { *last }
        });
        let is_held_back = !is_written && work == Work::Transaction && tick > self.last_stable + OTHER_WORK.1;
        note(&mut self.last_work, work == Work::Pending || is_held_back);
        note(&mut self.last_other, work != Work::None);
        note(&mut self.last_stable, work != Work::Transaction);
        note(&mut self.last_trouble, !is_calm);

        let allowed = if is_written { OTHER_WORK.0 } else { OTHER_WORK.1 };
        let quiet_since = self.last_other.min(self.last_work.max(self.last_trouble) + allowed);
        let calm_since = quiet_since.max(self.last_trouble);
        let (since, wait) = match (is_written, self.input.values().all(|known| known.committed >= known.end)) {
            (true, true) if self.is_starting => (quiet_since, WHEN_STARTING),
            _ if self.is_starting => return false,
            (true, true) => (quiet_since, WHEN_DONE),
            (false, true) => (calm_since, WHEN_COMMITTED),
            (true, false) => (calm_since, WHEN_WRITTEN),
            (false, false)
                if self.unwritten == 0
                    && self.input.values().all(|known| known.read.max(known.committed) >= known.end) =>
            {
                (calm_since, self.least.unwrap_or(WHEN_READ))
            }
            (false, false) if self.input.values().all(|known| self.next(known) >= known.end) => (calm_since, WHEN_READ),
            (false, false) => return false,
        };
        tick >= since + wait.max(self.least.unwrap_or(0)) && tick >= self.last_trouble + self.aftermath
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first tick at which the command is stopped. It has read everything, its last news come at tick 0, and faults end at
    /// tick 2,000.
    fn stopped_at(keys: &[u64], committed: Option<i64>, work: Work) -> Option<u64> {
        let [from, to] = [1, 2].map(|id| TopicIdPartition { topic: broker_types::Uuid(id), partition: 0 });
        let (needed, input) =
            ([(7, 1), (8, 1)].into(), [(from, Positions { end: Offset(2), ..Positions::default() })].into());
        let mut progress = Progress { outputs: vec![to.topic], needed, unwritten: 2, input, ..Progress::default() };
        let news = [
            News::Read(from, Offset(2)),
            News::Acked(to, keys.iter().copied().map(Some).collect()),
            News::Committed(committed.map(|offset| (from, Offset(offset))).into_iter().collect()),
        ];
        (0..200_000)
            .find(|tick| progress.has_caught_up(*tick, if *tick == 0 { &news } else { &[] }, work, *tick > 2000))
    }

    #[test]
    fn a_command_that_lacks_keys_or_commits_gets_time_after_the_last_fault() {
        let cases: [(&[u64], _); 5] =
            [(&[7, 8], Some(2)), (&[7], Some(2)), (&[7, 8], Some(1)), (&[7], Some(1)), (&[7], None)];
        assert_eq!(
            cases.map(|(keys, committed)| stopped_at(keys, committed, Work::None)),
            [Some(1000), Some(7000), Some(12_000), None, Some(72_000)]
        );
    }

    #[test]
    fn a_heartbeat_counts_only_for_a_while_and_a_stuck_write_for_good() {
        let stops = |keys| [Work::Other, Work::Transaction, Work::Pending].map(|work| stopped_at(keys, Some(2), work));
        assert_eq!([stops(&[7, 8]), stops(&[7])], [[Some(13_000), Some(13_000), None], [Some(77_000), None, None]]);
    }
}
