//! The kinds of campaign, and the properties in which the engine treats them differently.

use super::mutants::Selection;
use super::{Demands, TestedFixes};
use serde::{Deserialize, Serialize};

/// The number of runs with faults in a default hunt. They take the kinds of fault in turn.
pub const HUNT_RUNS: u64 = 50;

/// The command that has planned a campaign, with what a merge must know about that command.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(from = "KindInHeader", into = "KindInHeader")]
pub enum Kind {
    Explore,
    Hunt,
    Verify(Demands),
    Fixes(TestedFixes),
    Mutants(Box<Selection>),
}

pub(crate) struct Properties {
    pub(crate) command: &'static str,
    pub(crate) first_run: FirstRun,
    pub(crate) faults: Faults,
    pub(crate) failures: Failures,
    pub(crate) worst_runs: WorstRuns,
    pub(crate) fingerprints: Fingerprints,
    pub(crate) empty_shard: EmptyShard,
    pub(crate) finished_shard: FinishedShard,
    pub(crate) page: Page,
}

/// The role of the runs with which a campaign begins.
#[derive(Clone, Copy)]
pub(crate) enum FirstRun {
    Ordinary,
    /// Each start of each shard repeats run 0, and its failure ends the campaign. If an application fails on a
    /// healthy cluster, each fault would seem to cause that failure.
    Precondition,
    /// Each shard begins with one run of each scenario. These runs decide which others follow, so `--time` does not end
    /// them.
    Controls,
}

/// Where the faults of the runs come from.
#[derive(Clone, Copy)]
pub(crate) enum Faults {
    OfScenarios,
    /// The campaign generates faults for an application, and needs some of them to have an effect.
    AimedAtApplication,
}

/// What becomes of the failing runs.
#[derive(Clone, Copy)]
pub(crate) enum Failures {
    /// Their files are kept, unless the command is quiet and has no `--out`.
    Kept,
    /// No name and seed repeat such a run, so even a quiet command keeps its files.
    AlwaysKept,
    /// Failures are what the campaign measures. It neither announces nor keeps them, and writes no page.
    Measured,
}

/// Whether the report links to the files of the runs with the worst impact on clients.
#[derive(Clone, Copy)]
pub(crate) enum WorstRuns {
    Kept,
    Discarded,
}

/// What a merge expects of two copies of a run.
#[derive(Clone, Copy)]
pub(crate) enum Fingerprints {
    MustMatch,
    /// Another machine, or real time, gives an application another run.
    MayDiffer,
}

/// What a command does if its shard has no run.
#[derive(Clone, Copy)]
pub(crate) enum EmptyShard {
    Refused,
    /// The plan alone can decide the verdict, for example if the tested code equals its baseline.
    Accepted,
}

/// What a command does with a shard that the same command has finished before.
#[derive(Clone, Copy)]
pub(crate) enum FinishedShard {
    /// An old result must not stand in for a verdict that the user asks for now.
    Repeated,
    /// The results are a cache, which each call extends for as long as `--time` allows.
    Continued,
}

/// The name of the HTML report.
#[derive(Clone, Copy)]
pub(crate) enum Page {
    /// The same name for the campaign, for each shard, and for a merge.
    Always(&'static str),
    /// The name for a campaign in one shard. Shards and merges are named as with [`Page::Numbered`].
    Unsharded(&'static str),
    /// Named after the number of the campaign, or that of the shard.
    Numbered,
}

impl Kind {
    pub(crate) fn properties(&self) -> Properties {
        match self {
            Kind::Explore => Properties {
                command: "explore",
                first_run: FirstRun::Ordinary,
                faults: Faults::OfScenarios,
                failures: Failures::Kept,
                worst_runs: WorstRuns::Kept,
                fingerprints: Fingerprints::MustMatch,
                empty_shard: EmptyShard::Refused,
                finished_shard: FinishedShard::Repeated,
                page: Page::Numbered,
            },
            Kind::Hunt => Properties {
                command: "hunt",
                first_run: FirstRun::Precondition,
                faults: Faults::AimedAtApplication,
                failures: Failures::AlwaysKept,
                worst_runs: WorstRuns::Discarded,
                fingerprints: Fingerprints::MayDiffer,
                empty_shard: EmptyShard::Refused,
                finished_shard: FinishedShard::Repeated,
                page: Page::Unsharded("hunt.html"),
            },
            Kind::Verify(_) => Properties {
                command: "verify",
                first_run: FirstRun::Ordinary,
                faults: Faults::OfScenarios,
                failures: Failures::Kept,
                worst_runs: WorstRuns::Discarded,
                fingerprints: Fingerprints::MustMatch,
                empty_shard: EmptyShard::Accepted,
                finished_shard: FinishedShard::Repeated,
                page: Page::Always("verify.html"),
            },
            Kind::Fixes(_) => Properties {
                command: "explain --cures",
                first_run: FirstRun::Ordinary,
                faults: Faults::OfScenarios,
                failures: Failures::Measured,
                worst_runs: WorstRuns::Discarded,
                fingerprints: Fingerprints::MustMatch,
                empty_shard: EmptyShard::Refused,
                finished_shard: FinishedShard::Repeated,
                page: Page::Numbered,
            },
            Kind::Mutants(_) => Properties {
                command: "mutants",
                first_run: FirstRun::Controls,
                faults: Faults::OfScenarios,
                failures: Failures::Measured,
                worst_runs: WorstRuns::Discarded,
                fingerprints: Fingerprints::MustMatch,
                empty_shard: EmptyShard::Accepted,
                finished_shard: FinishedShard::Continued,
                page: Page::Numbered,
            },
        }
    }

    /// The number of runs that try each kind of fault, with the fault-free run. `None` if no schedule takes turns.
    pub(crate) fn runs_for_all_faults(&self) -> Option<u64> {
        match self {
            Kind::Hunt => Some(1 + HUNT_RUNS),
            Kind::Explore | Kind::Verify(_) | Kind::Fixes(_) | Kind::Mutants(_) => None,
        }
    }

    pub(crate) fn demands(&self) -> Option<&Demands> {
        match self {
            Kind::Verify(demands) => Some(demands),
            Kind::Explore | Kind::Hunt | Kind::Fixes(_) | Kind::Mutants(_) => None,
        }
    }
}

/// A [`Kind`] as fields of a shard's header.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct KindInHeader {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_hunt: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    demands: Option<Demands>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fixes: Option<TestedFixes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mutants: Option<Box<Selection>>,
}

impl From<KindInHeader> for Kind {
    fn from(KindInHeader { is_hunt, demands, fixes, mutants }: KindInHeader) -> Self {
        let hunt = is_hunt.then_some(Kind::Hunt);
        hunt.or(demands.map(Kind::Verify))
            .or(fixes.map(Kind::Fixes))
            .or(mutants.map(Kind::Mutants))
            .unwrap_or(Kind::Explore)
    }
}

impl From<Kind> for KindInHeader {
    fn from(kind: Kind) -> Self {
        let none = KindInHeader::default();
        match kind {
            Kind::Explore => none,
            Kind::Hunt => KindInHeader { is_hunt: true, ..none },
            Kind::Verify(demands) => KindInHeader { demands: Some(demands), ..none },
            Kind::Fixes(fixes) => KindInHeader { fixes: Some(fixes), ..none },
            Kind::Mutants(selection) => KindInHeader { mutants: Some(selection), ..none },
        }
    }
}
