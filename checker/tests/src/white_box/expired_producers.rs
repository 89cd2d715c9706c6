//! A replica may lack a producer of its log only if that producer has been idle for long enough to expire.

use super::*;
use Event::{Gets, Has, Waits};
use broker_types::observation::ReplicaState;
use checker::{Answer, Received};

/// The checks that compare a replica's producers with its log: in its memory, and in its response to DescribeProducers.
const BOTH: [&str; 2] = ["log-answers", "node-state"];
const NONE: [&str; 0] = [];

/// Producers expire after a minute.
fn expiring() -> Context {
    Context { producer_expiration_ms: Some(60_000), ..ctx() }
}

/// Producer 7 writes its second batch.
fn writes(is_transactional: bool) -> Event {
    let Observation::Appended(mut batch) = appended(data(), 1, 0, 21, ReplicaRole::Leader) else { unreachable!() };
    batch.is_transactional = is_transactional;
    Says(2, 0, batch.into())
}

/// The checks that fail if the leader has no producer after these events, which append one batch.
fn failing(ctx: Context, events: &[Event]) -> Vec<&'static str> {
    let state = ReplicaState { log_ends: [Offset(2); 2], producers: Vec::new(), ..calm::state() };
    let described = Received::Answer(Answer::Producers { partition: data(), producers: Vec::new() });
    let story = [&calm::story(), events, &[Has(state, None), Gets(1, described)]].concat();

    let results = observe(ctx, &story).finish(&EndState::default());
    BOTH.into_iter().filter(|check| fired(&results).contains(check)).collect()
}

#[test]
fn a_producer_may_be_missing_only_after_half_of_its_expiration_time() {
    assert_eq!(failing(expiring(), &[writes(false), Waits(30)]), NONE);
    assert_eq!(failing(expiring(), &[writes(false), Waits(29)]), BOTH);
}

#[test]
fn the_idle_time_of_a_producer_counts_from_its_last_batch() {
    assert_eq!(failing(expiring(), &[Waits(100), writes(false)]), BOTH);
}

#[test]
fn a_producer_with_an_open_transaction_never_expires() {
    assert_eq!(failing(expiring(), &[writes(true), Waits(100)]), BOTH);
}

#[test]
fn no_producer_may_be_missing_in_a_run_that_is_too_short_for_an_expiry() {
    let ctx = Context { producer_expiration_ms: None, ..expiring() };
    assert_eq!(failing(ctx, &[writes(false), Waits(100)]), BOTH);
}

#[test]
fn a_broker_that_goes_by_timestamps_expires_a_producer_early_only_as_far_as_they_are_wrong() {
    let ctx = |clock_jumps_ms, lag_ms| Context {
        timestamp_error: Some(checker::TimestampError { clock_jumps_ms, lag_ms }),
        ..expiring()
    };
    assert_eq!(failing(ctx(20_000, 10_000), &[writes(false)]), NONE);
    assert_eq!(failing(ctx(20_000, 9_000), &[writes(false)]), BOTH);
    assert_eq!(failing(ctx(u64::MAX, 0), &[writes(true)]), BOTH);
}
