use super::*;
use broker_types::lean::LeanSet;
use scenarios_file::Action;
use std::sync::LazyLock;

static STORMS: LazyLock<Vec<Scenario>> = LazyLock::new(|| (0..80).map(draw).collect());

#[test]
fn a_storm_has_few_nodes_little_traffic_and_a_fault_about_each_second() {
    for storm in STORMS.iter() {
        assert!(storm.cluster.node_ids().count() <= 5 && scenarios_runner::phases::requests_of(storm) < 1500);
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

#[test]
fn the_parser_accepts_each_storm_and_reads_the_same_steps() {
    for storm in (0..300).map(draw) {
        assert_eq!(storm.to_toml().parse::<Scenario>().unwrap().steps, storm.steps);
    }
}

#[test]
fn a_wide_storm_has_outages_beyond_its_sessions_and_a_calm_interval() {
    let wide: Vec<_> = STORMS.iter().filter(|storm| storm.tags.iter().any(|tag| tag == WIDE)).collect();
    assert!(wide.len() > 10);
    for storm in wide {
        let session = scenarios_runner::time_limits::millis(storm, "broker.session.timeout.ms", 0);
        let outages = storm.actions().filter(|action| action.word() == "isolate");
        assert!(outages.filter(|action| action.lasts() > Some(SimDuration::from_millis(session))).count() >= 6);

        let times = storm.steps.iter().filter_map(|step| match step.trigger {
            scenarios_file::Trigger::At(at) => Some(at.0.as_millis()),
            _ => None,
        });
        let times = Vec::from_iter(times.collect::<LeanSet<_>>());
        assert!(times.windows(2).any(|pair| pair[1] - pair[0] > 3000), "{times:?}");
    }
}
