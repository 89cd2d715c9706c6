//! Fetches that a driver may leave out.

use super::*;

/// A leader whose followers have all of its five records.
fn idle_leader() -> Lab {
    let mut lab = Lab::leader();
    lab.produce(plain(5), Acks::Leader);
    lab.fetched(B, 5);
    assert!(!lab.replica.is_idle_fetch(&lab.fetch_of(B, 5, 1)), "the records are not committed");
    lab.fetched(C, 5);
    lab
}

#[test]
fn only_an_exact_repetition_is_idle() {
    let lab = idle_leader();
    let same = lab.fetch_of(B, 5, 1);
    assert!(lab.replica.is_idle_fetch(&same) && !lab.replica.ends_idle_fetches(&Input::FollowerFetch(same)));
    for other in [
        FollowerFetch { offset: Offset(4), ..same },
        FollowerFetch { log_start: Offset(1), ..same },
        FollowerFetch { broker_epoch: Some(BrokerEpoch(21)), ..same },
        FollowerFetch { current_leader_epoch: Some(LeaderEpoch(0)), ..same },
    ] {
        assert!(!lab.replica.is_idle_fetch(&other), "{other:?}");
        assert!(lab.replica.ends_idle_fetches(&Input::FollowerFetch(other)), "{other:?}");
    }
}

#[test]
fn a_follower_outside_the_isr_or_with_an_old_broker_epoch_is_not_idle() {
    let mut lab = idle_leader();
    let fetches = [B, C].map(|id| lab.fetch_of(id, 5, 1));
    (lab.metadata.isr, lab.metadata.partition_epoch) = ([ME, C].into(), PartitionEpoch(2));
    lab.metadata.eligible[2].1 = BrokerEpoch(31);
    assert!(lab.replica.ends_idle_fetches(&Input::Metadata(Box::new(lab.metadata.clone()))));
    lab.update_metadata();
    assert_eq!(fetches.map(|fetch| lab.replica.is_idle_fetch(&fetch)), [false, false]);
}

#[test]
fn an_idle_follower_lags_from_its_last_fetch_on() {
    let mut lab = idle_leader();
    lab.now = ms(100_000);
    lab.produce(plain(1), Acks::Leader);
    lab.step(Input::FollowerWasIdle { replica: B, at: ms(70_000) });
    lab.step(Input::FollowerWasIdle { replica: C, at: ms(69_999) });
    assert_eq!(proposals(&lab.step(Input::Wakeup))[0].1, [1, 2]);
}
