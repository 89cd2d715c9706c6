//! Answers to queries.

use super::*;
use LogQuery::{Earliest, EndOfEpoch, Latest, MaxTimestamp, Time};
use broker_types::ErrorCode;
use checker::{
    Answer, DescribedGroup, DescribedMember, DescribedPartition, DescribedProducer, Found, LogAnswer, LogQuery,
    Received,
};

fn gets(answer: Answer) -> Event {
    Event::Gets(1, Received::Answer(answer))
}

fn at(offset: i64, epoch: i32, timestamp: Option<i64>) -> Found {
    Found { offset: Offset(offset), epoch: Some(LeaderEpoch(epoch)), timestamp }
}

fn log(epoch: i32, query: LogQuery, result: Result<Option<Found>, ErrorCode>) -> Answer {
    let (current_epoch, records) = (Some(LeaderEpoch(epoch)), vec![at(0, 0, Some(20)), at(1, 0, Some(10))]);
    Answer::Log(LogAnswer { partition: data(), current_epoch, read_committed: false, query, result, records })
}

fn finds(query: LogQuery, found: Found) -> Answer {
    log(2, query, Ok(Some(found)))
}

/// Whether broker 2 may answer so. It leads epoch 2 from offset 2, and its log ends at 3.
fn is_accepted(high_watermark: i64, answer: Answer) -> bool {
    verdict(high_watermark, answer).expect("a check judges it")
}

fn verdict(high_watermark: i64, answer: Answer) -> Option<bool> {
    verdict_after(ctx(), high_watermark, None, answer)
}

fn verdict_after(ctx: Context, high_watermark: i64, last: Option<Event>, answer: Answer) -> Option<bool> {
    let mut story = Vec::from(
        [
            changed(Some(2), 2, 2, &[1, 2]),
            appended(data(), 0, 0, 0, ReplicaRole::Follower),
            appended(data(), 1, 0, 1, ReplicaRole::Follower),
            leads(2, 2, &[1, 2]),
            appended(data(), 2, 2, 2, ReplicaRole::Leader),
            watermark(data(), 2, high_watermark, 3, ReplicaRole::Leader),
        ]
        .map(|fact| Says(2, 0, fact)),
    );
    let Says(.., open) = transaction("transfer", 50, 1, TransactionState::Ongoing, &[]) else { unreachable!() };
    story.extend([Says(2, 0, open), member("a", 4, [&[0], &[], &[0]]), group("billing", 4, GroupState::Stable)]);
    story.extend(last);
    story.push(gets(answer));
    let mut results = observe(ctx, &story).finish(&EndState::default());
    results.retain(|result| ["log-answers", "described-state"].contains(&result.id.as_str()));
    (results.iter().map(|result| result.opportunities).sum::<u64>() == 1).then(|| fired(&results).is_empty())
}

fn assert_pairs(high_watermark: i64, pairs: &[[Answer; 2]]) {
    for [right, wrong] in pairs {
        assert!(is_accepted(high_watermark, right.clone()), "{right:?}");
        assert!(!is_accepted(high_watermark, wrong.clone()), "{wrong:?}");
    }
}

#[test]
fn offsets_follow_from_the_log() {
    let (first, second) = (at(0, 0, Some(20)), at(1, 0, Some(10)));
    assert_pairs(
        2,
        &[
            [0, 1].map(|offset| finds(Earliest, at(offset, 0, None))),
            [2, 3].map(|offset| finds(Latest, at(offset, 2, None))),
            [2, 3].map(|offset| finds(EndOfEpoch(LeaderEpoch(0)), at(offset, 0, None))),
            [0, 1].map(|epoch| finds(EndOfEpoch(LeaderEpoch(1)), at(2, epoch, None))),
            [first, second].map(|found| finds(Time(10), found)),
            [first, second].map(|found| finds(MaxTimestamp, found)),
            [21, 20].map(|time| log(2, Time(time), Ok(None))),
            [None, Some(at(2, 2, Some(30)))].map(|found| log(2, Time(30), Ok(found))),
            [2, 3].map(|end| Answer::Bounds { partition: data(), log_start: Offset(0), high_watermark: Offset(end) }),
        ],
    );
}

#[test]
fn the_answers_of_a_deleted_topic_stay_within_its_files() {
    let bounds = |end| Answer::Bounds { partition: data(), log_start: Offset(0), high_watermark: Offset(end) };
    let latest = |end| finds(Latest, at(end, 2, None));
    for [right, wrong] in [[4, 5].map(bounds), [4, 5].map(latest)] {
        assert_eq!(verdict(2, right.clone()), Some(false), "the topic still exists");
        assert_eq!(verdict_after(ctx(), 2, Some(Event::DeletedLogEnds(4)), right), Some(true));
        assert_eq!(verdict_after(ctx(), 2, Some(Event::DeletedLogEnds(4)), wrong), Some(false));
    }
}

#[test]
fn only_other_epochs_and_an_unknown_end_are_refused() {
    assert_pairs(
        1,
        &[
            [1, 2].map(|epoch| log(epoch, Earliest, Err(ErrorCode::FencedLeaderEpoch))),
            [Err(ErrorCode::UnknownLeaderEpoch), Ok(Some(at(0, 0, None)))].map(|result| log(3, Earliest, result)),
            [Err(ErrorCode::OffsetNotAvailable), Ok(Some(at(1, 2, None)))].map(|result| log(2, Latest, result)),
        ],
    );
}

#[test]
fn descriptions_show_the_committed_state() {
    let producer = |sequence| DescribedProducer {
        id: ProducerId(7),
        epoch: 0,
        last_sequence: Some(sequence),
        is_in_transaction: false,
    };
    let registered = |other| DescribedPartition {
        partition: data(),
        leader: Some(NodeId(2)),
        leader_epoch: LeaderEpoch(2),
        replicas: nodes(&[1, 2, 3]).into(),
        isr: nodes(&[other, 2]).into(),
        eligible: None,
    };
    let billing = |epoch, owned| {
        let member = DescribedMember {
            id: "a".into(),
            epoch: Some(4),
            owned: [partition(owned)].into(),
            target: [data()].into(),
        };
        let found = Some(DescribedGroup { state: "Stable".into(), epoch: Some(epoch), members: vec![member] });
        Answer::Group { group: "billing".into(), is_classic: false, found }
    };
    assert_pairs(
        2,
        &[
            [2, 1].map(|sequence| Answer::Producers { partition: data(), producers: vec![producer(sequence)] }),
            [1, 3].map(|other| Answer::Partition(registered(other))),
            [4, 3].map(|epoch| billing(epoch, 0)),
            [0, 1].map(|owned| billing(4, owned)),
            [true, false].map(|is_classic| Answer::Group { group: "billing".into(), is_classic, found: None }),
            ["Ongoing", "Empty"]
                .map(|state| Answer::Transactions(vec![("transfer".into(), ProducerId(50), state.into())])),
        ],
    );
}

#[test]
fn only_a_broker_that_shuts_down_may_refuse_without_comparing_epochs() {
    for (broker, fails) in [(2, false), (3, true)] {
        let stops =
            broker_types::observation::BrokerShuttingDown { broker: NodeId(broker), broker_epoch: BrokerEpoch(1) };
        let story = [
            Says(2, 0, follows(1, 1)),
            Says(101, 0, stops.into()),
            gets(log(2, Latest, Err(ErrorCode::NotLeaderOrFollower))),
        ];
        assert_eq!(fired(&promises::judge(&story)).contains(&"log-answers"), fails);
    }
}

#[test]
fn only_a_broker_whose_disk_failed_may_refuse_without_comparing_epochs() {
    for (broker, fails) in [(2, false), (3, true)] {
        let story = [
            Says(broker, 0, broker_types::observation::LogDirFailed.into()),
            Says(2, 0, follows(1, 1)),
            gets(log(2, Latest, Err(ErrorCode::NotLeaderOrFollower))),
        ];
        assert_eq!(fired(&promises::judge(&story)).contains(&"log-answers"), fails);
    }
}

#[test]
fn a_classic_group_is_stable_only_after_a_committed_record() {
    let verdicts = ["CompletingRebalance", "Stable"].map(|state| {
        let member = DescribedMember { id: "a".into(), epoch: None, owned: [].into(), target: [].into() };
        let found = Some(DescribedGroup { state: state.into(), epoch: None, members: vec![member] });
        verdict(3, Answer::Group { group: "uncommitted".into(), is_classic: true, found })
    });
    assert_eq!(verdicts, [None, Some(false)]);
}

#[test]
fn an_open_transaction_may_show_the_next_epoch_only_if_fencing_precedes_its_commit() {
    let is_accepted = |rules_off: &[checker::Rule], epoch| {
        let found = Some((ProducerId(50), ProducerEpoch(epoch), "Ongoing".to_owned()));
        let ctx = Context { rules_off: rules_off.to_vec(), ..ctx() };
        verdict_after(ctx, 2, None, Answer::Transaction { id: "transfer".into(), found }).unwrap()
    };
    assert_eq!([0, 1, 2, 3].map(|epoch| is_accepted(&[], epoch)), [false, true, false, false]);
    let off = [checker::Rule::FencingAwaitsItsLog];
    assert_eq!([0, 1, 2, 3].map(|epoch| is_accepted(&off, epoch)), [false, true, true, false]);
}
