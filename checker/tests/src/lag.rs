//! How far consumers are behind in real time.

use crate::recording::write_history;
use crate::reference::{partition, sent};
use broker_types::{NodeId, Offset};
use checker::{Acks, History, Isolation, Op, OpId, OpKind, Outcome, Poll, SessionId, SimTime, realtime_lag};

fn op(session: u32, (invoked, returned): (u64, u64), kind: OpKind) -> Op {
    let (invoked, returned) = (SimTime(invoked), Some(SimTime(returned)));
    Op { id: OpId(invoked.0), session: SessionId(session), invoked, returned, outcome: Outcome::Ok, kind }
}

fn acked(offset: i64, at: u64) -> Op {
    let send =
        checker::Send { acks: Acks::All, offset: Some(Offset(offset)), ..sent(0, checker::ValueId(offset as u64)) };
    op(1, (at - 1, at), OpKind::Send(send))
}

fn poll(position: i64) -> Poll {
    Poll {
        partition: partition(0),
        position: Offset(position),
        next_position: Offset(position),
        records: Vec::new(),
        high_watermark: None,
        last_stable: None,
        log_start: None,
        leader_epoch: None,
        broker: NodeId(1),
        isolation: Isolation::ReadUncommitted,
        is_final: false,
        after_seek: false,
        is_from_follower: false,
    }
}

fn polls(session: u32, position: i64, at: u64) -> Op {
    op(session, (at, at + 1), OpKind::Poll(poll(position)))
}

#[test]
fn the_lag_is_the_longest_time_between_a_record_and_the_poll_for_it() {
    // Offset 2 was acknowledged before offset 1: then offset 1 is known to exist.
    let ops = vec![acked(0, 10), acked(2, 20), acked(1, 90), polls(5, 0, 40), polls(6, 1, 60), polls(5, 2, 55)];
    let history = History { ops };
    let lag = realtime_lag(&history).expect("three polls were behind");
    let judged = checker::check_recorded_history(&write_history(&history), &checker::Options::default());
    assert_eq!(judged.expect("it was just written").lag, Some(lag));
    assert_eq!((lag.session, lag.offset, lag.known, lag.polled), (SessionId(6), Offset(1), SimTime(20), SimTime(60)));
    assert_eq!(lag.ns(), 40);
}

#[test]
fn a_high_watermark_shows_that_the_records_below_it_exist() {
    let mut answered = poll(0);
    answered.high_watermark = Some(Offset(3));
    let ops = vec![op(5, (9, 10), OpKind::Poll(answered)), polls(6, 2, 30), polls(7, 3, 99)];
    let lag = realtime_lag(&History { ops }).expect("offset 2 was known to exist");
    assert_eq!((lag.session, lag.ns()), (SessionId(6), 20));
}

#[test]
fn a_reader_that_starts_late_is_behind_only_from_then_on() {
    let begins = op(5, (90, 91), OpKind::Poll(Poll { after_seek: true, ..poll(0) }));
    let ops = vec![acked(1, 10), begins, polls(5, 1, 95)];
    assert_eq!(realtime_lag(&History { ops }).unwrap().ns(), 5);
}

#[test]
fn polls_in_time_first_polls_and_final_reads_have_no_lag() {
    let (mut begins, mut ends) = (poll(0), poll(0));
    (begins.after_seek, ends.is_final) = (true, true);
    let mut ops = vec![acked(0, 10), polls(5, 0, 10), polls(5, 1, 90)];
    ops.extend([op(6, (50, 51), OpKind::Poll(begins)), op(7, (60, 61), OpKind::Poll(ends))]);
    assert_eq!(realtime_lag(&History { ops }), None);
}
