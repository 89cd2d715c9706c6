//! The two runs without faults that `--expect same-result` and the default check compare with.

use super::{ClientSpec, RunSpec};
use scenarios_application::{Goal, ResultCheck};
use scenarios_file::Scenario;
use scenarios_host::machine::Files;
use scenarios_runner::phases::Options;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The second one begins later, so that a time in the result differs even if it has only minutes.
const LATE_START: Duration = Duration::from_secs(61);
const MAX_KNOWN: usize = 32;

/// A check that has learned from its two runs, and what those runs have read.
type Known = (ResultCheck, [Files; 2]);

/// By the scenario without its faults, and the check before it has learned. A process has only one application.
static KNOWN: Mutex<Vec<((Scenario, ResultCheck), Known)>> = Mutex::new(Vec::new());

impl ClientSpec {
    /// `None` unless they are a program that is about to run.
    pub fn goal(&self) -> Option<&Goal> {
        match self {
            ClientSpec::Simulated(application) => Some(&application.options.goal),
            ClientSpec::RealTime(service) => Some(&service.goal),
            ClientSpec::Workloads | ClientSpec::Recorded(_) => None,
        }
    }
}

impl RunSpec {
    /// The same run with its reference. `None` if it needs none.
    pub(super) fn with_reference(&self) -> Result<Option<RunSpec>, String> {
        let check = self.clients.goal().and_then(|goal| goal.check.as_ref());
        let Some(check) = check.filter(|check| check.needs_fault_free_runs()) else { return Ok(None) };
        let (learned, read) = self.reference(check)?;
        let mut spec = RunSpec { machine: self.machine.fork(), ..self.clone() };
        read.iter().for_each(|files| spec.machine.include(files));
        let goal = match &mut spec.clients {
            ClientSpec::Simulated(application) => &mut Arc::make_mut(application).options.goal,
            ClientSpec::RealTime(service) => &mut Arc::make_mut(service).goal,
            ClientSpec::Workloads | ClientSpec::Recorded(_) => return Ok(None),
        };
        goal.check = Some(learned);
        Ok(Some(spec))
    }

    fn reference(&self, check: &ResultCheck) -> Result<Known, String> {
        let mut calm = self.scenario.clone();
        (calm.steps, calm.nemesis, calm.expect, calm.run.seed) = Default::default();
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, reference)) = known.iter().find(|(key, _)| key.0 == calm && key.1 == *check) {
            return Ok(reference.clone());
        }

        // Their seeds are fixed, so that the verdict on a seed is the same in a campaign and alone.
        let run = |number: u32| {
            let mut clients = self.clients.clone();
            match &mut clients {
                ClientSpec::Simulated(application) => {
                    Arc::make_mut(application).options.goal.late_start = LATE_START * number;
                }
                ClientSpec::RealTime(service) => Arc::make_mut(service).keeps_output = true,
                ClientSpec::Workloads | ClientSpec::Recorded(_) => {}
            }
            let mut spec = RunSpec {
                clients,
                machine: self.machine.clone(),
                ..RunSpec::new(&self.named, calm.clone(), number.into())
            };
            spec.machine.inspectors = None;
            spec.run_as_it_is(&Options { without_observations: true, ..Options::default() }, &|_| {})
        };
        let runs = [run(0)?, run(1)?];
        let read = runs.each_ref().map(|run| run.machine.files());
        let mut learned = check.clone();
        learned.learn(runs);
        let reference = (learned, read);
        known.insert(0, ((calm, check.clone()), reference.clone()));
        known.truncate(MAX_KNOWN);
        Ok(reference)
    }
}
