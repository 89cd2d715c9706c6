//! Each stored state of a share partition must follow from the one before it.

use crate::evidence::cite;
use crate::findings::{Findings, Source};
use crate::registry::SHARE_STATE;
use broker_types::observation::{ShareKey, StoredShare};
use broker_types::{LeaderEpoch, Offset};
use rangemap::RangeSet;

pub(crate) fn settled(state: &StoredShare) -> RangeSet<Offset> {
    let ranges = state.ranges.iter().filter(|range| range.state.is_settled()).map(|range| range.offsets.clone());
    ranges.chain(state.start.map(|start| Offset::ZERO..start)).filter(|offsets| !offsets.is_empty()).collect()
}

pub(crate) fn check_change(
    source: Source<'_>,
    out: &mut Findings,
    key: &ShareKey,
    [old, new]: [&StoredShare; 2],
    writer: Option<LeaderEpoch>,
) {
    out.opportunity(SHARE_STATE, 1);
    let kept = settled(new);
    let wrong = match () {
        () if new.state_epoch > old.state_epoch => return,
        () if new.state_epoch < old.state_epoch => "the state epoch fell",
        () if writer.or(new.leader_epoch).min(new.leader_epoch) < old.leader_epoch => "an older leader wrote",
        () if new.start < old.start => "the start fell",
        () if settled(old).iter().any(|offsets| kept.gaps(offsets).next().is_some()) => {
            "settled records became available"
        }
        () => return,
    };
    out.violation(SHARE_STATE, source, || {
        let what = format!(
            "share group {}, {}: {wrong} at {} at {}",
            cite::group(&key.group),
            source.partition(key.partition),
            source.name(),
            source.time()
        );
        vec![what, format!("before: {old:?}"), format!("after: {new:?}")]
    });
}
