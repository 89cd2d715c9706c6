//! What one replica has to answer, computed from its roles and the batches that it appended.

use super::recent::Recent;
use super::{Checked, ensure};
use crate::answer::{DescribedProducer, Found, LogAnswer, LogQuery};
use crate::calls::Call;
use crate::context::Context;
use crate::history::SimTime;
use crate::stability::Stability;
use broker_types::observation::Appended;
use broker_types::{ErrorCode, LeaderEpoch, NodeId, Observation, Offset, ProducerId};
use std::collections::BTreeMap;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct State {
    epoch: Option<LeaderEpoch>,
    /// Where its epoch starts, if it leads.
    leads_from: Option<Offset>,
    /// Its broker shuts down, or its disk or its topic is gone, so it may refuse everything.
    is_stopping: bool,
    log_start: Offset,
    high_watermark: Offset,
    log_end: Offset,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let State { log_start, high_watermark, log_end, .. } = self;
        match (self.epoch, self.leads_from) {
            (Some(epoch), Some(start)) => write!(f, "it led epoch {} from offset {start}", epoch.0)?,
            (Some(epoch), None) => write!(f, "it followed in epoch {}", epoch.0)?,
            (None, _) => f.write_str("it had no role")?,
        }
        write!(f, ", with log start {log_start}, high watermark {high_watermark} and log end {log_end}")
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Replica {
    states: Recent<State>,
    /// The first offset of each epoch with records.
    epochs: Vec<(LeaderEpoch, Offset)>,
    /// Records below this offset were deleted or not reported.
    known_from: Offset,
    /// When the log was last loaded or truncated.
    rewritten: SimTime,
    /// The last batch of each producer, unless it was truncated.
    producers: BTreeMap<ProducerId, (SimTime, Offset, DescribedProducer)>,
}

impl Replica {
    pub(super) fn observe(&mut self, at: SimTime, fact: &Observation) {
        let mut state = *self.states.latest();
        match fact {
            Observation::Appended(batch) => {
                if batch.base != state.log_end {
                    self.resize(at, batch.base);
                }
                self.append(at, batch);
                state.log_end = batch.last + 1;
            }
            Observation::LogLoaded(fact) => {
                self.resize(at, fact.log_end);
                state = State {
                    log_start: fact.log_start,
                    high_watermark: fact.high_watermark,
                    log_end: fact.log_end,
                    ..State::default()
                };
            }
            Observation::Truncated(fact) => {
                self.resize(at, fact.to);
                state.log_start = state.log_start.min(fact.to);
                (state.log_end, state.high_watermark) = (fact.to, state.high_watermark.min(fact.to));
            }
            Observation::LogStart(fact) => {
                (state.log_start, state.log_end) = (fact.log_start, state.log_end.max(fact.log_start));
            }
            Observation::SnapshotLoaded(fact) if fact.replaces_log => {
                self.resize(at, fact.end);
                (state.log_start, state.high_watermark, state.log_end) = (fact.end, fact.end, fact.end);
            }
            Observation::SnapshotLoaded(fact) => state.high_watermark = fact.end,
            Observation::HighWatermark(fact) => state.high_watermark = fact.high_watermark,
            Observation::BecameLeader(fact) => {
                (state.epoch, state.leads_from) = (Some(fact.leader_epoch), Some(fact.start));
            }
            Observation::BecameFollower(fact) => (state.epoch, state.leads_from) = (Some(fact.leader_epoch), None),
            Observation::QuorumLeader(fact) => (state.epoch, state.leads_from) = (Some(fact.epoch), Some(fact.start)),
            Observation::QuorumFollower(fact) => (state.epoch, state.leads_from) = (Some(fact.epoch), None),
            _ => return,
        }
        self.known_from = self.known_from.max(state.log_start);
        self.states.push(at, state);
    }

    pub(super) fn stop(&mut self, at: SimTime) {
        self.states.push(at, State { is_stopping: true, ..*self.states.latest() });
    }

    fn append(&mut self, at: SimTime, batch: &Appended) {
        if self.epochs.last().is_none_or(|(epoch, _)| *epoch != batch.leader_epoch) {
            self.epochs.push((batch.leader_epoch, batch.base));
        }
        let Some(stamp) = batch.producer else { return };
        let producer = DescribedProducer {
            id: stamp.id,
            epoch: stamp.epoch.0.into(),
            last_sequence: i32::try_from(batch.last.0 - batch.base.0).ok().and_then(|delta| stamp.last_sequence(delta)),
            is_in_transaction: batch.is_transactional && !batch.is_control,
        };
        self.producers.insert(stamp.id, (at, batch.base, producer));
    }

    fn resize(&mut self, at: SimTime, end: Offset) {
        self.known_from = if end > self.states.latest().log_end { end } else { self.known_from.min(end) };
        self.epochs.retain(|(_, start)| *start < end);
        self.producers.retain(|_, (_, offset, _)| *offset < end);
        self.rewritten = at;
    }

    /// An answer is right if it fits one of the states that the replica had during the call.
    fn fits(&self, call: Call, is_right: impl Fn(&State) -> bool, what: impl FnOnce() -> String) -> Checked {
        let mut states = self.states.since(call.sent)?;
        let (first, last) = (states.clone().next()?, self.states.latest());
        ensure(states.any(is_right), || {
            let why = if first == last { first.to_string() } else { format!("at first {first}; in the end {last}") };
            [what(), why]
        })
    }

    pub(super) fn check_bounds(&self, call: Call, log_start: Offset, high_watermark: Offset) -> Checked {
        self.states.latest().epoch?;
        let is_right = |state: &State| (state.log_start, state.high_watermark) == (log_start, high_watermark);
        self.fits(call, is_right, || format!("log start {log_start} and high watermark {high_watermark} for a fetch"))
    }

    pub(super) fn check_quorum(
        &self,
        call: Call,
        leader: NodeId,
        epoch: LeaderEpoch,
        high_watermark: Offset,
    ) -> Checked {
        let is_right = |state: &State| {
            state.leads_from.is_some() && (state.epoch, state.high_watermark) == (Some(epoch), high_watermark)
        };
        self.fits(call, is_right, || {
            format!("quorum leader {leader} in epoch {} with high watermark {high_watermark}", epoch.0)
        })
    }

    pub(super) fn check_producers(&self, ctx: &Context, call: Call, listed: &[DescribedProducer]) -> Checked {
        if !self.states.since(call.sent)?.all(|state| state.leads_from.is_some() && !state.is_stopping) {
            return None;
        }
        let settled = self.producers.values().filter(|(at, offset, _)| *at < call.sent && *offset >= self.known_from);
        let results = settled.filter_map(|(_, offset, last)| {
            let found = listed.iter().find(|one| one.id == last.id);
            let is_right = match found {
                // A marker has no sequence.
                Some(found) => {
                    *found == DescribedProducer { last_sequence: last.last_sequence.or(found.last_sequence), ..*last }
                }
                None => ctx.producer_expiration_ms.is_some() && !last.is_in_transaction,
            };
            ensure(is_right, || {
                [
                    format!("{found:?} for producer {}", last.id),
                    format!("its last batch, at offset {offset}, implies {last:?}"),
                ]
            })
        });
        results.reduce(Result::and)
    }

    pub(super) fn check_offset(&self, ctx: &Context, stability: &Stability, call: Call, answer: &LogAnswer) -> Checked {
        let LogAnswer { partition, current_epoch, read_committed, query, result, .. } = *answer;
        // These come before the replica gets the request, or from its disk.
        if matches!(result, Err(ErrorCode::UnknownTopicOrPartition | ErrorCode::KafkaStorageError)) {
            return None;
        }
        let is_right = |state: &State| {
            let State { log_start, high_watermark, .. } = *state;
            let visible = if read_committed {
                stability.last_stable(partition, call, log_start, high_watermark)
            } else {
                (high_watermark, high_watermark)
            };
            self.is_right(state, call, answer, visible, ctx.cleaned_until(partition))
        };
        self.fits(call, is_right, || {
            let found = match result {
                Ok(Some(Found { offset, epoch, timestamp })) => {
                    format!(
                        "offset {offset}, epoch {} and timestamp {}",
                        epoch.map_or(-1, |epoch| epoch.0),
                        timestamp.unwrap_or(-1)
                    )
                }
                Ok(None) => "no offset".to_owned(),
                Err(error) => error.name().to_owned(),
            };
            let isolation = if read_committed { " with read_committed" } else { "" };
            let epoch = current_epoch.map(|epoch| format!(" in epoch {}", epoch.0)).unwrap_or_default();
            format!("{found} for the query {query:?}{isolation}{epoch}")
        })
    }

    /// The end of what the client may read is from `lowest` to `highest`. Records below `cleaned` may be gone.
    fn is_right(
        &self,
        state: &State,
        call: Call,
        answer: &LogAnswer,
        (lowest, highest): (Offset, Offset),
        cleaned: Offset,
    ) -> bool {
        let result = answer.result;
        let start = match (answer.current_epoch.zip(state.epoch), state.leads_from) {
            _ if state.is_stopping && result.is_err() => return true,
            (Some((asked, own)), _) if asked < own => return result == Err(ErrorCode::FencedLeaderEpoch),
            (Some((asked, own)), _) if asked > own => return result == Err(ErrorCode::UnknownLeaderEpoch),
            (_, None) => return result == Err(ErrorCode::NotLeaderOrFollower),
            (_, Some(start)) => start,
        };
        // A new leader cannot know the end of the committed records (KIP-207).
        let nothing = if state.high_watermark < start { Err(ErrorCode::OffsetNotAvailable) } else { Ok(None) };
        let is_there = |record: &&Found| record.offset >= cleaned || result == Ok(Some(**record));
        let mut records = answer.records.iter().filter(|record| record.offset >= state.log_start).filter(is_there);
        let is_unread = |found: Found| {
            found.offset >= state.log_start && answer.records.last().is_none_or(|last| last.offset < found.offset)
        };
        match (answer.query, result.ok().flatten()) {
            (LogQuery::Earliest, found) => found.is_some_and(|found| found.offset == state.log_start),
            (LogQuery::Latest, _) if nothing.is_err() => result == nothing,
            (LogQuery::Latest, found) => {
                found.is_some_and(|found| (lowest..=highest).contains(&found.offset) && found.epoch == state.epoch)
            }
            (LogQuery::Time(_) | LogQuery::MaxTimestamp, Some(found)) if found.offset >= highest => false,
            (LogQuery::Time(time), found) => match (records.find(|record| record.timestamp >= Some(time)), found) {
                (Some(first), Some(found)) => *first == found,
                (None, Some(found)) => is_unread(found) && found.timestamp >= Some(time),
                (first, None) => result == nothing && first.is_none_or(|first| first.offset >= lowest),
            },
            (LogQuery::MaxTimestamp, Some(found)) => {
                let newest = records.rev().max_by_key(|record| record.timestamp);
                newest == Some(&found)
                    || is_unread(found) && newest.is_none_or(|newest| newest.timestamp < found.timestamp)
            }
            (LogQuery::MaxTimestamp, None) => {
                result == nothing && (lowest < state.log_end || state.log_start.max(cleaned) >= state.log_end)
            }
            (LogQuery::EndOfEpoch(asked), _) if Some(asked) > state.epoch || self.rewritten >= call.sent => {
                result.is_ok()
            }
            (LogQuery::EndOfEpoch(asked), found) => {
                found.is_some_and(|found| self.is_end_of(asked, state, start, found))
            }
        }
    }

    /// The answer is the largest epoch up to `asked`, and the start of the next one. The leader's own begins at `start`.
    fn is_end_of(&self, asked: LeaderEpoch, state: &State, start: Offset, found: Found) -> bool {
        if Some(asked) == state.epoch {
            return (found.epoch, found.offset) == (state.epoch, state.log_end);
        }
        let (older, newer) = self.epochs.split_at(self.epochs.partition_point(|(epoch, _)| *epoch <= asked));
        let end = newer.first().map_or(start, |(_, first)| *first);
        if end <= self.known_from && self.known_from > Offset::ZERO {
            return found.offset <= self.known_from && found.epoch <= Some(asked);
        }
        (found.epoch, found.offset) == (Some(older.last().map_or(asked, |(epoch, _)| *epoch)), end)
    }
}
