//! Draws that fit a broker.

use super::cluster::cleanup::IDLE_INTERVAL;
use super::faults::upgrades;
use super::user_settings;
use super::{Dice, Safety, stress};
use scenarios_apache::Apache;
use scenarios_file::{Action, Cluster, Config, ConfigValue, KafkaVersion, Scenario, Software};
use scenarios_runner::phases::{has_short_end, requests_of};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The most scenarios that the swarm draws to find one that fits.
const MAX_DRAWS: u64 = 100_000;
/// If none of this many storms fits a broker, the seed gets another kind of draw.
const MAX_STORMS: u64 = 100;
/// A team's settings must fit one of this many.
const SAMPLE: u64 = 300;
/// The share of seeds that get a small draw on Apache Kafka, in percent. Each of its nodes costs CPU time even while it is idle.
const SMALL_CHANCE: u64 = 90;
/// The most records and operations of a small draw.
const SMALL_REQUESTS: u128 = 700;
/// After this many, a draw need not be small.
const SMALL_DRAWS: u64 = 3000;
/// The budget of a draw on Apache Kafka, each of whose threads adds to the work.
const APACHE_WORK: u64 = 10 * super::MAX_WORK;
/// The budget with a team's settings, whose timers can make the end of a run much longer.
const KEPT_WORK: u64 = 5 * super::MAX_WORK;

/// Few nodes, but enough to replicate, for a short time.
fn is_small(scenario: &Scenario) -> bool {
    let (nodes, seconds) = (scenario.cluster.node_ids().count() as u64, scenario.run.duration.0.as_secs());
    scenario.cluster.brokers > 1 && nodes <= 4 && nodes * seconds <= 75
}

/// One draw, if this broker can run it with the `kept` settings.
fn attempt(software: &Software, kept: &Config, seed: u64, must_be_small: bool) -> Option<Scenario> {
    // The cluster alone is quick to draw.
    if must_be_small && !is_small(&super::frame(seed, super::theme_of(seed)).0) {
        return None;
    }
    let draw = adapt(software, kept, super::draw_features(seed), seed)?;
    (!must_be_small || is_small(&draw) && has_short_end(&draw) && requests_of(&draw) <= SMALL_REQUESTS).then_some(draw)
}

/// Fits a draw to a broker and to the `kept` settings. `None` if it cannot run with them.
fn adapt(software: &Software, kept: &Config, mut draw: Scenario, seed: u64) -> Option<Scenario> {
    // A follower of Apache Kafka may learn a high watermark only with the next record.
    if software.derives_facts() {
        draw.cluster.config.retain(|key, value| key != IDLE_INTERVAL || *value != ConfigValue::Integer(0));
    }
    match software {
        Software::Apache(_) if stress::is_storm(&draw) => stress::add_apache_settings(&mut draw),
        Software::BuiltIn { .. } | Software::Apache(_) | Software::Described(_) => {}
    }
    if kept.contains_key(KafkaVersion::KEY) {
        leave_features_to_version(&mut draw);
    }
    let mut draw = user_settings::apply(draw, kept, &mut Dice::new(seed, "user settings"))?;
    match software {
        Software::BuiltIn { .. } => {
            if draw.cluster.kafka_version.is_some() {
                draw = user_settings::avoid_differences(draw)?;
            }
            if !kept.is_empty() {
                draw.run.max_work = Some(KEPT_WORK);
            }
        }
        Software::Apache(_) => draw.run.max_work = Some(APACHE_WORK),
        // These draws choose their own nodes and settings. A described broker has a generator of its own.
        Software::Described(_) => return None,
    }
    if software.has_upgrade() {
        // A restart between the stages of a sequence could leave the broker that loses power alone in the ISR.
        if !kept.is_empty() && draw.actions().any(|action| action.word() == "power-loss") {
            return None;
        }
        let safety = Safety::of(&draw).unwrap_or(Safety::None);
        upgrades::add(&mut draw, &mut Dice::new(seed, "upgrade"), safety);
    }
    let mut draw = match software {
        Software::Apache(kafka) => Apache(kafka.clone()).trim(draw),
        Software::BuiltIn { .. } | Software::Described(_) => draw,
    };

    // The checks of tiered storage need what only our broker reports.
    let is_judged = !(software.derives_facts() && draw.cluster.has_store());
    if !is_judged || !user_settings::fits(&draw, kept) || !scenarios_spec::refusals(software, &draw).is_empty() {
        return None;
    }
    // A delay of a thread would outlast the timeouts of a storm.
    if software.agent().is_some() && !stress::is_storm(&draw) {
        super::faults::thread_delays::add(&mut draw, &mut Dice::new(seed, "threads"));
    }
    Some(draw)
}

/// Removes the feature levels that a draw has chosen, so that the version of the user's cluster decides them.
fn leave_features_to_version(draw: &mut Scenario) {
    let newest = Cluster::default();
    draw.cluster.transaction_version = newest.transaction_version;
    draw.cluster.eligible_leaders = newest.eligible_leaders;
    draw.cluster.required = newest.required;
    draw.steps.retain(|step| !matches!(step.action, Action::SetTransactionVersion(_)));
}

/// Whether the swarm finds scenarios for these settings.
pub fn can_keep(software: &Software, kept: &Config) -> bool {
    (0..SAMPLE).any(|seed| attempt(software, kept, seed, false).is_some())
}

/// The scenario of the swarm for a seed: the first draw that this broker can run with the `kept` settings.
pub fn draw_for(software: &Software, kept: &Config, seed: u64) -> Scenario {
    let is_small = match software {
        Software::BuiltIn { .. } => false,
        Software::Apache(_) => Dice::new(seed, "size").percent(SMALL_CHANCE),
        Software::Described(system) => return super::other_brokers::draw(software, system, seed),
    };
    let own_seed = |nth: u64| if nth == 0 { seed } else { xxh3_64_with_seed(&nth.to_le_bytes(), seed) };
    let storms = if stress::is_drawn(seed) && kept.is_empty() { MAX_STORMS } else { 0 };
    let found =
        (0..storms).map(own_seed).find_map(|seed| adapt(software, kept, stress::draw(seed), seed)).or_else(|| {
            (0..MAX_DRAWS).find_map(|nth| attempt(software, kept, own_seed(nth), is_small && nth < SMALL_DRAWS))
        });

    let mut scenario = found.expect("enough draws fit");

    (scenario.run.seed, scenario.cluster.software) = (Some(seed), software.clone());
    scenario
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios_apache::jvm;
    use scenarios_file::Tuning;

    #[test]
    #[ignore = "it needs Java and Maven; .ci/run has it"]
    fn kafkas_own_validation_accepts_the_settings_of_200_draws() {
        let version = std::env::var("KAFKA_VERSION").unwrap_or("4.3.1".to_owned());
        let kafka = Apache::find(&version, &Tuning::default()).unwrap().0;
        let software = Software::Apache(kafka.clone());
        let folder = tempfile::tempdir().unwrap();
        // Small draws are some of these, but the search for them is slow in a debug build.
        let draws = (5000..MAX_DRAWS)
            .filter_map(|seed| Some((seed, adapt(&software, &Config::new(), crate::swarm::draw(seed), seed)?)));
        for (seed, draw) in draws.take(200) {
            assert_eq!(draw.to_toml().parse::<Scenario>().unwrap().to_toml(), draw.to_toml());
            for node in draw.cluster.node_ids() {
                let settings = jvm::settings(scenarios_runner::cluster::properties(&draw, node));
                std::fs::write(folder.path().join(format!("{seed}-{node}")), settings).unwrap();
            }
        }

        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/swarm/Validate.java");
        let mut java = std::process::Command::new(&kafka.java);
        let output = java
            .args(["-XX:TieredStopAtLevel=1", "-cp", &kafka.class_path, source])
            .arg(folder.path())
            .output()
            .unwrap();
        let all = folder.path().read_dir().unwrap().count();
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            format!("{all} accepted\n"),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}
