//! What a fetch may read, and answers to questions about offsets.

use super::leader::Leader;
use super::{ConsumerFetch, FoundOffset, OffsetQuery, OffsetRequest, Output, Read, ReadLimit, Replica, Role};
use broker_planted::{Bug, planted};
use broker_types::{BrokerId, ErrorCode, LeaderEpoch, Offset};

impl Replica {
    /// Consumers read below the high watermark, or below the last stable offset with `read_committed`.
    pub(super) fn consumer_fetch(&self, fetch: &ConsumerFetch) -> Result<Read, ErrorCode> {
        self.replica_in(fetch.current_leader_epoch, !fetch.from_follower)?;
        let limit = match fetch.read_committed {
            true if planted(Bug::T21) => ReadLimit::HighWatermark,
            true => ReadLimit::LastStableOffset,
            // Records beyond the high watermark are lost with this leader. Readers of the next one never see them.
            false if planted(Bug::Z02) => ReadLimit::LogEnd,
            false => ReadLimit::HighWatermark,
        };
        let read = self.read(fetch.offset, fetch.last_fetched_epoch, limit)?;
        Ok(match (read, self.nearby_replica(fetch)) {
            (Read::Records { ends, log_start, .. }, Some(replica)) => Read::Nearby { replica, ends, log_start },
            _ => read,
        })
    }

    /// Returns the in-sync follower near the consumer that has the most records, unless this leader is near it as well.
    /// A follower without the consumer's offset would answer "out of range", and the consumer would come back.
    fn nearby_replica(&self, fetch: &ConsumerFetch) -> Option<BrokerId> {
        let Role::Leader(leader) = &self.role else { return None };
        if fetch.nearby.contains(&self.config.local) {
            return None;
        }
        let in_sync = fetch.nearby.iter().filter(|id| leader.isr.committed().contains(id));
        let followers = in_sync.filter_map(|id| leader.follower(*id));
        let readable =
            followers.filter(|one| one.log_end.is_some_and(|end| (one.log_start..=end).contains(&fetch.offset)));
        readable.max_by_key(|follower| (follower.log_end, follower.id)).map(|follower| follower.id)
    }

    pub(super) fn offset_request(&mut self, request: OffsetRequest, out: &mut Vec<Output>) {
        let answer = match self.leader_in(request.current_leader_epoch) {
            Ok(leader) => {
                let (epoch_start, followers_start) = (leader.epoch_start, leader.lowest_log_start());
                self.answer_offset_query(request.query, epoch_start, followers_start, out)
            }
            Err(error) => Output::Offset(Err(error)),
        };
        out.push(answer);
    }

    fn answer_offset_query(
        &mut self,
        query: OffsetQuery,
        epoch_start: Offset,
        followers_start: Option<Offset>,
        out: &mut Vec<Output>,
    ) -> Output {
        let offsets = *self.log.offsets();
        let epochs = self.log.epochs();
        // While a new leader's high watermark is below its epoch's start, the end of the committed records is unknown. A
        // lower answer would send the client back (KIP-207). Followers read up to the log's end, which is known.
        let unknown_end = |limit| {
            let is_unknown = limit != ReadLimit::LogEnd && offsets.high_watermark < epoch_start;
            is_unknown.then_some(ErrorCode::OffsetNotAvailable)
        };
        let found = match query {
            OffsetQuery::Earliest | OffsetQuery::EarliestLocal => {
                let offset = if query == OffsetQuery::Earliest { offsets.log_start } else { self.log.local_start() };
                Some(FoundOffset { offset, leader_epoch: epochs.epoch_at(offset) })
            }
            OffsetQuery::Latest(limit) => {
                if let Some(error) = unknown_end(limit) {
                    return Output::Offset(Err(error));
                }
                Some(FoundOffset { offset: self.log.ends().at(limit), leader_epoch: epochs.latest() })
            }
            OffsetQuery::Timestamp { timestamp, limit } => {
                let below = self.log.ends().at(limit);
                return Output::SearchTimestamp { timestamp, below, otherwise: unknown_end(limit) };
            }
            OffsetQuery::Tiered | OffsetQuery::PendingUpload => None,
            OffsetQuery::EndOfEpoch(epoch) => {
                // An epoch above the latest one has no end in this log.
                let known = epoch.filter(|epoch| Some(*epoch) <= epochs.latest());
                let end = known.and_then(|epoch| epochs.end_offset_for(epoch, offsets.log_end));
                end.map(|end| FoundOffset { offset: end.offset, leader_epoch: Some(end.epoch) })
            }
            OffsetQuery::DeleteRecords { before } => {
                let to = before.unwrap_or(offsets.high_watermark);
                if to > offsets.high_watermark {
                    return Output::Offset(Err(ErrorCode::OffsetOutOfRange));
                }
                self.advance_log_start(to, out);
                Some(FoundOffset { offset: self.log.offsets().log_start, leader_epoch: None })
            }
            OffsetQuery::LowWatermark => {
                let offset = followers_start.map_or(offsets.log_start, |start| start.min(offsets.log_start));
                Some(FoundOffset { offset, leader_epoch: None })
            }
        };
        Output::Offset(Ok(found))
    }

    /// Returns the leader state if this replica leads in epoch `current`.
    pub(super) fn leader_in(&self, current: Option<LeaderEpoch>) -> Result<&Leader, ErrorCode> {
        self.replica_in(current, true)?;
        match &self.role {
            Role::Leader(leader) => Ok(leader),
            _ => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Checks that this replica may answer a request of epoch `current` (KIP-320): an older epoch is fenced, a newer one
    /// has not arrived here yet.
    fn replica_in(&self, current: Option<LeaderEpoch>, as_leader: bool) -> Result<(), ErrorCode> {
        match (&self.role, current, self.leader_epoch()) {
            (Role::Offline, ..) => return Err(ErrorCode::KafkaStorageError),
            (_, Some(asked), Some(own)) if asked < own => return Err(ErrorCode::FencedLeaderEpoch),
            (_, Some(asked), Some(own)) if asked > own => return Err(ErrorCode::UnknownLeaderEpoch),
            _ => {}
        }
        match &self.role {
            Role::Leader(_) => Ok(()),
            // Without its producers a follower has no last stable offset.
            Role::Follower(_) if !as_leader && self.reloading.is_none() => Ok(()),
            _ => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Returns what can be read from `from` up to `limit`, provided that the reader's log is a prefix of this one. Its last
    /// record is of `last_fetched_epoch`.
    pub(super) fn read(
        &self,
        from: Offset,
        last_fetched_epoch: Option<LeaderEpoch>,
        limit: ReadLimit,
    ) -> Result<Read, ErrorCode> {
        let offsets = self.log.offsets();
        // "Out of range" comes before "diverging": below the log's start there is no common offset to report.
        if from < offsets.log_start {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let ends = self.log.ends();
        let log_start = offsets.log_start;
        if let Some(theirs) = last_fetched_epoch {
            let Some(mut ours) = self.log.epochs().end_offset_for(theirs, offsets.log_end) else {
                return Err(ErrorCode::OffsetOutOfRange);
            };
            if ours.epoch < theirs && planted(Bug::R03) {
                ours.epoch = theirs;
            }
            if ours.epoch < theirs || ours.offset < from {
                return Ok(Read::Diverging { epoch: ours.epoch, end_offset: ours.offset, ends, log_start });
            }
        }
        if from > offsets.log_end {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        Ok(Read::Records { from, up_to: ends.at(limit).max(from), ends, log_start })
    }
}
