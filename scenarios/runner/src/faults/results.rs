//! Whether each step and each nemesis of a scenario had an effect.

use super::Faults;
use super::nemesis::Origin;
use crate::declared;
use checker::Requirement;
use checker::RequirementKind::{Fault, Nemesis};
use reports::FaultLine;
use scenarios_file::Scenario;

impl Faults<'_> {
    /// The status of each step and nemesis. `lines` is the [`Faults::account`] at the end of the run.
    pub(crate) fn results(&self, scenario: &Scenario, lines: &[FaultLine]) -> Vec<Requirement> {
        let mut by_step = vec![Vec::new(); self.steps.len()];
        for (record, line) in self.records.iter().zip(lines) {
            if let Some(index) = record.scheduled {
                by_step[index].push(line);
            }
        }

        let mut all = Vec::new();
        // For each nemesis, how many of its faults have started, and how many had an effect.
        let mut drawn = vec![(0, 0); scenario.nemesis.len()];
        for (scheduled, lines) in by_step.iter().enumerate() {
            match self.steps[scheduled].origin {
                // The runner and the control interface add steps of their own.
                Origin::Step { index } if index >= scenario.steps.len() && !self.steps[scheduled].required => {}
                Origin::Step { index } => all.push(self.result_of_step(scheduled, index, lines)),
                Origin::Nemesis { index, .. } => {
                    drawn[index].0 += u64::from(self.fired[scheduled]);
                    drawn[index].1 += u64::from(lines.iter().copied().any(FaultLine::has_effect));
                }
            }
        }

        for (index, (started, effective)) in drawn.into_iter().enumerate() {
            let name = declared::nemesis(scenario, index);
            let result = match (started, effective) {
                (0, _) => Nemesis.missing(&name, &format!("{name} never fired; try another seed or a shorter `every`")),
                (_, 0) => Nemesis.missing(&name, &format!("no fault of {name} had an effect")),
                _ => Nemesis.held(&name, effective),
            };
            all.push(result.required_if(!scenario.is_generated));
        }
        let unfinished = self.upgrades.unfinished();
        all.extend(unfinished.map(|why| Fault.missing("upgrade", &format!("fault without effect: {why}"))));
        all
    }

    /// A required step needs an effect on each of its targets. Some steps, such as `heal`, have no line.
    fn result_of_step(&self, scheduled: usize, index: usize, lines: &[&FaultLine]) -> Requirement {
        let step = &self.steps[scheduled];
        let name = declared::step(index, &step.action);
        let is_idle = !lines.iter().copied().any(FaultLine::has_effect);
        let idle = lines.iter().find(|line| if step.required { line.required && !line.has_effect() } else { is_idle });

        let the = if step.required { "the required" } else { "the optional" };
        let mut rolls =
            self.not_restarted.iter().filter(|(record, _)| self.records[**record].scheduled == Some(scheduled));
        let not_restarted = rolls.find(|(_, left)| step.required && **left > 0);
        let why = match idle {
            _ if !self.fired[scheduled] => format!("{the} {} never fired", step.action.word()),
            Some(line) => format!("{the} {} of {} had no effect", line.kind, line.target),
            None if let Some((_, left)) = not_restarted => format!(
                "the run ended before the {} had reached its last {}; raise `duration`",
                step.action.word(),
                reports::text::counted(*left as u64, "node")
            ),
            None => return Fault.held(&name, 1),
        };
        Fault.missing(&name, &format!("fault without effect: {why}")).required_if(step.required)
    }
}
