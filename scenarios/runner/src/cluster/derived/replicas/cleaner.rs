//! Compares each segment that a log cleaner has written with the segments that it is about to replace.

use super::Key;
use super::log_files::{Log, Segment};
use super::memory_state::ReportedFiles;
use crate::cluster::derived::Deriver;
use crate::history::moment;
use crate::observers::files::removals::{file_of, stored};
use crate::observers::files::replica_files::named;
use broker_types::observation::{Cleaned, Decided};
use broker_types::{NodeId, Offset};
use broker_wire::record_batch::split_fetched_batches;
use std::ops::RangeInclusive;

impl Deriver {
    /// A cleaner thread begins a round. The round uses the settings of this moment, or later ones.
    pub(crate) fn cleaner_selects(&mut self, node: NodeId, thread: &str) {
        let applied = self.shared.metadata_end(node).unwrap_or_default();
        if let Some(process) = self.process(node) {
            process.cleaner_rounds.insert(thread.to_owned(), applied);
        }
    }

    /// A cleaner thread replaces the segments with these base offsets. Its round began at `wall_ms`.
    pub(crate) fn cleaner_swaps(
        &mut self,
        key: &Key,
        thread: &str,
        wall_ms: i64,
        bases: RangeInclusive<Offset>,
        files: &ReportedFiles,
    ) {
        let metadata_end = self.processes[&key.0].cleaner_rounds.get(thread).copied().unwrap_or_default();
        if self.check_swap(key, Decided { wall_ms, metadata_end }, bases, files).is_none() {
            self.skip_case("cleaned-records");
        }
    }

    /// Returns `None` for damaged files, and for a log that is not followed, such as the copy during a move.
    fn check_swap(
        &mut self,
        key: &Key,
        decided: Decided,
        bases: RangeInclusive<Offset>,
        files: &ReportedFiles,
    ) -> Option<()> {
        // The cleaner also works on a log that has no role yet.
        let partition = self.replicas.get(key)?.partition;
        self.used(key.0, partition)?;
        let folder = self.folder_of_files(key, files)?;
        let disk = &files.disk;
        let mut log = Log::default();
        log.update(disk, &folder).ok()?;
        let is_whole = |segment: &Segment| disk.len(&file_of(&folder, segment.base, "log")) == Some(segment.bytes);
        let old = log.segments.iter().map(|segment| is_whole(segment).then(|| segment.stored())?);
        let old: Vec<_> = old.collect::<Option<_>>()?;

        let from = *bases.start();
        let until = log.segments.iter().map(|segment| segment.base).find(|base| base > bases.end())?;
        let mut new = Vec::new();
        for base in named(disk, &folder, ".log.cleaned").into_iter().map(Offset) {
            if (from..until).contains(&base) {
                let batches = split_fetched_batches(disk.read(&file_of(&folder, base, "log.cleaned"))?).ok()?;
                new.extend(batches.iter().map(stored).collect::<Option<Vec<_>>>()?);
            }
        }

        let (topic, _) = key.1.rsplit_once('-')?;
        let rules =
            self.shared.settings(|settings| settings.loosest_cleaning_rules(topic, key.0, decided.metadata_end));
        let fact = Cleaned { partition, from, until, active: log.segments.last()?.base, decided };
        let producer_epoch = |offset| Some(log.batch_at(offset)?.summary().producer?.epoch);
        let at = moment(self.world.now());
        self.shared.judge(|judge| judge.check_rewrite(at, key.0, &fact, rules, (&old, &new), Some(&producer_epoch)))
    }
}
