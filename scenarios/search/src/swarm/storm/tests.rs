use super::*;
use broker_types::lean::LeanSet;
use scenarios_file::Action;
use std::sync::LazyLock;

static STORMS: LazyLock<Vec<Scenario>> = LazyLock::new(|| (0..80).map(draw).collect());

#[test]
fn a_storm_has_few_nodes_little_traffic_and_a_fault_about_each_second() {
    for storm in STORMS.iter() {
        assert!(storm.cluster.node_ids().count() <= 5 && scenarios_runner::run::requests_of(storm) < 1500);
        assert!(storm.steps.len() as u64 >= storm.run.duration.0.as_secs() / 2, "{}", storm.to_toml());
        assert!(storm.actions().all(|action| Safety::of(storm).unwrap().permits_action(action, &storm.cluster)));
    }
    assert_eq!(STORMS.iter().map(|storm| &storm.tags[0]).collect::<LeanSet<_>>().len(), 4);
}

#[test]
fn most_late_requests_arrive_after_their_senders_have_given_up() {
    let mut are_overtaken = Vec::new();
    for storm in STORMS.iter() {
        let unit = SimDuration::from_millis(scenarios_runner::time_limits::millis(storm, "request.timeout.ms", 0));
        assert!(storm.to_toml().contains(&format!("request-timeout = \"{unit}\"")));
        are_overtaken.extend(storm.actions().filter_map(|action| match action {
            Action::DelayRequest(late) => Some(late.by > unit),
            _ => None,
        }));
    }
    assert!(are_overtaken.iter().filter(|is_overtaken| **is_overtaken).count() > are_overtaken.len() * 2 / 3);
}

#[test]
fn operators_change_settings_replicas_and_voters() {
    let words: LeanSet<_> = STORMS.iter().flat_map(Scenario::actions).map(|action| action.word()).collect();
    assert!(["alter-config", "reassign", "remove-voter", "add-voter"].iter().all(|word| words.contains(word)));
}
