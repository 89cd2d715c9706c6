//! Acquired records, compared with the log of the broker that sent them.

use crate::invariants::stability::last_stable_between;
use crate::log_history::log::{End, Log};
use crate::log_history::partition::Partition;
use crate::log_history::replica::Replica;
use crate::log_history::tree::{BatchIdentity, Kind};
use crate::{SharedPart, SimTime};
use broker_types::Offset;
use rangemap::RangeSet;

/// Whether the batch at an offset belongs to an aborted transaction. `None` if the judge lacks the batch or the decision.
pub(crate) fn is_aborted(log: Log<'_>, offset: Offset) -> Option<bool> {
    let (_, batch) = log.batch_at(offset)?;
    if batch.kind != Kind::Transactional {
        return Some(false);
    }
    let End::Marker { commits, .. } = log.transaction_at(batch.stamp()?.id, batch.end())?.end else { return None };
    commits.map(|commits| !commits)
}

/// Returns why no state that the replica has had since `sent` explains the records.
pub(crate) fn wrong_records(
    lineage: &Partition,
    replica: &Replica,
    sent: SimTime,
    part: &SharedPart,
    read_committed: bool,
) -> Option<String> {
    let bounds = replica.past.bounds.since(sent)?;
    let (start, end) = (
        bounds.clone().map(|bounds| bounds.log_start).min()?,
        bounds.clone().map(|bounds| bounds.high_watermark).max()?,
    );
    let latest_start = bounds.map(|bounds| bounds.log_start).max()?;
    let returned: RangeSet<_> = part.batches.iter().map(|batch| batch.base..batch.last + 1).collect();
    let by_path = replica.paths_since(sent).map(|(path, horizons)| {
        let log = lineage.log(path);
        let end = if read_committed { last_stable_between(log, horizons, latest_start, end).1 } else { end };
        for (offsets, _) in &part.acquired {
            if offsets.start < start || offsets.end > end {
                return Some(format!("it acquired {offsets:?}, but could only read {:?}", start..end));
            }
            if let Some(gap) = returned.gaps(offsets).find(|gap| gap.end > horizons.compacted) {
                return Some(format!("it acquired {gap:?} without their batches"));
            }
        }
        let is_acquired = |batch: &BatchIdentity| {
            part.acquired.iter().any(|(offsets, _)| offsets.start <= batch.last && batch.base < offsets.end)
        };
        part.batches.iter().map(BatchIdentity::from).filter(is_acquired).find_map(|batch| {
            let own = log.batch_at(batch.base).map(|(epoch, own)| own.identity(epoch))?;
            if own != batch {
                return (!own.may_have_become(batch, horizons.compacted))
                    .then(|| format!("it got {batch}, but the log has {own}"));
            }
            (read_committed && is_aborted(log, batch.base)?).then(|| format!("it acquired {batch}, which was aborted"))
        })
    });
    by_path.collect::<Option<Vec<_>>>()?.into_iter().next()
}
