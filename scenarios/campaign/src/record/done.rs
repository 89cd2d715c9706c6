//! A finished run with its whole report.

use super::determinism::Compared;
use checker::{Requirement, RequirementKind, Requirements, Verdict};
use reports::RunReport;
use reports::Unverified::{Diverted, Retries};
use reports::kinds::KNOWN;
use scenarios_application::verdict::RESULT;
use scenarios_spec::RunSpec;
use std::time::Duration;

/// How one run of a campaign ended.
#[derive(Clone, Debug)]
pub enum Ending {
    Judged(Box<RunReport>),
    /// The runner itself panicked; the message.
    Panicked(String),
}

/// One finished run of a campaign.
#[derive(Clone, Debug)]
pub struct Done {
    /// The number of the run in its campaign.
    pub k: u64,
    pub scenario: String,
    pub seed: u64,
    pub ending: Ending,
    /// The comparison with another process, if there was one.
    pub compared: Option<Compared>,
    /// The command that runs it again.
    pub command: String,
    /// The real time that the run took.
    pub took: Duration,
}

impl Done {
    pub(crate) fn of(k: u64, spec: &RunSpec, ending: Ending, took: Duration) -> Self {
        let (scenario, seed, command) = (spec.scenario.name.clone(), spec.seed, spec.command());
        Done { k, scenario, seed, ending, compared: None, command, took }
    }

    /// Whether the run had the expected verdict apart from the gaps that only a whole campaign decides, and was the
    /// same in another process if it was repeated.
    #[must_use]
    pub fn is_good(&self) -> bool {
        let Ending::Judged(report) = &self.ending else { return false };
        // Another seed can fire the nemesis. A missing check or waiver must not end a hunt, and the campaign lists it.
        let of_run = |listed: Requirement| {
            let is_of_campaign =
                matches!(listed.kind, RequirementKind::Nemesis | RequirementKind::Fidelity) || listed.name == RESULT;
            // The user needs the run in which a result has differed, to decide whether that is a bug.
            let is_difference =
                |waiver: reports::Waiver| [Retries, Diverted].iter().any(|kind| waiver.item(*kind).is_some());
            let has_differed = !report.run.faults.is_empty() && listed.name.parse().is_ok_and(is_difference);
            listed.required_if(!is_of_campaign || has_differed)
        };
        let expected = report.requirements().into_iter().map(of_run).collect::<Requirements>().exit_code() == 0;
        expected && !matches!(self.compared, Some(Compared::Different { .. }))
    }

    /// The verdict, `non-deterministic` or `panic`.
    #[must_use]
    pub fn verdict(&self) -> String {
        match (&self.compared, &self.ending) {
            (Some(Compared::Different { .. }), _) => Verdict::NonDeterministic.to_string(),
            (_, Ending::Judged(report)) => report.verdict.to_string(),
            (_, Ending::Panicked(_)) => "panic".to_owned(),
        }
    }

    /// The check that was violated first, a known bug of Apache Kafka, or the reason of any other result. Together with the scenario it identifies a failure.
    #[must_use]
    pub fn check(&self) -> String {
        if matches!(self.compared, Some(Compared::Different { .. })) {
            return "non-deterministic".to_owned();
        }
        match &self.ending {
            Ending::Panicked(_) => "panic".to_owned(),
            Ending::Judged(report) if report.verdict == Verdict::Violation => {
                let known = report.run.kafka.as_ref().and_then(|kafka| kafka.known_bug.as_ref());
                let check = reports::first_check(report).unwrap_or("violation");
                let group = reports::first_group(report).map(|group| format!(": {group}")).unwrap_or_default();
                known.map_or_else(|| format!("{check}{group}"), |bug| format!("{KNOWN}{bug}"))
            }
            Ending::Judged(report) => match report.reasons.first() {
                Some(reason) => format!("{}: {}", report.verdict, without_numbers(reason)),
                None => format!("{}, expected: {}", report.verdict, report.expected),
            },
        }
    }

    /// The scenario and [`Done::check`].
    #[must_use]
    pub fn signature(&self) -> String {
        format!("{} / {}", self.scenario, self.check())
    }

    /// The command that runs this again.
    #[must_use]
    pub fn reproduce(&self) -> String {
        self.command.clone()
    }
}

/// Replaces numbers by `#`: they differ between runs with the same failure.
fn without_numbers(reason: &str) -> String {
    let mut text = String::with_capacity(reason.len());
    for c in reason.chars() {
        match c {
            _ if !c.is_ascii_digit() => text.push(c),
            _ if !text.ends_with('#') => text.push('#'),
            _ => {}
        }
    }
    text
}
