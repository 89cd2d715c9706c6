//! The swarm: a whole scenario, drawn from a seed.
//!
//! Each feature is on in some draws and off in the others, because one feature can hide the bugs of another: a broker that
//! crashes every second never reaches a timeout.
//!
//! The swarm has no list of features. Settings come from the tables of broker and topic keys ([`settings`]). Workloads and
//! faults come from the schema of scenario files ([`grammar`]), with a value for each field by its type ([`values`]). The
//! parser decides what is valid, so each draw is a file that a user could have written.

mod cleanup;
mod cluster;
mod dice;
mod episodes;
mod faults;
mod grammar;
mod internal_topics;
mod kept;
mod safety;
mod settings;
mod shares;
mod software;
mod targets;
#[cfg(test)]
mod tests;
mod threads;
mod tiers;
mod upgrades;
mod values;
mod workloads;

pub(crate) use dice::Dice;
use safety::Safety;
use scenarios_file::{Allowed, DiskModel, Loaded, Scenario, SimDuration};
pub use software::{can_keep, draw_for};

/// The name of every drawn scenario, also on the command line.
pub const NAME: &str = "swarm";

/// The share of draws with at most one fault, in percent. Each further fault would start the judge's time limits again.
const CALM_CHANCE: u64 = 15;

/// Returns the scenario of this seed, which is also the seed of its run.
#[must_use]
pub fn draw(seed: u64) -> Scenario {
    let dice = |part| Dice::new(seed, part);
    let safety = Safety::draw(&mut dice("safety"));
    let mut scenario = cluster::draw(&mut dice("cluster"), safety);
    scenario.name = NAME.to_owned();
    scenario.run.seed = Some(seed);
    let is_calm = dice("calm").percent(CALM_CHANCE);
    if is_calm {
        scenario.run.duration = SimDuration::from_secs(dice("length").between(70, 120));
    }
    workloads::add(&mut scenario, &mut dice("workloads"), safety);
    settings::add(&mut scenario, &mut dice("settings"), safety);
    cleanup::add(&mut scenario, &mut dice("cleanup"), safety);
    if is_calm {
        episodes::add_one_fault(&mut scenario, &mut dice("episodes"), safety);
    } else {
        episodes::add(&mut scenario, &mut dice("episodes"), safety);
        faults::add(&mut scenario, &mut dice("faults"), safety);
    }
    tiers::add(&mut scenario, &mut dice("tiers"), safety, is_calm);
    shares::add(&mut scenario, &mut dice("shares"), safety, is_calm);
    if !is_calm {
        internal_topics::add(&mut scenario, &mut dice("internal topics"));
    }
    scenario.disk.model = dice("disk model").of([DiskModel::Torn, DiskModel::Ordered]);
    expect(&mut scenario, if safety.allows_losses() { Allowed::Counted } else { Allowed::StaleReads });
    scenario
}

fn expect(scenario: &mut Scenario, allowed: Allowed) {
    let question = match allowed {
        Allowed::Counted => "Is everything that these faults lose a loss that Kafka documents?",
        _ => "Does the cluster keep all of Kafka's guarantees under these faults?",
    };
    (scenario.question, scenario.answer) = (question.to_owned(), "Yes".to_owned());
    scenario.expect.allowed = allowed;
}

/// A drawn scenario with its file.
pub fn load(scenario: Scenario) -> Loaded {
    Loaded { text: scenario.to_toml(), file: NAME.to_owned(), scenario }
}
