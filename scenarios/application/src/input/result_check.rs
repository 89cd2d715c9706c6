//! The checks that compare the result of an application with its input. [`crate::verdict`] has their algorithms.

use reports::Waiver;
use scenarios_results::{Baseline, FinalState, Guarantee, Outcome, Settings, Variation};
use std::fmt;
use std::sync::Arc;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ResultCheck {
    Copies(Copies),
    Comparison(Comparison),
}

/// `--copies`: each record of the feed must get into another topic, with its key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Copies {
    /// A copy may be in any of these topics.
    pub outputs: Vec<String>,
    pub guarantee: Guarantee,
    /// `--changes-values`: the copies of a key are counted, even if each has the value of a record.
    pub changes_values: bool,
}

/// The default check: the final state must equal that of a run without faults.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Comparison {
    /// See [`Settings`] for these three.
    pub guarantee: Option<Guarantee>,
    pub is_same_result: bool,
    pub topics: Vec<String>,
    /// Stores, files and endpoints count too. Reading them takes the place of a user's check, and needs the simulation.
    pub reads_stores: bool,
    /// `None` in the runs without faults.
    pub reference: Option<Reference>,
}

pub type SharedExperiment = Arc<dyn Fn(&Variation) -> Result<Arc<Outcome>, String> + Send + Sync>;

/// What a run is compared with, or why there is nothing to compare with.
#[derive(Clone)]
pub enum Reference {
    Learned(Result<Arc<Baseline>, String>, SharedExperiment),
    /// The states of two runs in real time, as a recording keeps them.
    Recorded(Result<[FinalState; 2], String>),
}

impl Reference {
    pub(crate) fn recorded(&self) -> Result<[FinalState; 2], String> {
        match self {
            Reference::Learned(baseline, _) => baseline.clone().map(|baseline| baseline.states().map(Clone::clone)),
            Reference::Recorded(states) => states.clone(),
        }
    }
}

impl PartialEq for Reference {
    fn eq(&self, other: &Self) -> bool {
        self.recorded() == other.recorded()
    }
}

impl Eq for Reference {}

impl fmt::Debug for Reference {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.recorded().fmt(out)
    }
}

impl Comparison {
    pub fn settings(&self, is_real_time: bool, waivers: &[Waiver]) -> Settings {
        let Comparison { guarantee, is_same_result, ref topics, .. } = *self;
        Settings { guarantee, is_same_result, topics: topics.clone(), is_real_time, waivers: waivers.to_vec() }
    }

    /// `None` in a run without faults.
    pub(crate) fn baseline(&self) -> Option<Result<(&Baseline, &SharedExperiment), &str>> {
        Some(match self.reference.as_ref()? {
            Reference::Learned(Ok(baseline), experiment) => Ok((baseline, experiment)),
            Reference::Learned(Err(why), _) | Reference::Recorded(Err(why)) => Err(why),
            Reference::Recorded(Ok(_)) => Err("the recorded runs without faults were not compared"),
        })
    }
}

impl ResultCheck {
    pub(crate) fn outputs(&self) -> &[String] {
        match self {
            ResultCheck::Copies(Copies { outputs, .. })
            | ResultCheck::Comparison(Comparison { topics: outputs, .. }) => outputs,
        }
    }

    /// The question of a scenario without one. `input` names the topic of the feed.
    pub(crate) fn question(&self, input: &str) -> String {
        match self {
            ResultCheck::Copies(Copies { outputs, guarantee, .. }) => {
                let often = match guarantee {
                    Guarantee::AtLeastOnce => "at least once",
                    Guarantee::ExactlyOnce => "exactly once",
                };
                format!("Does each key of {input} get into {} {often}?", outputs.join(" or "))
            }
            ResultCheck::Comparison(_) => "Does each input have the same results as without faults?".to_owned(),
        }
    }
}
