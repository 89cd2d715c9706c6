//! A broker that changes and reads the fields of a replica one by one.

use super::*;
use checker::{Answer, BatchEnd, Call, FetchedPartition, Received, Rule};
use std::time::Duration;

const MILLI: u64 = 1_000_000;

/// Broker 2 has four records. Its high watermark moves to 1, 2 and 3 at 300, 350 and 400 ms.
fn judge_without(rules_off: &[Rule]) -> WhiteBox {
    let records = (0..4).map(|offset| appended(data(), offset, 0, offset as u32, ReplicaRole::Leader));
    let commits = (1..4).map(|end| watermark(data(), 0, end, 4, ReplicaRole::Leader));
    let story = [leads(0, 0, &[2])].into_iter().chain(records).chain(commits).map(|fact| Says(2, 0, fact));
    observe(Context { rules_off: rules_off.into(), ..ctx() }, &Vec::from_iter(story))
}

fn accepts(mut judge: WhiteBox, sent_ms: u64, received: &Received) -> bool {
    judge.received(Call { broker: NodeId(2), sent: SimTime(sent_ms * MILLI), ended: SimTime(500 * MILLI) }, received);
    !fired(&judge.finish(&EndState::default()))
        .iter()
        .any(|check| ["log-answers", "last-stable-offset"].contains(check))
}

/// A response with high watermark 2 and the record at this offset.
fn fetch_of(offset: i64, last_stable: i64) -> Received {
    let Observation::Appended(own) = appended(data(), offset, 0, offset as u32, ReplicaRole::Leader) else {
        unreachable!()
    };
    Received::Records(FetchedPartition {
        returned: vec![BatchEnd {
            base: own.base,
            last: own.last,
            leader_epoch: own.leader_epoch,
            crc: own.crc,
            ..BatchEnd::default()
        }],
        partition: data(),
        fetch_offset: own.base,
        log_start: Offset(0),
        has_log_start: true,
        last_stable: Offset(last_stable),
        high_watermark: Offset(2),
        batches: Vec::new(),
        aborted: Vec::new(),
    })
}

#[test]
fn a_response_may_mix_high_watermarks_but_not_exceed_the_real_one() {
    let fetches = [fetch_of(1, 2), fetch_of(2, 2), fetch_of(1, 3), fetch_of(3, 2), fetch_of(1, 4)];
    let accepted = |off: &[Rule]| fetches.each_ref().map(|fetch| accepts(judge_without(off), 360, fetch));
    assert_eq!(accepted(&[]), [true, false, false, false, false]);
    assert_eq!(accepted(&[Rule::ReplicaChangesAtOnce]), [true, true, true, false, false]);
}

#[test]
fn an_answer_lags_only_on_a_delayed_node_and_only_so_far() {
    let accepted = |delayed| {
        [1, 2, 3, 4].map(|end| {
            let mut judge = judge_without(&[]);
            judge.threads_delayed(SimTime(0), &[(NodeId(delayed), Duration::from_millis(40))]);
            accepts(
                judge,
                420,
                &Received::Answer(Answer::Bounds {
                    partition: data(),
                    log_start: Offset(0),
                    high_watermark: Offset(end),
                }),
            )
        })
    };
    assert_eq!([accepted(1), accepted(2)], [[false, false, true, false], [false, true, true, false]]);
}
