use super::cluster::{cleanup, settings};
use super::faults::edge_cases::CORNERS;
use super::faults::upgrades;
use super::*;
use broker_types::lean::LeanSet;
use scenarios_file::{ACTIONS, ConfigScope};
use std::sync::LazyLock;

static DRAWS: LazyLock<Vec<Scenario>> = LazyLock::new(|| (0..400).map(draw_features).collect());

#[test]
fn each_draw_is_a_file_that_can_run() {
    for scenario in DRAWS.iter().chain(&Vec::from_iter((0..60).map(stress::draw))) {
        let text = scenario.to_toml();
        assert_eq!(scenarios_file::parse(NAME, &text).as_ref().ok(), Some(scenario), "{text}");
        assert!(
            scenarios_file::check_supported(NAME, &text, scenario).is_ok() && settings::can_run(scenario),
            "{text}"
        );
        assert_eq!(
            scenarios_runner::phases::unmet_needs(scenario, scenarios_runner::phases::MAX_MEMORY).concat(),
            "",
            "{text}"
        );
    }
    assert_eq!(draw_features(7), DRAWS[7]);
}

#[test]
fn each_action_is_on_in_some_draws_and_off_in_a_quarter_or_more() {
    let own = ACTIONS.iter().filter(|action| !scenarios_file::OUTSIDE_ACTIONS.contains(&action.word));
    let needs_apache_kafka = |word| word == "delay-threads" || scenarios_file::UPGRADE_ACTIONS.contains(&word);
    for action in own.filter(|action| !needs_apache_kafka(action.word)) {
        let has_it = |scenario: &&Scenario| {
            scenario.steps.iter().any(|step| step.action.word() == action.word)
                || scenario.nemesis.iter().any(|rule| rule.pool().word == action.word)
        };
        let count = DRAWS.iter().filter(has_it).count();
        assert!((1..DRAWS.len() * 3 / 4).contains(&count), "{}: {count} draws", action.word);
    }
}

#[test]
fn each_field_of_each_workload_varies() {
    let workloads = DRAWS.iter().flat_map(|scenario| &scenario.workloads);
    let workloads: Vec<_> = workloads.map(|workload| serde_json::to_value(workload).unwrap()).collect();
    let schema = scenarios_file::schema();
    let mut constant = LeanSet::new();
    for kind in schema["definitions"]["Workload"]["oneOf"].as_array().unwrap() {
        let (word, arguments) = kind["properties"].as_object().unwrap().iter().next().unwrap();
        let arguments = schema.pointer(&arguments["$ref"].as_str().unwrap()[1..]).unwrap();
        for field in arguments["properties"].as_object().unwrap().keys() {
            let values: LeanSet<_> =
                workloads.iter().filter_map(|one| Some(one.get(word)?[field].to_string())).collect();
            constant.extend((values.len() < 2).then_some(field.as_str()));
        }
    }
    let names = ["from", "group", "runs-in", "to", "topic", "transactional-id"];
    assert_eq!(Vec::from_iter(constant), names, "only names are fixed");
}

#[test]
fn each_working_number_and_switch_gets_valid_values() {
    let mut dice = Dice::new(1, "keys");
    let keys =
        [ConfigScope::Broker, ConfigScope::Topic].into_iter().flat_map(|scope| settings::keys(scope, Safety::None));
    let never = keys.filter(|key| {
        !["STRING", "LIST"].contains(&key.kind) && (0..50).all(|_| settings::entry(key, &mut dice).is_none())
    });
    assert_eq!(never.map(|key| key.name).collect::<Vec<_>>(), ["broker.id", "node.id"]);
}

#[test]
fn nodes_stay_down_for_good_in_some_draws() {
    let lasting = DRAWS.iter().filter(|scenario| scenario.run.heal == scenarios_file::Heal::Core).count();
    assert!((DRAWS.len() / 20..DRAWS.len() / 3).contains(&lasting), "{lasting}");
}

#[test]
fn most_draws_allow_no_loss() {
    let strict = DRAWS.iter().filter(|scenario| scenario.expect.allowed == Allowed::StaleReads).count();
    assert!((DRAWS.len() / 2..DRAWS.len() * 3 / 4).contains(&strict), "{strict}");
}

#[test]
fn short_and_long_times_are_equally_likely() {
    let mut dice = Dice::new(1, "times");
    let times: Vec<u64> = (0..1000).map(|_| dice.spread(1, 120_000)).collect();
    assert!(times.iter().all(|time| (1..=120_000).contains(time)));
    assert!(times.iter().filter(|time| **time < 16).count() > 150);
    assert!(times.iter().filter(|time| **time > 8000).count() > 150);
}

#[test]
fn a_draw_keeps_a_teams_settings_and_allows_no_loss() {
    let kept = [("min.insync.replicas", 1), ("log.retention.hours", 9)]
        .map(|(key, value)| (key.to_owned(), scenarios_file::ConfigValue::Integer(value)));
    for seed in 0..20 {
        let scenario = draw_for(&scenarios_file::Software::default(), &kept.clone().into(), seed);
        let text = scenario.to_toml();
        assert!(
            text.contains("\"min.insync.replicas\" = 1") && text.matches("min.insync.replicas").count() == 1,
            "{text}"
        );
        assert!(!text.contains("\"retention.ms") && scenario.expect.allowed == Allowed::NoLoss, "{text}");
        assert!(scenario.topics.iter().all(|topic| topic.replication_factor == 3), "{text}");
    }
}

#[test]
fn upgrades_are_finished_left_or_rolled_back() {
    let last_step = |seed: u64| {
        let mut scenario = DRAWS[seed as usize].clone();
        upgrades::add(&mut scenario, &mut Dice::new(seed, "upgrade"), Safety::None);
        scenario.to_toml().parse::<Scenario>().unwrap().steps.pop().unwrap().action.word()
    };
    assert_eq!(
        (0..30).map(last_step).collect::<LeanSet<_>>(),
        ["rolling-rollback", "rolling-upgrade", "upgrade-features"].into()
    );
}

#[test]
fn each_corner_has_its_fault() {
    for (turn, corner) in CORNERS.iter().enumerate() {
        let text = draw_with(turn as u64, Some(corner.theme), Some(corner)).to_toml();
        let has_fields =
            |line: &str| corner.fields.iter().all(|(name, value)| line.contains(&format!("{name} = {value}")));
        assert!(
            text.lines().any(|line| line.starts_with(corner.kind.word()) && has_fields(line)),
            "{} {:?}",
            corner.kind,
            corner.fields
        );
    }
}

#[test]
fn each_theme_is_drawn_with_its_workloads() {
    for theme in themes::THEMES.iter() {
        let needed = theme.workloads.iter().filter(|fields| !fields["word"].to_string().contains('?')).count();
        let mut draws = DRAWS.iter().filter(|draw| draw.tags[0] == theme.name).peekable();
        assert!(draws.peek().is_some() && draws.all(|draw| draw.workloads.len() >= needed), "{}", theme.name);
    }
}

/// A healthy cluster with many workloads takes up to 5,000 steps per second.
#[test]
fn each_draw_of_up_to_two_minutes_has_the_budget_for_its_duration() {
    for draw in DRAWS.iter().filter(|draw| !cluster::is_long(draw)) {
        assert!(draw.run.max_work >= Some(5_000 * draw.run.duration.0.as_secs()), "{}", draw.to_toml());
    }
}

/// Idle nodes, and the records of an idle controller, cost more than the clients do.
#[test]
fn most_draws_are_light() {
    let node_seconds = DRAWS.iter().map(|draw| draw.cluster.node_ids().count() as u64 * draw.run.duration.0.as_secs());
    assert!(node_seconds.sum::<u64>() < 170 * DRAWS.len() as u64);
    let is_quiet = |draw: &&Scenario| {
        draw.cluster.config.get(cleanup::IDLE_INTERVAL).is_some_and(|value| value.to_string() == "0")
    };
    assert!((DRAWS.len() * 2 / 3..DRAWS.len() * 9 / 10).contains(&DRAWS.iter().filter(is_quiet).count()));
}
