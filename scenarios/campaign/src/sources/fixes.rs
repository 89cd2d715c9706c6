//! The source of `trial explain --cures`: a run's scenario, and one variant of it for each fix that its report offers.
//!
//! All variants get the same seeds, as with `explore --compare`. The first seed is that of the explained run.

use crate::engine::Source;
use crate::plan::{Identity, Kind, Named, Plan, TestedFix, TestedFixes};
use reports::impact::Impact;
use reports::text::counted;
use scenarios_application::Finished;
use scenarios_file::{Action, ExpectedVerdict, Overrides, Scenario};
use scenarios_program::Result;
use scenarios_runner::phases::{MAX_MEMORY, schedule};
use scenarios_spec::{ClientSpec, RunSpec};
use std::sync::{Mutex, PoisonError};

pub struct Fixes {
    pub plan: Plan,
    tested: TestedFixes,
    explained: RunSpec,
    /// The run of `explained`, until the campaign takes it.
    first_run: Mutex<Option<Finished>>,
}

impl Fixes {
    /// Plans `seeds` runs of each variant. `run` is a new run of `explained`.
    pub fn new(explained: RunSpec, run: Finished, seeds: u64) -> Self {
        let mut fixes = offered(&run.report.impact(), &explained.scenario);
        let mut base = with_fixed_faults(&explained);
        scenarios_runner::fixes::pin_derived_values(&mut base);
        let mut variants = vec![base.clone()];
        for tested in &mut fixes {
            let edited = scenarios_runner::fixes::edited(tested.fix, &base);
            match edited.map_or_else(|| with_settings(&base, &tested.settings), Ok) {
                Ok(scenario) => variants.push(scenario),
                Err(why) => tested.untested = Some(why),
            }
        }

        let count = variants.len();
        let named = |scenario| Named { scenario, named: explained.named.clone(), flags: Vec::new() };
        let plan = Plan {
            // Without a fix to test, there is nothing to compare the other seeds with.
            runs: Some(if count > 1 { seeds * count as u64 } else { 1 }),
            settings: vec![String::new(); count],
            bug: explained.bug,
            compare: false,
            needs_each: true,
            ..Plan::new(variants.into_iter().map(named).collect())
        };
        let tested = TestedFixes { first_seed: explained.seed, fixes };
        Fixes { plan, tested, explained, first_run: Some(run).into() }
    }
}

/// Each fix once, with the values that fit its worst impact.
fn offered(impact: &Impact, scenario: &Scenario) -> Vec<TestedFix> {
    let mut all: Vec<TestedFix> = Vec::new();
    for entry in &impact.entries {
        for &fix in entry.causes.iter().flat_map(|cause| &cause.fixes) {
            if let Some(known) = all.iter_mut().find(|known| known.fix == fix) {
                known.kinds.push(entry.kind);
            } else if let Some(settings) = scenarios_runner::fixes::settings(fix, entry, scenario) {
                all.push(TestedFix { fix, settings, kinds: vec![entry.kind], untested: None });
            }
        }
    }
    all
}

/// The scenario with the faults that this seed has generated, and without the expectations that a fix should change.
fn with_fixed_faults(spec: &RunSpec) -> Scenario {
    let mut base = schedule(&spec.scenario, spec.seed).written_into(&spec.scenario);
    (base.run.seed, base.expect.verdict) = (Some(spec.seed), ExpectedVerdict::Pass);
    (base.expect.marks, base.expect.checks, base.expect.at_most) = Default::default();
    // A fix can set from the start what an operator set during the run.
    for step in base.steps.iter_mut().filter(|step| matches!(step.action, Action::AlterConfig(_))) {
        step.required = false;
    }
    base
}

fn with_settings(base: &Scenario, settings: &[String]) -> Result<Scenario, String> {
    let mut scenario = base.clone();
    let mut overrides = Overrides::default();
    settings.iter().try_for_each(|setting| overrides.set(setting))?;
    overrides.apply(&mut scenario, false)?;
    overrides.apply_to_clients(&mut scenario)?;

    if overrides.has_client_keys() && scenario.workloads == base.workloads {
        return Err("No workload takes this key. Set it in your application, and run again.".to_owned());
    }
    if scenario == *base {
        return Err("The scenario has no `[[topic]]` that this would change.".to_owned());
    }
    super::objections(&scenario, &scenario, MAX_MEMORY).into_iter().next().map_or(Ok(scenario), Err)
}

impl Source for Fixes {
    fn spec(&self, k: u64) -> RunSpec {
        let spec = self.plan.spec(k);
        let seed = if k < self.plan.scenarios.len() as u64 { self.tested.first_seed } else { spec.seed };
        RunSpec { seed, clients: self.clients(), ..spec }
    }

    fn description(&self, plan: &Identity) -> String {
        format!("{} with and without the suggested fixes", counted(plan.own_runs().unwrap_or_default(), "run"))
    }

    fn identify(&self, plan: &mut Identity) {
        plan.kind = Kind::Fixes(self.tested.clone());
    }

    fn arguments(&self) -> String {
        self.explained.arguments_after_seed()
    }

    fn clients(&self) -> ClientSpec {
        self.explained.clients.clone()
    }

    fn first_run(&self) -> Result<Option<(RunSpec, Finished)>> {
        let run = self.first_run.lock().unwrap_or_else(PoisonError::into_inner).take();
        Ok(run.map(|run| (self.explained.clone(), run)))
    }
}
