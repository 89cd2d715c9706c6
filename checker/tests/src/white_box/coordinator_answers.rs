//! Answers of coordinators that are wrong by themselves.

use super::*;
use broker_types::ErrorCode;
use checker::{CoordinatorAnswer, Received};

/// The response to a request that was sent just before the previous event.
fn gets(answer: CoordinatorAnswer) -> Event {
    Event::Gets(60, Received::FromCoordinator(answer))
}

pub(super) fn accepted_commit() -> Event {
    gets(CoordinatorAnswer::Committed { group: "billing".into() })
}

fn is_found(events: &[Event]) -> bool {
    fired(&judge(&[&story(), events].concat())).contains(&"coordinator-answer")
}

#[test]
fn a_commit_is_answered_after_it_is_replicated() {
    assert!(!is_found(&[committed("billing", Some("a"), 2), accepted_commit()]));
    assert!(is_found(&[accepted_commit(), committed("billing", Some("a"), 2)]));
}

#[test]
fn a_joining_member_is_not_fenced() {
    let joined =
        |error| is_found(&[gets(CoordinatorAnswer::Joined { group: "billing".into(), member: "a".into(), error })]);
    assert!(joined(ErrorCode::FencedMemberEpoch) && !joined(ErrorCode::None) && !joined(ErrorCode::NotCoordinator));
}

#[test]
fn the_end_of_a_transaction_increases_the_epoch_by_one() {
    let ended = |next| CoordinatorAnswer::Ended { producer: ProducerId(50), epoch: ProducerEpoch(4), next };
    assert_eq!([4, 5, 6].map(|next| is_found(&[gets(ended(ProducerEpoch(next)))])), [true, false, true]);
}

#[test]
fn an_abort_without_a_request_fences_the_producer() {
    let aborts = |open, epoch| {
        is_found(&[
            Commits(50),
            transaction("transfer", 50, open, TransactionState::Ongoing, &[1]),
            transaction("transfer", 50, epoch, TransactionState::PrepareAbort, &[1]),
        ])
    };
    assert!(aborts(1, 1) && !aborts(1, 2));
    assert!(!aborts(0, 0), "the request was sent in epoch 0");
}
