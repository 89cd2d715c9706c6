//! The swarm: a whole scenario, drawn from a seed.
//!
//! Each feature is on in some draws and off in the others, because one feature can hide the bugs of another: a broker that
//! crashes every second never reaches a timeout.
//!
//! A draw is a [`storm`], has one [theme](themes), or mixes all features. For the last two, settings come from the tables of broker and topic keys ([`settings`]). Workloads and
//! faults come from the schema of scenario files ([`grammar`]), with a value for each field by its type ([`values`]). The
//! parser decides what is valid, so each draw is a file that a user could have written.
//!
//! Most scenarios set `metadata.max.idle.interval.ms=0` on our broker, because an idle controller's records would
//! dominate their cost. On Apache Kafka, most scenarios have at most four nodes and last at most 40 s.
//!
//! # The work budget
//!
//! `max-work` counts the steps of simulated tasks and the files that the checker decodes, so the budget is the same on
//! every machine. The budget is three times as large for a scenario of over a minute, five times as large with the
//! user's settings, and ten times as large on Apache Kafka. Faults and traffic end at three quarters of the budget,
//! which leaves enough for the final reads to detect a lost record. A campaign is inconclusive if over 1 % of its runs
//! are cut short, because a spinning node would look the same.
//!
//! # Extended deadlines
//!
//! Generated settings can make a correct cluster slower than the checker's formulas predict, so each scenario sets
//! `overtime`. A run that only misses deadlines is repeated with deadlines twice as long, and then ten times as long.
//! This covers recovery after the faults, `commit-progress` and `client-progress`. For these two checks, the faults
//! stay as they were at the deadline, because the next fault could release a stuck request.
//!
//! The violations stand if the run fails again, exhausts its budget, or missed more than eight deadlines of the two
//! checks. Limits in `[expect]` and checks of Kafka's own timeouts are never extended.

mod cluster;
pub(crate) mod faults;
mod features;
mod grammar;
mod other_brokers;
mod random;
mod safety;
pub(crate) mod software;
pub(crate) mod stress;
#[cfg(test)]
mod tests;
mod themes;
mod user_settings;
mod workloads;

use faults::edge_cases::Corner;
pub(crate) use random::Dice;
use safety::Safety;
use scenarios_file::{Allowed, DiskModel, Loaded, Scenario, SimDuration};
pub use software::{can_keep, draw_for};
use themes::Theme;

/// The name of every drawn scenario, also on the command line.
pub const NAME: &str = Scenario::SWARM;

/// The share of mixed draws with at most one fault, in percent. Each further fault would start the judge's time limits again.
const CALM_CHANCE: u64 = 15;
/// The work budget of a generated scenario. A typical scenario takes about 19,000 steps.
const MAX_WORK: u64 = 300_000;
/// The work budget of a generated scenario of over a minute, whose ordinary traffic can use up [`MAX_WORK`].
const LONG_WORK: u64 = 3 * MAX_WORK;

/// Returns the scenario of this seed, which is also the seed of its run.
#[must_use]
pub fn draw(seed: u64) -> Scenario {
    if stress::is_drawn(seed) { stress::draw(seed) } else { draw_features(seed) }
}

/// A draw that is not a storm.
fn draw_features(seed: u64) -> Scenario {
    let theme = theme_of(seed);
    draw_with(seed, theme, theme.and_then(|theme| Corner::draw(theme, &mut Dice::new(seed, "corner"))))
}

fn theme_of(seed: u64) -> Option<&'static Theme> {
    Theme::draw(&mut Dice::new(seed, "theme"))
}

/// The cluster of a draw, still without settings, clients and faults.
fn frame(seed: u64, theme: Option<&Theme>) -> (Scenario, Safety) {
    let drawn = Safety::draw(&mut Dice::new(seed, "safety"));
    let safety = theme.map_or(drawn, |theme| theme.safety(drawn));
    let mut scenario = cluster::draw(&mut Dice::new(seed, "cluster"), safety);
    theme.iter().for_each(|theme| theme.shape(&mut scenario, &mut Dice::new(seed, "shape")));

    (scenario.name, scenario.run.seed) = (NAME.to_owned(), Some(seed));
    scenario.is_generated = true;
    scenario.tags = [theme.map_or("mixed", |theme| &theme.name), safety.tag()].map(str::to_owned).into();
    (scenario, safety)
}

fn draw_with(seed: u64, theme: Option<&'static Theme>, corner: Option<&Corner>) -> Scenario {
    let dice = |part| Dice::new(seed, part);
    let (mut scenario, safety) = frame(seed, theme);
    let is_calm = theme.is_none() && dice("calm").percent(CALM_CHANCE);
    if is_calm {
        scenario.run.duration = SimDuration::from_secs(dice("length").between(70, 120));
    }

    workloads::add(&mut scenario, &mut dice("workloads"), safety, theme);

    cluster::settings::add(&mut scenario, &mut dice("settings"), safety, theme);
    cluster::cleanup::add(&mut scenario, &mut dice("cleanup"), safety, theme);

    if is_calm {
        faults::sequences::add_one_fault(&mut scenario, &mut dice("episodes"), safety);
    } else {
        faults::sequences::add(&mut scenario, &mut dice("episodes"), safety, theme);
        faults::add(&mut scenario, &mut dice("faults"), safety, theme);
    }

    // These have faults of their own.
    let is_calm = is_calm || theme.is_some_and(|theme| theme.protocols.is_empty());
    if theme.map_or(dice("store").percent(features::tiered_storage::CHANCE), |theme| theme.tiers) {
        features::tiered_storage::add(&mut scenario, &mut dice("tiers"), safety, is_calm);
    }
    features::share_groups::add(&mut scenario, &mut dice("shares"), safety, is_calm);
    if !is_calm {
        faults::internal_topics::add(&mut scenario, &mut dice("internal topics"));
    }
    corner.iter().for_each(|corner| corner.add(&mut scenario, &mut dice("steps of corner"), safety));

    scenario.disk.model = dice("disk model").of([None, Some(DiskModel::Ordered)]);
    expect(&mut scenario, if safety.allows_losses() { Allowed::Counted } else { Allowed::StaleReads });
    if scenario.run.duration > SimDuration::from_secs(60) {
        scenario.run.max_work = Some(LONG_WORK);
    }
    faults::permanent::add(&mut scenario, &mut dice("lasting"));
    scenario
}

/// Sets what each draw asks, and how much it may cost.
fn expect(scenario: &mut Scenario, allowed: Allowed) {
    let question = match allowed {
        Allowed::Counted => "Is everything that these faults lose a loss that Kafka documents?",
        Allowed::NoLoss => "Do these settings keep each acknowledged record under these faults?",
        _ => "Does the cluster keep all of Kafka's guarantees under these faults?",
    };
    (scenario.question, scenario.answer) = (question.to_owned(), "Yes".to_owned());
    scenario.expect.allowed = allowed;
    scenario.run.max_work = Some(MAX_WORK);
    scenario.run.overtime = true;
}

/// A drawn scenario with its file.
pub fn load(scenario: Scenario) -> Loaded {
    Loaded { text: scenario.to_toml(), file: NAME.to_owned(), scenario }
}
