//! The runs without faults that the default check compares with, and the control runs that test a check.

use super::{ClientSpec, RunSpec};
use checker::{Requirement, Verdict};
use reports::Unverified;
use reports::text::list;
use scenarios_application::{Finished, Goal, Reference, SharedExperiment};
use scenarios_file::{Expect, Scenario};
use scenarios_host::machine::{Files, Machine};
use scenarios_results::{Baseline, Pace, Variation};
use scenarios_runner::phases::Options;
use std::sync::{Arc, Mutex, PoisonError};

const MAX_KNOWN: usize = 32;

/// What the runs without faults have shown, and the files that they have read.
type Known = (Result<Arc<Baseline>, String>, Files);

/// By the scenario without its faults, and the goal. A process has only one application.
static KNOWN: Mutex<Vec<((Scenario, Goal), Known)>> = Mutex::new(Vec::new());

impl ClientSpec {
    /// `None` unless they are a program that is about to run.
    pub fn goal(&self) -> Option<&Goal> {
        match self {
            ClientSpec::Simulated(application) => Some(&application.options.goal),
            ClientSpec::RealTime(service) => Some(&service.goal),
            ClientSpec::Workloads | ClientSpec::Recorded(_) => None,
        }
    }

    fn goal_mut(&mut self) -> Option<&mut Goal> {
        match self {
            ClientSpec::Simulated(application) => Some(&mut Arc::make_mut(application).options.goal),
            ClientSpec::RealTime(service) => Some(&mut Arc::make_mut(service).goal),
            ClientSpec::Workloads | ClientSpec::Recorded(_) => None,
        }
    }
}

impl RunSpec {
    /// The same run with its reference. `None` if it needs none.
    ///
    /// # Errors
    /// The machine could not do a run in real time.
    pub(super) fn with_reference(&self, options: &Options) -> Result<Option<RunSpec>, String> {
        let mut spec = RunSpec { machine: self.machine.fork(), ..self.clone() };
        let Some((baseline, files)) = self.baseline(options)? else { return Ok(None) };
        spec.machine.include(&files);
        let reference = Reference::Learned(baseline, self.experiment(options, &spec.machine, &Arc::default()));
        spec.clients
            .goal_mut()
            .and_then(Goal::comparison_mut)
            .into_iter()
            .zip([reference])
            .for_each(|(check, reference)| check.reference = Some(reference));
        Ok(Some(spec))
    }

    fn without_faults(&self) -> RunSpec {
        let mut calm = self.scenario.clone();
        (calm.steps, calm.nemesis, calm.run.seed) = Default::default();
        calm.expect = Expect { waive: calm.expect.waive, ..Expect::default() };
        let mut spec = RunSpec {
            clients: self.clients.clone(),
            machine: self.machine.clone(),
            ..RunSpec::new(&self.named, calm, 0)
        };
        spec.machine.inspectors = None;
        if let ClientSpec::RealTime(service) = &mut spec.clients {
            Arc::make_mut(service).keeps_output = true;
        }
        spec
    }

    /// Each run adds the files that it reads to `reader`, and leaves a failure of the machine in `failure`.
    fn experiment(
        &self,
        options: &Options,
        reader: &Machine,
        failure: &Arc<Mutex<Option<String>>>,
    ) -> SharedExperiment {
        let calm = self.without_faults();
        let status = options.status.clone();
        let reader = reader.clone();
        let failure = failure.clone();
        Arc::new(move |variation: &Variation| {
            let mut spec = RunSpec { seed: variation.seed, ..calm.clone() };
            let later = spec.clients.goal_mut().map(|goal| goal.vary(variation)).unwrap_or_default();
            if let ClientSpec::Simulated(application) = &mut spec.clients {
                Arc::make_mut(application).options.date.millis += later.as_millis() as i64;
            }
            let options = Options { status: status.clone(), without_observations: true, ..Options::default() };
            let run = spec.run_as_it_is(&options, &|_| {});
            let Finished { report, outcome, machine, .. } =
                run.inspect_err(|why| *failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(why.clone()))?;
            reader.include(&machine.files());

            let has_passed = report.verdict_as_simulated() == Verdict::Pass;
            match outcome {
                Some(Err(why)) => Err(why),
                Some(Ok(outcome)) if has_passed || matches!(variation.pace, Pace::Only(_)) => Ok(outcome),
                Some(Ok(_)) | None => {
                    let why = reports::failure(&report).or(report.reasons.first().cloned()).unwrap_or_default();
                    Err(format!("a run without faults did not pass: {why}"))
                }
            }
        })
    }

    /// `None` unless the check is a comparison.
    fn baseline(&self, options: &Options) -> Result<Option<Known>, String> {
        let Some((goal, comparison)) = self.clients.goal().and_then(|goal| Some((goal, goal.comparison()?))) else {
            return Ok(None);
        };
        let calm = self.without_faults().scenario;
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, found)) = known.iter().find(|(key, _)| key.0 == calm && key.1 == *goal) {
            return Ok(Some(found.clone()));
        }

        let reader = self.machine.fork();
        let failure = Arc::default();
        let settings = comparison.settings(matches!(self.clients, ClientSpec::RealTime(_)), &calm.expect.waive);
        let baseline = Baseline::learn(goal.inputs(), settings, &*self.experiment(options, &reader, &failure));
        failure.lock().unwrap_or_else(PoisonError::into_inner).take().map_or(Ok(()), Err)?;
        let found = (baseline.map(Arc::new), reader.files());
        known.insert(0, ((calm, goal.clone()), found.clone()));
        known.truncate(MAX_KNOWN);
        Ok(Some(found))
    }

    /// Withholds one input from the application, and looks whether the check notices the loss. An input can have no
    /// effect, so up to three are tried. Returns the requirement `losses` if no check has shown that it can fail.
    ///
    /// # Errors
    /// The machine could not do a run in real time.
    pub fn control(&self, options: &Options) -> Result<Option<Requirement>, String> {
        let unnoticed = |why: &str| Ok(Some(Unverified::Losses.because(why)));
        let Some(goal) = self.clients.goal().filter(|goal| goal.input_count() > 0) else { return Ok(None) };
        if self.scenario.expect.waive.iter().any(|waiver| waiver.item(Unverified::Losses).is_some()) {
            return unnoticed("");
        }

        if let Some((Ok(baseline), _)) = self.baseline(options)? {
            let experiment = self.experiment(options, &self.machine.fork(), &Arc::default());
            for input in baseline.inputs_to_withhold() {
                match baseline.control(input, &*experiment) {
                    Ok(Some(blind)) if blind.is_empty() => return Ok(None),
                    Ok(Some(blind)) => {
                        return unnoticed(&format!(
                            "In a control run, the check did not notice a lost input in {}.",
                            list(&blind)
                        ));
                    }
                    Ok(None) => {}
                    Err(why) => {
                        return unnoticed(&format!(
                            "The control run, which withholds one input, has no result: {why}."
                        ));
                    }
                }
            }
            return unnoticed(
                "In control runs that withheld one input, the final state was the same, so the check would \
                 not notice a loss.",
            );
        }
        // The count of copies finds each loss, and a comparison without a baseline already prevents a pass.
        if goal.check.is_some() || !goal.has_user_check {
            return Ok(None);
        }

        let count = goal.input_count();
        // A check that only waits for the last result would notice the last input.
        let mut inputs = vec![(count - 1) / 2, 0, count.saturating_sub(2)];
        inputs.dedup();
        for input in inputs {
            let mut spec = self.without_faults();
            spec.clients.goal_mut().into_iter().for_each(|goal| goal.withheld = Some(input));
            let report = spec.run_as_it_is(&super::without_output(options), &|_| {})?.report;
            if report
                .violations
                .iter()
                .any(|violation| [reports::OWN_CHECK, "assertions"].contains(&violation.check.as_str()))
            {
                return Ok(None);
            }
        }
        unnoticed(
            "Your check did not fail in control runs that withheld one input from the application, so it would \
             not notice a loss.",
        )
    }
}
