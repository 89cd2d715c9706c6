//! Consumers whose last record was truncated.

use super::super::fired;
use super::super::reference::{digest, partition, sent};
use broker_types::{LeaderEpoch, NodeId, Offset};
use checker::*;

/// One record: its offset, value and leader epoch.
type Record = (i64, u64, i32);

/// A consumer reads `polls`, each from the end of the one before. The log ends with `log`. Returns whether it skipped a
/// record. Between the first two polls, its position is reset if `after_seek`.
fn skips(polls: &[&[Record]], after_seek: bool, log: &[Record]) -> bool {
    let mut history = History::default();
    let mut add = |session, kind| {
        let at = SimTime(10 * history.ops.len() as u64);
        let (id, session) = (OpId(history.ops.len() as u64), SessionId(session));
        let (invoked, returned) = (at, Some(SimTime(at.0 + 1)));
        history.ops.push(Op { id, session, invoked, returned, outcome: Outcome::Ok, kind });
    };
    for value in 1..=4 {
        let offset = polls.iter().copied().flatten().chain(log).find(|(_, read, _)| *read == value);
        let offset = offset.map(|(offset, ..)| Offset(*offset));
        add(0, OpKind::Send(Send { offset, acks: Acks::Leader, ..sent(0, ValueId(value)) }));
    }
    let mut position = 0;
    let reads = polls.iter().copied().map(|records| (records, false)).chain([(log, true)]);
    for (number, (records, is_final)) in reads.enumerate() {
        let read = |&(offset, value, epoch): &Record| Read {
            offset: Offset(offset),
            value: Some(ValueId(value)),
            digest: digest(ValueId(value)),
            leader_epoch: Some(LeaderEpoch(epoch)),
        };
        let from = if is_final { 0 } else { position };
        position = records.last().map_or(from, |(offset, ..)| offset + 1);
        let poll = Poll {
            partition: partition(0),
            position: Offset(from),
            next_position: Offset(position),
            records: records.iter().map(read).collect(),
            high_watermark: Some(Offset(position)),
            last_stable: Some(Offset(position)),
            log_start: Some(Offset(0)),
            leader_epoch: None,
            broker: NodeId(1),
            isolation: Isolation::ReadUncommitted,
            is_final,
            after_seek: after_seek && number == 1,
            is_from_follower: false,
        };
        add(1 + u32::from(is_final), OpKind::Poll(poll));
    }
    fired(&check_history(&history, &Context::default())).contains(&"poll-skip")
}

/// The final log. Value 2 was lost in an unclean election, and value 3 took its offset.
const LOG: &[Record] = &[(0, 1, 1), (1, 3, 2), (2, 4, 2)];

#[test]
fn a_consumer_goes_back_when_its_last_record_was_replaced() {
    assert!(skips(&[&[(0, 1, 1), (1, 2, 1)], &[(2, 4, 2)]], false, LOG));
    assert!(skips(&[&[(0, 1, 1), (1, 2, 1)], &[], &[(2, 4, 2)]], false, LOG));
    assert!(!skips(&[&[(0, 1, 1), (1, 2, 1)], &[(2, 4, 2)]], true, LOG), "its position was reset");
    assert!(!skips(&[&[(0, 1, 1), (1, 3, 2)], &[(2, 4, 2)]], false, LOG));
}

#[test]
fn a_consumer_may_have_read_both_records_before_they_were_replaced() {
    // The producer sent value 4 again, and it got the same offset.
    assert!(!skips(&[&[(0, 1, 1), (1, 2, 1)], &[(2, 4, 1)]], false, LOG));
}

#[test]
fn a_consumer_cannot_notice_a_record_of_an_earlier_leader_epoch() {
    assert!(!skips(&[&[(0, 1, 1), (1, 2, 2)], &[(2, 4, 3)]], false, &[(0, 1, 1), (1, 3, 1), (2, 4, 3)]));
}

#[test]
fn a_consumer_may_get_its_next_record_long_after_a_seek() {
    assert!(!skips(&[&[(0, 1, 1), (1, 2, 1)], &[], &[(2, 4, 2)]], true, LOG));
}
