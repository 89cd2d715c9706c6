//! The transactions in the log of one replica, computed from the batches that it appended.

use crate::history::SimTime;
use broker_types::observation::Appended;
use broker_types::{LeaderEpoch, Offset, ProducerId};
use std::collections::BTreeMap;
use std::ops::Range;

/// The records of one producer between two of its markers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) producer: ProducerId,
    pub(super) first: Offset,
    pub(super) end: End,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum End {
    Open,
    Marker(Offset, LeaderEpoch),
    /// A gap begins at this offset. The marker may be in it.
    Unknown(Offset),
}

impl End {
    pub(super) fn is_below(self, offset: Offset) -> bool {
        matches!(self, End::Marker(at, _) | End::Unknown(at) if at < offset)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct TransactionLog {
    /// Exclusive.
    pub(super) end: Offset,
    /// The first offset of each open transaction.
    pub(super) open: BTreeMap<ProducerId, Offset>,
    /// The other transactions, in the order of their ends.
    ended: Vec<Span>,
    /// All transactions, by producer and first offset.
    ends: BTreeMap<(ProducerId, Offset), End>,
    /// Offsets whose batches were not reported, for example because of a crash.
    pub(super) gaps: Vec<Range<Offset>>,
    /// The replica may treat markers below this offset as committed, whatever its high watermark. As in Kafka, neither a
    /// producer snapshot nor a high watermark that moves back makes an ended transaction unstable again.
    pub(super) settled: Offset,
    high_watermark: Offset,
    /// When the log was last loaded or truncated. An older request may have read another log.
    pub(super) rewritten: SimTime,
    pub(super) leads_since: Option<SimTime>,
    /// When the last marker of each producer was appended.
    pub(super) marked: BTreeMap<ProducerId, SimTime>,
    /// The offset and the epoch of the last transactional batch of each producer.
    pub(super) latest: BTreeMap<ProducerId, (Offset, LeaderEpoch)>,
}

impl TransactionLog {
    pub(super) fn append(&mut self, at: SimTime, batch: &Appended) {
        if batch.base != self.end {
            self.resize(at, batch.base);
        }
        self.end = batch.last + 1;
        let Some(producer) = batch.producer.filter(|_| batch.is_transactional).map(|stamp| stamp.id) else { return };
        self.latest.insert(producer, (batch.base, batch.leader_epoch));
        if batch.is_control {
            self.marked.insert(producer, at);
            if let Some(first) = self.open.remove(&producer) {
                self.close(Span { producer, first, end: End::Marker(batch.base, batch.leader_epoch) });
            }
        } else if *self.open.entry(producer).or_insert(batch.base) == batch.base {
            self.ends.insert((producer, batch.base), End::Open);
        }
    }

    fn close(&mut self, span: Span) {
        self.ends.insert((span.producer, span.first), span.end);
        self.ended.push(span);
    }

    /// The log now ends at `end`, without an append.
    pub(super) fn resize(&mut self, at: SimTime, end: Offset) {
        if end > self.end {
            self.gaps.push(self.end..end);
            for (producer, first) in std::mem::take(&mut self.open) {
                self.close(Span { producer, first, end: End::Unknown(self.end) });
            }
        } else {
            while let Some(Span { producer, first, .. }) = self.ended.pop_if(|span| !span.end.is_below(end)) {
                self.open.insert(producer, first);
                self.ends.insert((producer, first), End::Open);
            }
            self.open.retain(|_, first| *first < end);
            self.ends.retain(|(_, first), _| *first < end);
            self.gaps.iter_mut().for_each(|gap| gap.end = gap.end.min(end));
            self.gaps.retain(|gap| !gap.is_empty());
        }
        (self.end, self.settled, self.rewritten) = (end, end, at);
        self.high_watermark = self.high_watermark.min(end);
    }

    pub(super) fn set_high_watermark(&mut self, to: Offset) {
        if to < self.high_watermark {
            self.settled = self.settled.max(self.high_watermark);
        }
        self.high_watermark = to;
    }

    /// The transactions that begin below `offset` and certainly have no marker below it.
    pub(super) fn open_at(&self, offset: Offset) -> impl Iterator<Item = Span> {
        let open = self.open.iter().map(|(&producer, &first)| Span { producer, first, end: End::Open });
        let ended = self.ended.iter().rev().copied().take_while(move |span| !span.end.is_below(offset));
        open.chain(ended).filter(move |span| span.first < offset)
    }

    /// The last transaction of `producer` that begins below `offset`.
    pub(super) fn before(&self, producer: ProducerId, offset: Offset) -> Option<Span> {
        let (&(of, first), &end) = self.ends.range(..(producer, offset)).next_back()?;
        (of == producer).then_some(Span { producer, first, end })
    }

    /// The transaction of `producer` that includes `offset`.
    pub(super) fn around(&self, producer: ProducerId, offset: Offset) -> Option<Span> {
        self.before(producer, offset + 1).filter(|span| !span.end.is_below(offset))
    }

    /// Whether a transaction with an unknown end may begin at `offset`.
    pub(super) fn is_uncertain(&self, offset: Offset) -> bool {
        self.gaps.iter().any(|gap| gap.contains(&offset))
            || self.ended.iter().any(|span| span.first == offset && matches!(span.end, End::Unknown(_)))
    }
}
