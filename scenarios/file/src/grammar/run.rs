//! Duration, seed and fault budget of a run.

use super::values::quantity::SimDuration;
use schemars::JsonSchema;
use serde::Serialize;

/// Duration, seed and fault budget of a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(default, deny_unknown_fields)]
pub struct Run {
    /// Simulated time from the moment when the cluster is ready. Then all faults end, and the cluster has to recover.
    pub duration: SimDuration,
    /// The seed, unless the command line has `--seed`. Default: a random seed.
    #[serde(serialize_with = "seed_as_text", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<SeedText>")]
    pub seed: Option<u64>,
    /// How much the nemeses may break at once.
    pub budget: Budget,
    /// What recovers at the end of the run.
    pub heal: Heal,
    /// The maximum number of task steps to simulate. A run that needs more is inconclusive.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10_000, max = 50_000_000))]
    pub max_work: Option<u64>,
    /// Extends a missed checker deadline to ten times its length. Work that finishes within the extended deadline is
    /// only reported as slow. Does not apply to a run with an application.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub overtime: bool,
    /// The run ends five seconds after a node has violated a guarantee, without its final checks. `--run-to-end`,
    /// `--accept` and `--baseline` turn this off.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fail_fast: bool,
    /// The minimum number of idle consumers that wait outside each group, from 0 (the default) to 16. With spare
    /// consumers, adding a `join-group` step does not change the run before that step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spare_consumers: Option<u32>,
}

impl Default for Run {
    fn default() -> Self {
        Run {
            duration: SimDuration::from_secs(60),
            seed: None,
            budget: Budget::Recoverable,
            heal: Heal::All,
            max_work: None,
            overtime: false,
            fail_fast: false,
            spare_consumers: None,
        }
    }
}

/// 16 hexadecimal digits, `0x...`, or a shorter decimal number.
#[derive(JsonSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "only its schema is used")]
enum SeedText {
    Number(u64),
    Text(String),
}

fn seed_as_text<S: serde::Serializer>(seed: &Option<u64>, serializer: S) -> Result<S::Ok, S::Error> {
    match seed {
        Some(seed) => serializer.collect_str(&format_args!("{seed:016x}")),
        None => serializer.serialize_none(),
    }
}

/// How much the nemeses may break at once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Budget {
    /// A majority of the controllers, and enough brokers for `min.insync.replicas` of every topic, keep working.
    #[default]
    Recoverable,
    /// No limit.
    None,
}

/// What recovers at the end of the run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Heal {
    /// All nodes.
    #[default]
    All,
    /// Just enough nodes to continue, chosen by the seed. All other nodes stop permanently.
    Core,
}
