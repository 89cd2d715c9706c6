//! Leaders that have a successor.

use super::*;
use Event::{Under, Waits};
use checker::Conditions;

/// Broker 3 replaces broker 2, which then fetches the metadata up to `end` once a second.
pub(super) fn replaced_broker(end: i64, updates: usize) -> Vec<Event> {
    let mut events = vec![Says(102, 0, changed(Some(3), 2, 3, &[3, 1]))];
    for _ in 0..updates {
        events.push(Says(2, 0, watermark(META, 2, end, end, ReplicaRole::Follower)));
        events.extend(vec![Says(102, 0, answered(3)); 19]);
    }
    events
}

fn is_found(events: &[Event]) -> bool {
    let ctx = Context { quorum_fetch_timeout: Some(Duration::from_secs(2)), ..ctx() };
    fired(&observe(ctx, &[&story(), events].concat()).finish(&disk())).contains(&"deposed-leader")
}

#[test]
fn a_broker_may_lead_until_it_can_apply_the_change() {
    assert!(is_found(&replaced_broker(4, 3)));
    assert!(!is_found(&replaced_broker(4, 2)));
    assert!(!is_found(&replaced_broker(3, 9)), "its metadata is too old");
    let hangs = Conditions { without_disk: [NodeId(2)].into(), ..Conditions::default() };
    let stops = Conditions { down: [NodeId(2)].into(), ..Conditions::default() };
    for excuse in [Says(2, 1, loaded(5)), Under(stops), Says(2, 0, follows(2, 3)), Under(hangs)] {
        let mut events = replaced_broker(4, 9);
        events.insert(2, excuse);
        assert!(!is_found(&events));
    }
}

#[test]
fn a_leader_of_the_quorum_resigns_while_it_runs() {
    let successor = || Says(101, 1, wins(3, 4));
    assert!(is_found(&[successor(), Waits(10)]));
    assert!(!is_found(&[successor(), Waits(8), Says(102, 0, epoch(3)), Waits(10)]));
    let paused = Conditions { down: [NodeId(102)].into(), ..Conditions::default() };
    assert!(!is_found(&[Under(paused), successor(), Waits(20), Under(Conditions::default()), Waits(7)]));
}
