//! The segments of a partition in the object store.

use super::log_model::Runs;
use crate::evidence::end_state::BatchEnd;
use broker_types::lean::LeanMap;
use broker_types::observation::RemoteState;
use broker_types::{Offset, Uuid};
use std::fmt;
use std::ops::Range;

/// Deleted segments stay, with their last state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Store(pub(crate) LeanMap<Uuid, Segment>);

#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) path: Runs,
    pub(crate) state: RemoteState,
    /// `None` unless its copy was finished.
    pub(crate) batches: Option<Vec<BatchEnd>>,
}

impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the segment with offsets {} to {}", self.path.start(), self.path.end() + -1)
    }
}

impl Store {
    pub(crate) fn is_used(&self) -> bool {
        !self.0.is_empty()
    }

    pub(crate) fn finished(&self) -> impl Iterator<Item = &Segment> {
        self.0.values().filter(|segment| segment.state == RemoteState::CopyFinished)
    }

    /// The segments that hold these offsets of a path, up to the first hole.
    pub(crate) fn holders(
        &self,
        path: &Runs,
        mut rest: Range<Offset>,
    ) -> impl Iterator<Item = (&Segment, Range<Offset>)> {
        std::iter::from_fn(move || {
            let held = |segment: &Segment| {
                let end = segment.path.end().min(rest.end);
                rest.start..segment.path.first_difference(path, rest.start, end).unwrap_or(end)
            };
            let begun = self.finished().filter(|segment| segment.path.start() <= rest.start);
            let (segment, offsets) =
                begun.map(|segment| (segment, held(segment))).find(|(_, offsets)| !offsets.is_empty())?;
            rest.start = offsets.end;
            Some((segment, offsets))
        })
    }

    /// The first of these offsets of a path that no finished segment holds.
    pub(crate) fn hole(&self, path: &Runs, offsets: Range<Offset>) -> Option<Offset> {
        let held = self.holders(path, offsets.clone()).last().map_or(offsets.start, |(_, held)| held.end);
        (held < offsets.end).then_some(held)
    }

    /// The batches at these offsets of a path, each once.
    pub(crate) fn batches(&self, path: &Runs, offsets: Range<Offset>) -> impl Iterator<Item = &BatchEnd> {
        let holders = self.holders(path, offsets);
        holders.flat_map(|(segment, held)| {
            segment.batches.iter().flatten().filter(move |batch| held.contains(&batch.last))
        })
    }
}
