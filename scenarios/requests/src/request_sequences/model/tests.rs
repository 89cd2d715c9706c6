//! Results that the model accepts, and similar ones that it rejects.

use super::super::operations::{Event, Protocol, Role, Subscription, Topics};
use super::super::steps::{
    Batch, CommittedOffset, DescribedProducer, Identity, Member, Move, OffsetCommit, Read, ReadLog, Record, Reply,
    Snapshot, Step, Success, Target, Transactor,
};
use super::{Checked, Model, Rules, Timing};
use crate::client::log_dirs::LogCopy;
use broker_types::{ErrorCode, MonoTime};
use broker_wire::record_batch::Compression;
use std::time::Duration;

const IDEMPOTENT: Identity = Identity { id: 1, epoch: 0 };
const TRANSACTOR: Transactor = Transactor { producer: 0, identity: Identity { id: 2, epoch: 0 }, bumps_epoch: false };
const DONE: Reply = Ok(Success::Done);
const REFUSED: Reply = Err(ErrorCode::InvalidRequest);

fn at(seconds: u64) -> Timing {
    let time = MonoTime::from_millis(seconds * 1000);
    Timing { sent: time, returned: time, overlaps: false }
}

fn rules() -> Rules {
    let timeout = Duration::from_secs(20);
    Rules {
        can_bump_epochs: true,
        verifies_partitions: true,
        spreads_partitions: true,
        limits_groups: false,
        removes_unused_groups: false,
        max_metadata_bytes: 4096,
        session: timeout,
        transaction_timeout: timeout,
    }
}

/// The model after these steps, or the first contradiction.
fn after(steps: &[(Step, Reply)]) -> Result<Model, String> {
    after_with(rules(), steps)
}

fn after_with(rules: Rules, steps: &[(Step, Reply)]) -> Result<Model, String> {
    let mut model = Model::new(rules, IDEMPOTENT);
    steps.iter().try_for_each(|(step, reply)| model.apply(step, reply, at(0)))?;
    Ok(model)
}

fn shows(steps: &[(Step, Reply)], snapshot: &Snapshot) -> Checked {
    after(steps).unwrap().compare(snapshot, at(0))
}

fn record() -> Record {
    Record { key: Some("a".into()), value: None, timestamp: 1 }
}

fn produce(identity: Identity, sequence: i32, transactor: Option<Transactor>) -> Step {
    let stamp = Some((identity, sequence));
    Step::Produce(Batch {
        partition: 0,
        stamp,
        transactor,
        records: vec![record()],
        compression: Compression::None,
        waits_for_followers: true,
    })
}

fn offset(offset: i64) -> Reply {
    Ok(Success::Offset(offset))
}

fn commit(offset: i64, member: Option<Member>, transactor: Option<Transactor>) -> Step {
    Step::Commit(OffsetCommit {
        member,
        transactor,
        partition: 0,
        value: CommittedOffset { offset, metadata: None },
        refused: None,
    })
}

/// A transaction that has added `target`.
fn begun(target: Target) -> Vec<(Step, Reply)> {
    let init = Step::InitProducer { producer: 0, claim: None, bumps_epoch: false };
    vec![(init, Ok(Success::Identity(TRANSACTOR.identity))), (Step::AddToTransaction(TRANSACTOR, target), DONE)]
}

fn end(commit: bool) -> (Step, Reply) {
    (Step::EndTransaction { transactor: TRANSACTOR, commit }, DONE)
}

/// A snapshot without an open transaction.
fn idle() -> Snapshot {
    Snapshot {
        producers: [Some(DescribedProducer { identity: TRANSACTOR.identity, open: None }), None],
        ..Snapshot::default()
    }
}

#[test]
fn a_repeated_batch_keeps_its_offset_and_a_gap_is_refused() {
    let second = |sequence, reply| {
        after(&[(produce(IDEMPOTENT, 0, None), offset(0)), (produce(IDEMPOTENT, sequence, None), reply)]).is_ok()
    };
    assert_eq!([offset(0), offset(1), REFUSED].map(|reply| second(0, reply)), [true, false, false]);
    assert_eq!([offset(0), offset(1), REFUSED].map(|reply| second(1, reply)), [false, true, false]);
    assert_eq!([offset(1), REFUSED].map(|reply| second(2, reply)), [false, true]);
}

#[test]
fn only_a_deletion_and_a_restart_let_a_partition_forget_its_producer() {
    let deletion = (Step::DeleteRecords { partition: 0, before: 1 }, offset(1));
    let restart = (Step::Event(Event::Restart { role: Role::Leader(0), is_clean: false }), DONE);
    let is_written_twice = |between: &[(Step, Reply)]| {
        let write = |at| [(produce(IDEMPOTENT, 0, None), offset(at))];
        after(&[&write(0), between, &write(1)].concat()).is_ok()
    };
    assert!(is_written_twice(&[deletion.clone(), restart.clone()]));
    assert!(!is_written_twice(&[deletion]) && !is_written_twice(&[restart]));
}

#[test]
fn a_consumer_with_read_committed_gets_a_record_exactly_if_it_was_committed() {
    let is_accepted = |is_committed, is_read| {
        let write = (produce(TRANSACTOR.identity, 0, Some(TRANSACTOR)), offset(0));
        let read = |records| Read { from: 0, next: 2, records, high_watermark: 2, last_stable: 2 };
        let committed = read(if is_read { vec![(0, record())] } else { Vec::new() });
        let log = ReadLog { start: 0, uncommitted: read(vec![(0, record())]), committed };
        let steps = [begun(Target::Partition(0)), vec![write, end(is_committed)]].concat();
        shows(&steps, &Snapshot { logs: [log, ReadLog::default()], ..idle() }).is_ok()
    };
    assert!(is_accepted(true, true) && is_accepted(false, false));
    assert!(!is_accepted(true, false) && !is_accepted(false, true));
}

#[test]
fn a_transaction_writes_only_what_it_has_added_and_ends_once() {
    let write = (produce(TRANSACTOR.identity, 0, Some(TRANSACTOR)), offset(0));
    assert!(after(&[begun(Target::Group), vec![write]].concat()).is_err());
    let ends_again = |commit| after(&[begun(Target::Group), vec![end(true), end(commit)]].concat()).is_ok();
    assert_eq!([true, false].map(ends_again), [true, false]);
    assert!(shows(&begun(Target::Group), &idle()).is_err(), "the transaction has vanished");
}

#[test]
fn the_later_commit_wins_although_the_transaction_ends_after_it() {
    let commits = vec![(commit(1, None, Some(TRANSACTOR)), DONE), (commit(2, None, None), DONE), end(true)];
    let steps = [begun(Target::Group), commits].concat();
    let has = |offset| {
        let offsets = [(0, CommittedOffset { offset, metadata: Some(String::new()) })].into();
        shows(&steps, &Snapshot { offsets, ..idle() }).is_ok()
    };
    assert_eq!([1, 2].map(has), [false, true]);
}

#[test]
fn a_member_stays_until_it_leaves_or_may_have_timed_out() {
    let member = Member {
        client: 0,
        protocol: Protocol::Consumer,
        id: "one".to_owned(),
        instance: None,
        epoch: 1,
        owned: Vec::new(),
    };
    let join =
        (Step::Join { member: member.clone(), others: None }, Ok(Success::Members(vec![(member.clone(), true)])));
    let leave = (Step::Leave { member: member.clone(), is_temporary: false }, DONE);

    let is_gone_at =
        |seconds| after(std::slice::from_ref(&join)).unwrap().compare(&Snapshot::default(), at(seconds)).is_ok();
    assert_eq!([9, 10].map(is_gone_at), [false, true]);
    assert!(after(&[join.clone(), (commit(1, None, None), DONE)]).is_err(), "an outsider has committed");
    assert!(after(&[join.clone(), (commit(1, Some(member.clone()), None), DONE)]).is_ok());
    assert!(after(&[join.clone(), leave.clone(), (commit(1, Some(member), None), DONE)]).is_err());
    assert!(shows(&[join, leave], &Snapshot { members: ["one".to_owned()].into(), ..Snapshot::default() }).is_err());
}

#[test]
fn a_joining_member_may_appear_late_but_not_return() {
    let member = Member {
        client: 0,
        protocol: Protocol::Classic,
        id: "one".to_owned(),
        instance: None,
        epoch: 1,
        owned: Vec::new(),
    };
    let join = (Step::Join { member: member.clone(), others: None }, Ok(Success::Members(vec![(member, false)])));
    let mut model = after(&[join]).unwrap();
    let mut agrees = |is_listed: bool| {
        let members = is_listed.then(|| "one".to_owned()).into_iter().collect();
        model.compare(&Snapshot { members, ..Snapshot::default() }, at(0)).is_ok()
    };
    assert_eq!([false, true, false, true].map(&mut agrees), [true, true, true, false]);
}

#[test]
fn only_aborted_records_of_a_compacted_topic_may_leave_a_gap_before_an_open_transaction() {
    let other = Transactor { producer: 1, identity: Identity { id: 3, epoch: 0 }, ..TRANSACTOR };
    let may_stop_at_the_start = |is_compacted, is_committed| {
        let overlapping = vec![
            (produce(TRANSACTOR.identity, 0, Some(TRANSACTOR)), offset(0)),
            (
                Step::InitProducer { producer: 1, claim: None, bumps_epoch: false },
                Ok(Success::Identity(other.identity)),
            ),
            (Step::AddToTransaction(other, Target::Partition(0)), DONE),
            (produce(other.identity, 0, Some(other)), offset(1)),
            end(is_committed),
        ];
        let topic = vec![(Step::Event(Event::Recreate { is_compacted }), DONE)];

        let committed = Read { from: 0, next: 0, records: Vec::new(), high_watermark: 3, last_stable: 1 };
        let uncommitted = Read { next: 3, records: vec![(0, record()), (1, record())], ..committed.clone() };
        let mut snapshot = idle();
        snapshot.logs[0] = ReadLog { start: 0, uncommitted, committed };
        snapshot.producers[1] =
            Some(DescribedProducer { identity: other.identity, open: Some([Target::Partition(0)].into()) });
        shows(&[topic, begun(Target::Partition(0)), overlapping].concat(), &snapshot)
    };

    let stalls = Err("partition 0: a consumer cannot read beyond offset 0".to_owned());
    assert_eq!(may_stop_at_the_start(true, false), Ok(()));
    assert_eq!(may_stop_at_the_start(true, true), stalls);
    assert_eq!(may_stop_at_the_start(false, false), stalls);
}

#[test]
fn a_new_member_may_lose_its_id_only_with_an_unused_group_that_the_coordinator_can_remove() {
    let new = Member {
        client: 0,
        protocol: Protocol::Classic,
        id: String::new(),
        instance: None,
        epoch: 0,
        owned: Vec::new(),
    };
    let join = Step::Join { member: new.clone(), others: None };
    let may_fail = |removes_unused_groups, earlier: &[(Step, Reply)], error| {
        let steps = [earlier, &[(join.clone(), Err(error))]].concat();
        after_with(Rules { removes_unused_groups, ..rules() }, &steps).is_ok()
    };
    assert!(may_fail(true, &[], ErrorCode::UnknownMemberId));
    assert!(!may_fail(false, &[], ErrorCode::UnknownMemberId));
    assert!(!may_fail(true, &[], ErrorCode::InvalidRequest));

    let first = Member { client: 1, id: "first".to_owned(), epoch: 1, ..new.clone() };
    let member = vec![(join.clone(), Ok(Success::Members(vec![(first, true)])))];
    let committed = vec![(commit(1, None, None), DONE)];
    let pending = [begun(Target::Group), vec![(commit(1, None, Some(TRANSACTOR)), DONE)]].concat();
    for used in [member, committed, pending] {
        assert!(after(&used).is_ok() && !may_fail(true, &used, ErrorCode::UnknownMemberId), "{used:?}");
    }
}

fn consumer(owned: &[i32]) -> Member {
    Member {
        client: 0,
        protocol: Protocol::Consumer,
        id: "one".to_owned(),
        instance: None,
        epoch: 1,
        owned: owned.to_vec(),
    }
}

fn move_log(directory: &str) -> (Step, Reply) {
    (Step::MoveLog { partition: 0, directory: directory.to_owned() }, DONE)
}

#[test]
fn the_subscribers_share_all_partitions_evenly() {
    let model = after(&[(Step::Event(Event::AddPartitions { count: 4 }), DONE)]).unwrap();
    let is_accepted = |first: &[i32], second: &[i32], topics| {
        model.check_spread(&[(consumer(first), Topics::Name), (consumer(second), topics)]).is_ok()
    };
    assert!(is_accepted(&[0, 3], &[1, 2], Topics::Pattern));
    assert!(!is_accepted(&[0, 1, 3], &[2], Topics::Pattern), "the shares are uneven");
    assert!(!is_accepted(&[0, 1], &[1, 2], Topics::Pattern), "a partition has two owners");
    assert!(!is_accepted(&[0], &[1], Topics::Pattern), "the new partitions have no owner");

    assert!(is_accepted(&[0, 1, 2, 3], &[], Topics::Other));
    assert!(!is_accepted(&[0, 3], &[1, 2], Topics::Other));
}

#[test]
fn an_offset_can_be_deleted_once_no_member_subscribes_to_its_topic() {
    let accepted = || Ok(Success::Members(vec![(consumer(&[]), true)]));
    let may_delete = |topics| {
        let steps = [
            (Step::Join { member: consumer(&[]), others: None }, accepted()),
            (Step::Subscribe(consumer(&[]), Subscription { topics, assignor: None }), accepted()),
            (Step::Heartbeat(consumer(&[])), accepted()),
            (Step::DeleteOffset { partition: 0 }, DONE),
        ];
        after(&steps).is_ok()
    };
    assert_eq!([Topics::Name, Topics::Other].map(may_delete), [false, true]);
}

#[test]
fn a_log_must_end_in_the_directory_of_its_last_move() {
    let is_accepted = |copies: &[(&str, bool)]| {
        let copy = |(directory, is_future): &(&str, bool)| LogCopy {
            directory: (*directory).to_owned(),
            is_future: *is_future,
        };
        let awaited = Move { directory: "b".to_owned(), began: at(0).sent };
        let wait = (Step::AwaitMove { partition: 0, awaited }, Ok(Success::Copies(copies.iter().map(copy).collect())));
        after(&[move_log("a"), move_log("b"), wait]).is_ok()
    };
    assert!(is_accepted(&[("b", false)]));
    assert!(!is_accepted(&[("a", false)]) && !is_accepted(&[("b", true)]));
    assert!(!is_accepted(&[("b", false), ("a", true)]));
}

#[test]
fn a_log_that_moves_forgets_a_producer_only_with_its_deleted_records() {
    let deletion = (Step::DeleteRecords { partition: 0, before: 1 }, offset(1));
    let is_written_twice = |between: &[(Step, Reply)]| {
        let write = |at| [(produce(IDEMPOTENT, 0, None), offset(at))];
        after(&[&write(0), between, &write(1)].concat()).is_ok()
    };
    assert!(is_written_twice(&[deletion, move_log("a")]));
    assert!(!is_written_twice(&[move_log("a")]));
}
