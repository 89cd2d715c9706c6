//! A consumer's fetch session with one broker (KIP-227). Requests and responses list only what has changed.

use super::machine::{FetchAnswer, FetchPart};
use broker_types::TopicPartition;
use broker_types::lean::LeanMap;
use bytes::Bytes;

#[derive(Default)]
pub(super) struct Session {
    /// 0 if the broker has none for this consumer.
    pub(super) id: i32,
    /// The epoch of the next request. 0 ends the session with `id`, and begins a new one.
    pub(super) epoch: i32,
    wanted: LeanMap<TopicPartition, FetchPart>,
    /// The last answer for each partition, without its records.
    answers: LeanMap<TopicPartition, FetchAnswer>,
}

impl Session {
    /// Returns the partitions that a request for `parts` must list, and those that the broker must forget.
    pub(super) fn changes(&mut self, parts: &[FetchPart]) -> (Vec<FetchPart>, Vec<FetchPart>) {
        let wanted = parts.iter().map(|part| (part.partition.clone(), part.clone())).collect();
        let former = std::mem::replace(&mut self.wanted, wanted);
        let stays = |old: &FetchPart| self.wanted.get(&old.partition).is_some_and(|new| new.topic_id == old.topic_id);
        let changed = parts.iter().filter(|part| former.get(&part.partition) != Some(part)).cloned().collect();
        let forgotten: Vec<_> = former.into_values().filter(|old| !stays(old)).collect();
        for part in &forgotten {
            self.answers.remove(&part.partition);
        }
        (changed, forgotten)
    }

    /// Takes a response of the session `id`, and adds the partitions that it left out because they have not changed.
    pub(super) fn complete(&mut self, id: i32, answers: &mut Vec<FetchAnswer>) {
        self.id = id;
        if id == 0 {
            return self.restart();
        }
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        for answer in answers.iter() {
            self.answers.remove(&answer.partition);
        }
        answers.extend(std::mem::take(&mut self.answers).into_values());
        for answer in answers.iter().filter(|answer| answer.error.is_none() && answer.preferred_replica.is_none()) {
            let unchanged = FetchAnswer { records: Bytes::new(), aborted: Vec::new(), ..answer.clone() };
            self.answers.insert(answer.partition.clone(), unchanged);
        }
    }

    /// After a failed request, the broker's side of the session is unknown.
    pub(super) fn restart(&mut self) {
        *self = Session { id: self.id, ..Session::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::{ErrorCode, Offset};

    fn part(index: i32, offset: i64) -> FetchPart {
        FetchPart {
            partition: TopicPartition::new("a", index),
            topic_id: None,
            offset: Offset(offset),
            leader_epoch: None,
        }
    }

    fn answer(index: i32, records: &'static [u8]) -> FetchAnswer {
        FetchAnswer {
            partition: TopicPartition::new("a", index),
            error: ErrorCode::None,
            high_watermark: Some(Offset(7)),
            last_stable_offset: None,
            log_start: None,
            preferred_replica: None,
            aborted: Vec::new(),
            records: Bytes::from_static(records),
            knows_better_leader: false,
        }
    }

    #[test]
    fn only_changes_are_sent_until_a_request_fails() {
        let mut session = Session::default();
        session.changes(&[part(0, 0), part(1, 0), part(2, 0)]);
        session.complete(9, &mut vec![answer(0, b"x"), answer(1, b"y"), answer(2, b"")]);
        let next = [part(0, 5), part(1, 0)];
        assert_eq!(session.changes(&next), (vec![part(0, 5)], vec![part(2, 0)]));
        let mut answers = vec![answer(0, b"z")];
        session.complete(9, &mut answers);
        assert_eq!((session.epoch, answers), (2, vec![answer(0, b"z"), answer(1, b"")]));
        session.restart();
        assert_eq!((session.id, session.epoch, session.changes(&next)), (9, 0, (next.to_vec(), Vec::new())));
    }
}
