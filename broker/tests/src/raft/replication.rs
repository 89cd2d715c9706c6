//! Tests of replication on a single machine: appending, acknowledging, truncating and committing.

use super::*;
use broker_types::observation::QuorumResigned;

// ---- the leader

#[test]
fn only_flushed_records_count_on_the_leader_and_on_followers() {
    let mut leader = Replica::leader();
    assert_eq!(high_watermarks(&leader.ask(fetch(2, 1, end(0, 0)))), [] as [i64; 0]);
    leader.propose(1, 3);
    // Node 2 has flushed all four records, the leader none: one of three.
    assert_eq!(high_watermarks(&leader.ask(fetch(2, 1, end(4, 1)))), [] as [i64; 0]);
    // The flush that started with the LeaderChange record is done: two disks have offset 0.
    let out = leader.step(Input::LogFlushed { to: at(1) });
    assert_eq!(high_watermarks(&out), [1]);
    assert!(out.contains(&Output::Flush { to: at(4) }), "{out:?}");
    assert_eq!(high_watermarks(&leader.flushed()), [4]);
    // Two followers are a majority without the leader's disk.
    leader.propose(1, 1);
    assert_eq!(high_watermarks(&leader.ask(fetch(2, 1, end(5, 1)))), [] as [i64; 0]);
    assert_eq!(high_watermarks(&leader.ask(fetch(3, 1, end(5, 1)))), [5]);
}

#[test]
fn a_leader_resigns_at_a_fetch_that_may_be_from_a_former_disk() {
    // The disk and the offset of each fetch of node 2, and whether the last fetch commits the records.
    let cases: [(&[(u128, i64)], bool); 4] = [
        (&[(1, 0), (2, 0), (2, 4)], true),
        (&[(1, 0), (2, 0), (1, 4)], false),
        (&[(2, 0), (1, 4)], false),
        (&[(1, 0), (2, 0), (1, 0), (1, 4)], false),
    ];
    for (fetches, commits) in cases {
        let voters = VoterSet::of_ids([1, 2, 3].map(n)).expect("voters");
        let mut leader = Replica::among(voters, 1, ElectionState::default(), log("")).0.elected();
        leader.flushed();
        leader.propose(1, 3);
        leader.flushed();

        let mut out = Vec::new();
        for &(disk, offset) in fetches {
            let Request::Fetch(request) = fetch(2, 1, end(offset, i32::from(offset > 0))) else { unreachable!() };
            let replica = Some(ReplicaKey { id: n(2), directory: Some(Uuid(disk)) });
            out.extend(leader.ask(Request::Fetch(FetchRequest { replica, ..request })));
        }
        assert_eq!(high_watermarks(&out) == [4], commits, "{fetches:?}");
        assert_eq!(out.contains(&Output::LostLeadership { epoch: e(1) }), !commits, "{fetches:?}");
    }
}

#[test]
fn records_of_older_epochs_are_committed_only_with_one_of_the_leaders_own() {
    let mut leader = Replica::new(3, 1, file(4, None, None), "e2:0..10");
    leader.stand();
    leader.persisted();
    let id = leader.asked(2);
    let out = leader.respond(2, id, vote(true, None, 5));
    assert!(
        out.contains(&Output::AppendLeaderChange {
            at: at(10),
            epoch: e(5),
            leader: n(1),
            voters: vec![n(1), n(2), n(3)],
            granting: vec![n(1), n(2)],
        }),
        "{out:?}"
    );
    leader.persisted();
    leader.flushed();
    assert_eq!(
        high_watermarks(&leader.ask(fetch(2, 5, end(10, 2)))),
        [] as [i64; 0],
        "a majority has 0..10, all of epoch 2"
    );
    assert_eq!(high_watermarks(&leader.ask(fetch(2, 5, end(11, 5)))), [11]);
}

#[test]
fn a_diverging_fetch_is_answered_at_once_and_acknowledges_nothing() {
    let mut leader = Replica::leader();
    leader.propose(1, 3);
    leader.flushed();
    leader.flushed();
    // R10: node 2 fetches from offset 4, in an epoch that this leader's log does not have.
    let out = leader.ask(fetch(2, 1, end(4, 0)));
    assert_eq!(high_watermarks(&out), [] as [i64; 0]);
    assert_eq!(fetch_replies(&out)[0].1.outcome, FetchOutcome::Diverging(end(0, 0)));
    assert_eq!(leader.raft.describe().voters[1].log_end, None);
    let out = leader.ask(fetch(2, 1, end(9, 1)));
    assert_eq!(fetch_replies(&out)[0].1.outcome, FetchOutcome::Diverging(end(4, 1)), "longer than the leader's log");
}

#[test]
fn a_fetch_in_another_epoch_or_to_a_follower_is_refused_with_the_known_leader() {
    let mut leader = Replica::leader();
    let error = |out: Vec<Output>| fetch_replies(&out)[0].1.clone();
    let fenced = error(leader.ask(fetch(2, 0, end(0, 0))));
    assert_eq!((fenced.error, fenced.current), (Some(ErrorCode::FencedLeaderEpoch), led_by(Some(1), 1)));
    let unknown = error(leader.ask(fetch(2, 2, end(0, 0))));
    assert_eq!((unknown.error, unknown.current), (Some(ErrorCode::UnknownLeaderEpoch), led_by(Some(1), 1)));
    let mut follower = Replica::follower(4, "");
    let elsewhere = error(follower.ask(fetch(3, 4, end(0, 0))));
    assert_eq!((elsewhere.error, elsewhere.current), (Some(ErrorCode::NotLeaderOrFollower), led_by(Some(2), 4)));
}

#[test]
fn a_held_fetch_is_answered_once_by_records_by_the_high_watermark_by_time_or_by_the_end_of_the_epoch() {
    let mut leader = Replica::leader();
    leader.flushed();
    let out = fetch_replies(&leader.ask(fetch(2, 1, end(1, 1))));
    assert_eq!((out.len(), out[0].1.high_watermark), (1, at(1)), "this fetch advanced the high watermark");
    assert_eq!(fetch_replies(&leader.ask(fetch(2, 1, end(1, 1)))).len(), 0, "held");
    let held = leader.requests;

    let out = fetch_replies(&leader.propose(1, 2));
    assert_eq!(out.len(), 1);
    assert_eq!((out[0].0, &out[0].1.outcome), (held, &FetchOutcome::Records(LogRange { from: at(1), to: at(3) })));

    leader.flushed();
    leader.ask(fetch(3, 1, end(3, 1)));
    assert!(fetch_replies(&leader.ask(fetch(3, 1, end(3, 1)))).is_empty(), "node 3 has everything");
    assert!(fetch_replies(&leader.ask(fetch(2, 1, end(3, 1)))).is_empty(), "so has node 2, and nothing advanced");
    let waits = leader.requests;
    let out = fetch_replies(&leader.propose(1, 1));
    assert_eq!(out.iter().map(|(id, _)| *id).collect::<Vec<_>>(), [waits - 1, waits]);

    leader.ask(fetch(2, 1, end(4, 1)));
    let waits = leader.requests;
    let out = fetch_replies(&leader.flushed());
    assert_eq!((out[0].0, out[0].1.high_watermark), (waits, at(4)), "the leader's disk was the second to have it");

    leader.ask(fetch(2, 1, end(4, 1)));
    let waits = leader.requests;
    assert!(fetch_replies(&leader.wait(499)).is_empty());
    let out = fetch_replies(&leader.wait(1));
    assert_eq!((out.len(), out[0].0, &out[0].1.outcome), (1, waits, &FetchOutcome::Nothing));

    leader.ask(fetch(2, 1, end(4, 1)));
    let waits = leader.requests;
    let mut out = leader.ask(begin(3, 2));
    assert!(out.contains(&Output::LostLeadership { epoch: e(1) }) && fetch_replies(&out).is_empty(), "{out:?}");
    out = leader.persisted();
    let replies = fetch_replies(&out);
    assert_eq!(
        (replies[0].0, replies[0].1.error),
        (waits, Some(ErrorCode::NotLeaderOrFollower)),
        "once epoch 2 is durable"
    );
    assert_eq!(replies[0].1.current, led_by(Some(3), 2));
}

#[test]
fn a_fetch_with_an_older_high_watermark_is_answered_at_once() {
    let mut leader = Replica::leader();
    leader.flushed();
    leader.ask(fetch(2, 1, end(1, 1)));
    let Request::Fetch(request) = fetch(3, 1, end(1, 1)) else { unreachable!() };
    let out = leader.ask(Request::Fetch(FetchRequest { high_watermark: Some(at(0)), ..request.clone() }));
    assert_eq!(fetch_replies(&out)[0].1.high_watermark, at(1));
    let out = leader.ask(Request::Fetch(FetchRequest { high_watermark: Some(at(1)), ..request }));
    assert!(fetch_replies(&out).is_empty());
}

#[test]
fn a_leader_holds_one_fetch_per_replica_up_to_a_limit() {
    let mut leader = Replica::leader();
    leader.flushed();
    leader.ask(fetch(2, 1, end(1, 1)));
    leader.ask(fetch(2, 1, end(1, 1)));
    let first = leader.requests;
    let out = fetch_replies(&leader.ask(fetch(2, 1, end(1, 1))));
    assert_eq!(out.iter().map(|(id, _)| *id).collect::<Vec<_>>(), [first]);

    leader.raft.config_mut().max_parked_fetches = 2;
    leader.raft.config_mut().max_observers = 2;
    for observer in 10..20 {
        leader.ms += 1;
        let out = fetch_replies(&leader.ask(fetch(observer, 1, end(1, 1))));
        assert_eq!(out.len(), usize::from(observer > 10), "observer {observer}");
    }
    let observers: Vec<_> = leader.raft.describe().observers.iter().map(|observer| observer.replica.id.0).collect();
    assert_eq!(observers, [18, 19]);
}

#[test]
fn a_leader_resigns_when_no_majority_fetched_for_one_and_a_half_fetch_timeouts() {
    let mut leader = Replica::leader();
    leader.flushed();
    for _ in 0..20 {
        leader.wait(1000);
        leader.ask(fetch(2, 1, end(1, 1)));
    }
    assert_eq!(leader.raft.role(), RaftRole::Leader, "node 2 and the leader are a majority");
    leader.wait(2999);
    assert_eq!(leader.raft.role(), RaftRole::Leader);
    let out = leader.wait(1);
    assert_eq!(leader.raft.role(), RaftRole::Resigned);
    assert!(out.contains(&Output::LostLeadership { epoch: e(1) }), "{out:?}");
    assert!(out.contains(&Output::Observe(Observation::QuorumResigned(QuorumResigned { epoch: e(1) }))), "{out:?}");
    let successors = sent(&out).into_iter().find_map(|(_, request)| match request {
        Request::EndQuorumEpoch(end) => Some(end.preferred_successors),
        _ => None,
    });
    assert_eq!(successors, Some(vec![key(2), key(3)]), "node 3 never fetched");
    leader.persisted();
    leader.wait_until(2100, |raft| raft.role() == RaftRole::Unattached);
    assert_eq!(leader.raft.current().epoch, e(1), "an isolated node does not raise the epoch");
}

#[test]
fn a_leader_announces_itself_to_a_voter_until_the_voter_fetches() {
    let mut leader = Replica::leader();
    let announced_to = |out: &[Output]| {
        let begin = |(to, request): (NodeId, Request)| matches!(request, Request::BeginQuorumEpoch(_)).then_some(to.0);
        sent(out).into_iter().filter_map(begin).collect::<Vec<_>>()
    };
    let (two, three) = (leader.asked(2), leader.asked(3));
    let said = Response::BeginQuorumEpoch(EpochResponse { error: None, current: led_by(Some(1), 1) });
    leader.respond(2, two, said);
    leader.ask(fetch(2, 1, end(0, 0)));
    leader.step(Input::SendFailed { to: n(3), id: three });
    let out = leader.wait(100);
    assert_eq!(announced_to(&out), [3], "the failed one is sent again after a pause");
    leader.step(Input::SendFailed { to: n(3), id: leader.fetch_id() });
    leader.ask(fetch(2, 1, end(0, 0)));
    assert_eq!(announced_to(&leader.wait(999)), [3]);
    assert_eq!(announced_to(&leader.wait(1)), [2], "it has not fetched for a second");
}

#[test]
fn a_proposal_of_another_epoch_is_refused_completely() {
    let mut leader = Replica::leader();
    let batches = vec![ProposedBatch { id: BatchId(1), records: 2 }, ProposedBatch { id: BatchId(2), records: 1 }];
    let current = led_by(Some(1), 1);
    let out = leader.step(Input::Propose { epoch: e(0), batches: batches.clone() });
    assert_eq!(out, [1, 2].map(|id| Output::ProposalRefused { batch: BatchId(id), current }));
    let out = leader.step(Input::Propose { epoch: e(1), batches });
    assert_eq!(
        out,
        [
            Output::Append { batch: BatchId(1), at: at(1), last: at(2), epoch: e(1) },
            Output::Append { batch: BatchId(2), at: at(3), last: at(3), epoch: e(1) },
        ],
        "the next flush starts when the first one is done"
    );
}

// ---- the follower

#[test]
fn a_voter_fetches_again_only_after_it_has_flushed() {
    let mut follower = Replica::follower(4, "e1:0..10");
    let id = follower.fetch_id();
    let out = follower.respond(2, id, fetched(4, 12, records(&[(10, 11, 4), (12, 12, 4)])));
    assert_eq!(out[0], Output::AppendFetched { records: BatchId(9), batches: 2, at: at(10), end: at(13) });
    assert_eq!(high_watermarks(&out), [12]);
    assert!(out.contains(&Output::Flush { to: at(13) }) && fetches(&out).is_empty(), "{out:?}");
    assert_eq!(fetches(&follower.flushed()), [(n(2), at(13))]);
}

#[test]
fn a_follower_appends_only_batches_that_continue_its_log() {
    let taken = |batches: &[(i64, i64, i32)]| {
        let mut follower = Replica::follower(4, "e1:0..10 e2:10..15");
        let id = follower.fetch_id();
        follower.respond(2, id, fetched(4, 0, records(batches)));
        follower.raft.log().end().0
    };
    assert_eq!(taken(&[(15, 16, 2), (17, 20, 4)]), 21);
    assert_eq!(taken(&[(16, 17, 2)]), 15, "a gap");
    assert_eq!(taken(&[(14, 17, 2)]), 15, "an overlap");
    assert_eq!(taken(&[(15, 15, 1)]), 15, "the epoch decreased");
    assert_eq!(taken(&[(15, 15, 2), (16, 16, 5)]), 16, "the epoch is above the leader's");
    assert_eq!(taken(&[(15, 15, 4), (17, 17, 4)]), 16, "the part before the gap");
}

#[test]
fn a_follower_truncates_to_the_end_of_the_last_shared_epoch() {
    let cut = |log: &str, shared| {
        let mut follower = Replica::follower(9, log);
        let id = follower.fetch_id();
        let out = follower.respond(2, id, fetched(9, 0, FetchOutcome::Diverging(shared)));
        let to = out.iter().find_map(|output| if let Output::Truncate { to } = output { Some(to.0) } else { None });
        assert_eq!(fetches(&out), [], "the truncation is flushed first: {out:?}");
        (to, follower.raft.log().epochs().len())
    };
    assert_eq!(cut("e1:0..10 e2:10..15", end(8, 1)), (Some(8), 1), "the leader's epoch 1 is shorter");
    assert_eq!(cut("e1:0..10 e2:10..15", end(12, 1)), (Some(10), 1), "ours is shorter");
    assert_eq!(cut("e1:0..10 e4:10..15", end(12, 3)), (Some(10), 1), "KIP-279: we have no epoch 3");
    assert_eq!(cut("e2:0..10", end(5, 1)), (Some(0), 0), "nothing is shared");
    assert_eq!(cut("e1:0..10", end(10, 1)), (None, 1), "the leader contradicts itself, so nothing is truncated");
}

#[test]
fn a_truncation_commits_nothing_because_the_rest_may_differ_too() {
    // The leader has e1:0..5 e3:5..20. The follower lacks epoch 3, truncates to the end of epoch 2, and next truncates
    // that.
    let mut follower = Replica::follower(9, "e1:0..5 e2:5..10 e4:10..15");
    let id = follower.fetch_id();
    let out = follower.respond(2, id, fetched(9, 20, FetchOutcome::Diverging(end(20, 3))));
    assert_eq!((&out[0], high_watermarks(&out)), (&Output::Truncate { to: at(10) }, vec![]));
    follower.flushed();
    let id = follower.fetch_id();
    let out = follower.respond(2, id, fetched(9, 20, FetchOutcome::Diverging(end(5, 1))));
    assert_eq!((&out[0], high_watermarks(&out)), (&Output::Truncate { to: at(5) }, vec![]));
}

#[test]
fn a_truncation_below_the_high_watermark_is_refused_and_stops_the_machine() {
    let mut follower = Replica::follower(9, "e1:0..10 e2:10..15");
    let id = follower.fetch_id();
    follower.respond(2, id, fetched(9, 12, FetchOutcome::Nothing));
    follower.wait(20);
    let id = follower.fetch_id();
    let out = follower.respond(2, id, fetched(9, 12, FetchOutcome::Diverging(end(8, 1))));
    let fault = Fault::TruncationBelowHighWatermark { leader: n(2), epoch: e(9), to: at(8), high_watermark: at(12) };
    assert_eq!(out, [Output::Fault(fault)]);
    assert_eq!(follower.raft.log().end(), at(15));
    assert_eq!((follower.ask(begin(2, 9)), follower.raft.wakeup()), (vec![], None));
}

#[test]
fn a_follower_sends_one_fetch_at_a_time_and_waits_longer_after_each_failure() {
    let mut follower = Replica::follower(4, "");
    assert_eq!(fetches(&follower.wait(100)), [], "the first one is not answered yet");
    let mut pauses = Vec::new();
    follower.raft.config_mut().fetch_timeout = Duration::from_secs(100);
    follower.ask(begin(3, 5));
    follower.persisted();
    for _ in 0..8 {
        let id = follower.fetch_id();
        assert_eq!(fetches(&follower.step(Input::SendFailed { to: n(3), id })), []);
        let failed = follower.ms;
        while fetches(&follower.wait(1)).is_empty() {}
        pauses.push(follower.ms - failed);
    }
    assert!(pauses[0] >= 10 && pauses[0] <= 31, "{pauses:?}");
    assert!(pauses[7] >= 500 && pauses[7] <= 1501, "{pauses:?}");
}

#[test]
fn a_leader_that_does_not_hold_fetches_is_not_asked_in_a_tight_loop() {
    let mut follower = Replica::follower(4, "");
    let id = follower.fetch_id();
    assert_eq!(fetches(&follower.respond(2, id, fetched(4, 0, FetchOutcome::Nothing))), []);
    assert_eq!(fetches(&follower.wait(20)), [(n(2), at(0))]);
}

#[test]
fn a_response_of_a_former_leader_changes_nothing() {
    let mut follower = Replica::follower(4, "e1:0..10");
    let old = follower.fetch_id();
    follower.ask(begin(3, 5));
    follower.persisted();
    let before = follower.raft.clone();
    assert_eq!(follower.respond(2, old, fetched(4, 9, records(&[(10, 11, 4)]))), []);
    assert_eq!(follower.respond(2, old, fetched(4, 9, FetchOutcome::Diverging(end(5, 1)))), []);
    assert_eq!(follower.raft, before);
}

#[test]
fn the_high_watermark_of_a_follower_stays_within_its_log_and_never_decreases() {
    let mut follower = Replica::follower(4, "e1:0..10");
    let mut answer = |high_watermark| {
        let id = follower.fetch_id();
        let out = follower.respond(2, id, fetched(4, high_watermark, FetchOutcome::Nothing));
        follower.wait(20);
        high_watermarks(&out)
    };
    assert_eq!(answer(7), [7]);
    assert_eq!(answer(5), [] as [i64; 0], "a new leader may have a lower one");
    assert_eq!(answer(99), [10]);
}

#[test]
fn a_follower_that_needs_a_snapshot_reports_it_and_asks_again() {
    let mut follower = Replica::follower(4, "");
    let id = follower.fetch_id();
    let out = follower.respond(2, id, fetched(4, 50, FetchOutcome::Snapshot(end(20, 2))));
    assert_eq!(out, [Output::NeedSnapshot { from: n(2), snapshot: end(20, 2) }]);
    assert_eq!(fetches(&follower.wait(250)), [(n(2), at(0))]);
}

#[test]
fn a_second_leader_in_one_epoch_is_refused() {
    let mut follower = Replica::follower(4, "");
    let error = |out: Vec<Output>| match &out[..] {
        [Output::Reply { response: Response::BeginQuorumEpoch(response), .. }] => response.error,
        other => panic!("{other:?}"),
    };
    assert_eq!(error(follower.ask(begin(3, 4))), Some(ErrorCode::InvalidRequest));
    assert_eq!(error(follower.ask(begin(2, 4))), None, "the same leader may repeat its announcement");
    assert_eq!(error(follower.ask(begin(2, 3))), Some(ErrorCode::FencedLeaderEpoch));
    assert_eq!(error(follower.ask(begin(8, 5))), Some(ErrorCode::InconsistentVoterSet));
    assert_eq!(error(Replica::leader().ask(begin(3, 1))), Some(ErrorCode::InvalidRequest));
}
