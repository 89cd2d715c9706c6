//! Which fatal errors and failed canaries have a cause.

use crate::{fired, partition};
use broker_types::{ErrorCode, Offset, ProducerId};
use checker::{
    Awaited, Canary, ClientFailure, ClientRole, Context, EndState, LedgerEntry, Lost, Reason, SimTime, converged,
};

pub(super) fn fenced() -> ClientFailure {
    ClientFailure {
        client: "member-1".to_owned(),
        role: ClientRole::Member("billing".into()),
        code: ErrorCode::FencedInstanceId,
        since: SimTime(0),
        at: SimTime(5_000_000_000),
        was_disturbed: false,
    }
}

fn passes(end: &EndState, lost: Lost) -> bool {
    let ledger = Some(vec![LedgerEntry::instant(SimTime(7), Reason::LossBeyondBudget, lost)]);
    fired(&converged(end, &Context { ledger, ..Context::default() })).is_empty()
}

#[test]
fn a_fatal_error_needs_a_cause_that_fits_it() {
    let after_loss_of = |group: &str, failure| {
        let end = EndState { client_failures: vec![failure], ..EndState::default() };
        passes(&end, Lost::GroupState { group: group.to_owned() })
    };
    assert!(after_loss_of("billing", fenced()));
    assert!(!after_loss_of("other", fenced()));
    assert!(!after_loss_of("billing", ClientFailure { at: SimTime(6), ..fenced() }));
    let disturbed = ClientFailure { was_disturbed: true, ..fenced() };
    assert!(after_loss_of("other", disturbed.clone()));
    assert!(!after_loss_of("billing", ClientFailure { code: ErrorCode::InvalidRequest, ..disturbed }));
}

#[test]
fn a_group_may_stop_only_in_a_partition_that_a_loss_reaches() {
    let may_stop = |index, position| {
        let awaited = Awaited {
            group: Some("billing".into()),
            partition: Some(partition(index)),
            offsets: Some((Offset(position), Offset(9))),
            producers: Vec::new(),
        };
        let canaries =
            vec![Canary { what: "read".to_owned(), error: Some("it stopped".to_owned()), code: None, awaited }];
        let lost = Lost::Marker { partition: partition(0), producer: ProducerId(1), offsets: Offset(4)..Offset(6) };
        passes(&EndState { canaries, ..EndState::default() }, lost)
    };
    assert_eq!([may_stop(0, 4), may_stop(1, 4)], [true, false]);
}
