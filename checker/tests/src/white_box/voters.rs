//! Controller 102 leads the quorum in epoch 2, and has committed the offsets below 4. It records the voters, and removes one.

use super::*;
use ReplicaRole::{Follower, Leader};
use broker_types::observation::QuorumVoters;
use broker_types::{ErrorCode, Uuid};
use checker::VoterCall;

/// The directory id of a node is its node id.
fn writes(offset: i64, ids: &[i32]) -> [Event; 2] {
    let voters = ids.iter().map(|id| (NodeId(*id), Uuid(id.unsigned_abs().into()))).collect();
    let fact = QuorumVoters { offset: Offset(offset), epoch: LeaderEpoch(2), voters };
    [Says(102, 0, appended(META, offset, 2, 15, Leader)), Says(102, 0, fact.into())]
}

fn commits(offset: i64, followers: &[i32]) -> Vec<Event> {
    let copies =
        followers.iter().map(|node| Says(*node, u32::from(*node == 101), appended(META, offset, 2, 15, Follower)));
    copies.chain([Says(102, 0, watermark(META, 2, offset + 1, offset + 1, Leader))]).collect()
}

fn answer(voter: i32, is_addition: bool, error: Option<ErrorCode>) -> Event {
    let (voter, directory) = (NodeId(voter), Uuid(voter.unsigned_abs().into()));
    Event::Voters(VoterCall { voter, directory, is_addition, began: SimTime(0), ended: SimTime(u64::MAX), error })
}

fn upgrade() -> Vec<Event> {
    let catches_up = Says(101, 1, appended(META, 3, 2, 14, Follower));
    [&[catches_up][..], &writes(4, &[101, 102, 103]), &commits(4, &[101, 103])].concat()
}

fn removal(remaining: &[i32], followers: &[i32]) -> Vec<Event> {
    [&upgrade()[..], &writes(5, remaining), &commits(5, followers)].concat()
}

fn fired_after(events: &[Event]) -> Vec<String> {
    fired(&judge(&[&story()[..], events].concat())).into_iter().map(str::to_owned).collect()
}

pub(super) const CHANGES: &[(&str, &str, Change)] = &[
    ("voter-changes", "a leader changes the voters before the last change is committed", |story| {
        story.extend([&upgrade()[..], &writes(5, &[102, 103]), &writes(6, &[102])].concat());
    }),
    ("voter-changes", "a leader removes two voters at once", |story| story.extend(removal(&[102], &[]))),
    ("voter-changes", "a leader goes on after its removal", |story| {
        story.extend(removal(&[101, 103], &[101, 103]));
        story.push(Says(102, 0, appended(META, 6, 2, 16, Leader)));
    }),
    ("linearizable-voters", "a removal is confirmed before it is committed", |story| {
        story.extend([&upgrade()[..], &writes(5, &[102, 103]), &[answer(101, false, None)]].concat());
    }),
    ("linearizable-voters", "a voter is not found", |story| {
        story.extend([&upgrade()[..], &[answer(101, false, Some(ErrorCode::VoterNotFound))]].concat());
    }),
];

pub(super) fn legal_story() -> Vec<Event> {
    let answers = [
        answer(101, false, None),
        answer(101, false, Some(ErrorCode::VoterNotFound)),
        answer(103, true, Some(ErrorCode::DuplicateVoter)),
        answer(101, true, Some(ErrorCode::RequestTimedOut)),
    ];
    [story(), removal(&[102, 103], &[103]), answers.into()].concat()
}

#[test]
fn answers_that_fit_the_committed_voters_pass() {
    assert_eq!(fired(&judge(&legal_story())), [""; 0]);
}

#[test]
fn a_commit_needs_a_majority_of_the_last_voters_in_the_log() {
    assert_eq!(fired_after(&removal(&[102, 103], &[101])), ["quorum-high-watermark"], "101 was removed");
    assert_eq!(fired_after(&removal(&[101, 103], &[103])), ["quorum-high-watermark"], "the leader was removed");
}

#[test]
fn the_new_disk_of_a_recorded_voter_does_not_count() {
    let commit = |loss| {
        let events = [Lost(103, loss), Says(102, 0, appended(META, 5, 2, 15, Leader))];
        let log =
            (0..6).map(|offset| Says(103, 1, appended(META, offset, if offset < 2 { 1 } else { 2 }, 0, Follower)));
        let committed = Says(102, 0, watermark(META, 2, 6, 6, Leader));
        let story = [upgrade(), events.into(), log.collect(), vec![committed]].concat();
        fired_after(&story).contains(&"quorum-high-watermark".to_owned())
    };
    assert_eq!([LossKind::DiskWipe, LossKind::PowerLoss].map(commit), [true, false]);
}
