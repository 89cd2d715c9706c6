//! Keeps a limit of `[expect] at-most` from passing only because our default of a timer is short.
//!
//! A sum of timers would be a guess: a longer one can lose against another, or cause a further wait. So the seed runs again.

use super::{ClientSpec, RunSpec};
use checker::RequirementKind;
use reports::account::Entry;
use reports::text::list;
use reports::{AT_MOST, RunReport};
use scenarios_file::{Limit, Timer};
use scenarios_runner::phases::Options;

impl RunSpec {
    /// Whether a timer is known to have ended a wait, or may have had a part in one without a known cause.
    fn may_decide(&self, timer: &Timer, entry: &Entry) -> bool {
        let mut links = entry.why.iter().flat_map(|why| why.links());
        if links.any(|link| link.timer.as_deref() == Some(timer.key)) {
            return true;
        }

        // A session can be half over when the wait begins.
        let wait = entry.longest();
        match self.scenario.expect.at_most.get(&entry.kind.key()) {
            Some(Limit::Time(limit)) => {
                wait >= timer.short.0 / 2 && wait + timer.production.0 > limit.0 + timer.short.0
            }
            _ => false,
        }
    }

    /// Makes a pass inconclusive if its seed exceeds a limit with production's timers.
    pub(super) fn confirm_limits(&self, report: &mut RunReport, options: &Options) -> Result<(), String> {
        // No seed repeats clients in real time. They have their own timers.
        let can_repeat = matches!(self.clients, ClientSpec::Workloads | ClientSpec::Simulated(_));
        // A gate can tolerate other violations.
        let has_held =
            report.timeline.gaps.is_empty() && report.violations.iter().all(|violation| violation.check != AT_MOST);
        if !has_held || self.scenario.expect.at_most.is_empty() || !can_repeat {
            return Ok(());
        }
        let account = report.account();
        let mut timers = self.scenario.short_timers();
        timers
            .retain(|timer| account.entries.iter().chain(&account.ordinary).any(|entry| self.may_decide(timer, entry)));
        if timers.is_empty() {
            return Ok(());
        }

        let mut twin = self.without_inspectors();
        twin.scenario.use_production_defaults();
        let other = twin.run_as_it_is(&super::without_output(options), &|_| {})?.report;

        let is_measured = other.checks.iter().any(|check| check.id == AT_MOST && check.not_judged.is_empty());
        let result = match other.violations.iter().find(|violation| violation.check == AT_MOST) {
            Some(excess) => excess.evidence[0].as_str(),
            None if is_measured => return Ok(()),
            None => "the run could not measure them",
        };
        let values = timers
            .iter()
            .map(|timer| format!("`{}` ({} here, {} in production)", timer.field, timer.short, timer.production));
        let values = list(&values.collect::<Vec<_>>());
        let gap =
            format!("the limits held only with our short defaults, such as {values}. With production's, {result}");
        report.timeline.requirements.add(RequirementKind::Limit.missing("production-defaults", &gap));
        report.conclude();
        Ok(())
    }
}
