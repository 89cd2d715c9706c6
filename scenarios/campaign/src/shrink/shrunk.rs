//! The result of shrinking: as a file, as text and as JSON.

use super::Job;
use super::outcome::{Ending, Outcome};
use broker_planted::Bug;
use reports::text::{counted, list, seconds, wrapped};
use scenarios_file::{Node, Scenario};
use scenarios_spec::{ClientSpec, RunSpec};
use serde::Serialize;
use serde_json::{Value, json};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub const FILE: &str = "smallest.toml";
/// The result is measured with the seeds from 1 to this number.
pub(super) const SEEDS: u64 = 20;

/// Why the search ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum End {
    Finished,
    Budget,
    Interrupted,
}

/// The size of a scenario without nemeses.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct Size {
    faults: u64,
    workloads: u64,
    /// Kafka's keys in the cluster and its topics.
    settings: u64,
    nodes: u64,
    duration_ms: u64,
}

impl Size {
    pub(super) fn of(scenario: &Scenario) -> Self {
        let of_topics: usize = scenario.topics.iter().map(|topic| topic.config.len()).sum();
        Size {
            faults: scenario.steps.len() as u64,
            workloads: scenario.workloads.len() as u64,
            settings: (scenario.cluster.config.len() + of_topics) as u64,
            nodes: scenario.cluster.node_ids().count() as u64,
            duration_ms: scenario.run.duration.nanos() / 1_000_000,
        }
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts =
            [(self.faults, "fault"), (self.workloads, "workload"), (self.settings, "setting"), (self.nodes, "node")];
        let counts = counts.map(|(count, noun)| counted(count, noun)).join(", ");
        write!(f, "{counts}, {}", seconds(Duration::from_millis(self.duration_ms)))
    }
}

/// The smallest failing run that was found, and what was measured about it.
#[derive(Clone)]
pub struct Shrunk {
    pub scenario: Scenario,
    /// A seed with which it fails.
    pub(super) seed: u64,
    pub(super) bug: Option<Bug>,
    clients: ClientSpec,
    pub(super) outcome: Outcome,
    original_name: String,
    original_seed: u64,
    original_size: Size,
    pub(super) runs: u64,
    /// In events, like `budget`.
    pub(super) spent: u64,
    pub(super) budget: u64,
    pub(super) end: End,
    /// The runs with other seeds. There are fewer than [`SEEDS`] if the search ended early.
    pub(super) seeds: Vec<Ending>,
    /// The run without each step, as far as it was measured.
    pub(super) without_steps: Vec<Option<Ending>>,
    pub(super) without_bug: Option<Ending>,
    /// The number of seeds that were tried on the milder disk in vain.
    pub(super) spared_on_ordered_disk: u64,
}

impl Shrunk {
    pub(super) fn new(job: &Job<'_>, original_size: Size, outcome: Outcome) -> Self {
        Shrunk {
            scenario: job.spec.scenario.clone(),
            seed: job.spec.seed,
            bug: job.spec.bug,
            clients: job.spec.clients.clone(),
            original_name: job.spec.scenario.name.clone(),
            original_seed: job.spec.seed,
            original_size,
            runs: 1,
            spent: outcome.events,
            budget: outcome.events.saturating_mul(job.runs),
            outcome,
            end: End::Finished,
            seeds: Vec::new(),
            without_steps: Vec::new(),
            without_bug: None,
            spared_on_ordered_disk: 0,
        }
    }

    pub fn size(&self) -> Size {
        if self.scenario.nemesis.is_empty() { Size::of(&self.scenario) } else { self.original_size }
    }

    /// `37 runs, 12% of the budget`
    pub fn effort(&self) -> String {
        format!("{}, {}% of the budget", counted(self.runs, "run"), self.spent * 100 / self.budget.max(1))
    }

    fn check(&self) -> &str {
        self.outcome.ending.check().unwrap_or_default()
    }

    fn count_seeds(&self, ending: &Ending) -> usize {
        self.seeds.iter().filter(|one| *one == ending).count()
    }

    /// The action of each step, and how the run ends without it.
    fn faults(&self) -> impl Iterator<Item = (&str, Option<&Ending>)> {
        let steps = self.scenario.steps.iter().enumerate();
        steps.map(|(index, step)| (step.action.word(), self.without_steps.get(index).and_then(Option::as_ref)))
    }

    /// What was measured, in sentences.
    pub(super) fn claims(&self) -> Vec<String> {
        let (tried, same) = (self.seeds.len(), self.count_seeds(&self.outcome.ending));
        let failed = self.seeds.iter().filter(|one| one.check().is_some()).count();
        let others =
            [(failed - same, "another violation"), (tried - failed - self.count_seeds(&Ending::Pass), "inconclusive")];
        let others: Vec<_> =
            others.iter().filter(|(count, _)| *count > 0).map(|(count, how)| format!("{how}: {count}")).collect();
        let others = if others.is_empty() { String::new() } else { format!(" ({})", others.join(", ")) };
        let verb = if same == 1 { "fails" } else { "fail" };
        let mut claims = vec![match tried {
            0 => "Other seeds were not measured.".to_owned(),
            _ => format!("{same} of {} {verb} in this way{others}.", counted(tried as u64, "seed")),
        }];
        claims.extend(self.claims_about_faults());
        claims.extend(super::disk_models::claim(&self.scenario, self.spared_on_ordered_disk));
        if let (Some(bug), Some(ending)) = (self.bug, &self.without_bug) {
            claims.push(format!("Without the planted bug {}, the run {}.", bug.id(), phrase(ending)));
        }
        match self.end {
            End::Finished => {}
            End::Budget => claims.push("The budget ran out. Shrink the file again to continue.".to_owned()),
            End::Interrupted => claims.push("Shrinking was interrupted. Shrink the file again to continue.".to_owned()),
        }
        claims
    }

    fn claims_about_faults(&self) -> Vec<String> {
        let (mut claims, mut needed, mut unmeasured) = (Vec::new(), Vec::new(), self.size().faults);
        for (index, (word, ending)) in self.faults().enumerate() {
            let step = format!("step {} ({word})", index + 1);
            match ending {
                Some(Ending::Pass) => needed.push(step),
                Some(ending) => claims.push(format!("Without {step}, the run {}.", phrase(ending))),
                None => continue,
            }
            unmeasured = unmeasured.saturating_sub(1);
        }
        if unmeasured > 0 {
            claims.push(format!("For {}, the run without it was not measured.", counted(unmeasured, "fault")));
        }
        match (claims.is_empty(), needed.len()) {
            (true, 0) => claims.push("The run fails without any fault.".to_owned()),
            (true, 1) => claims.push("The remaining fault is needed: without it, the run passes.".to_owned()),
            (true, _) => {
                claims.push("Each remaining fault is needed: if any one is removed, the run passes.".to_owned());
            }
            (false, 0) => {}
            (false, 1) => claims.insert(0, format!("The run passes without {}.", list(&needed))),
            (false, _) => claims.insert(0, format!("The run passes if any one of {} is removed.", list(&needed))),
        }
        claims
    }

    pub(super) fn to_toml(&self) -> String {
        let bug = self.bug.map(|bug| format!(", with the planted bug {}", bug.id())).unwrap_or_default();
        let origin = format!("Shrunk from {}, seed {:016x}{bug}.", self.original_name, self.original_seed);
        let story = [self.outcome.what.clone(), origin, self.claims().join(" ")];
        let story = story.map(|text| wrapped(&text.replace(char::is_control, " "), 0));
        let comment: Vec<_> =
            story.iter().flat_map(|text| text.lines()).map(|line| format!("# {}\n", line.trim())).collect();
        let mut scenario = self.scenario.clone();
        scenario.run.seed = Some(self.seed);
        format!("{}\n{}", comment.concat(), Node::saved(&scenario).to_toml())
    }

    /// Writes or replaces [`FILE`] in one step, and returns its path.
    pub fn save(&self, dir: &Path) -> std::io::Result<PathBuf> {
        let (path, partial) = (dir.join(FILE), dir.join(format!("{FILE}.{}", std::process::id())));
        std::fs::create_dir_all(dir)?;
        std::fs::write(&partial, self.to_toml())?;
        std::fs::rename(&partial, &path)?;
        Ok(path)
    }

    /// The command that runs the saved file.
    pub fn command(&self, file: &Path) -> String {
        self.spec(file).command()
    }

    fn spec(&self, file: &Path) -> RunSpec {
        let spec = RunSpec::new(&file.to_string_lossy(), self.scenario.clone(), self.seed);
        RunSpec { bug: self.bug, clients: self.clients.clone(), ..spec }
    }

    /// The report for people.
    pub fn text(&self, file: &Path) -> String {
        let indented = |text: &String| wrapped(text, 2).trim_end().to_owned();
        let mut lines = vec![
            format!("SHRUNK  {} · seed {:016x} · {}", self.original_name, self.original_seed, self.check()),
            indented(&self.outcome.what),
            format!("  from  {}", self.original_size),
            format!("  to    {} ({})", self.size(), self.effort()),
        ];
        lines.extend(self.claims().iter().map(indented));
        lines.push(format!("Smallest     {}", file.display()));
        lines.push(format!("Run again    {}", self.command(file)));
        let (failed, runs) = (self.count_seeds(&self.outcome.ending) as u64, self.seeds.len() as u64);
        lines.extend(
            crate::record::FixTest::of(&self.spec(file))
                .map(|test| format!("Test a fix   {}", test.line(failed, runs))),
        );
        lines.join("\n")
    }

    pub fn json(&self, file: &Path) -> Value {
        let ending = |ending: &Ending| match ending {
            Ending::Pass => json!({ "verdict": "pass" }),
            Ending::Inconclusive(why) => json!({ "verdict": "inconclusive", "reason": why }),
            Ending::Violation { check, .. } => json!({ "verdict": "violation", "check": check }),
        };
        let faults = self.faults().map(|(word, without)| json!({ "kind": word, "without": without.map(ending) }));
        json!({
            "schema": "kafka-trial/shrink/v1",
            "scenario": self.original_name,
            "original_seed": format!("{:016x}", self.original_seed),
            "bug": self.bug.map(Bug::id),
            "check": self.check(),
            "file": file.to_string_lossy(),
            "seed": format!("{:016x}", self.seed),
            "fingerprint": format!("{:032x}", self.outcome.fingerprint),
            "reproduce": self.command(file),
            "original": self.original_size,
            "smallest": self.size(),
            "seeds": {
                "tried": self.seeds.len(),
                "failed": self.count_seeds(&self.outcome.ending),
                "passed": self.count_seeds(&Ending::Pass),
            },
            "faults": faults.collect::<Vec<_>>(),
            "without_bug": self.without_bug.as_ref().map(ending),
            "runs": self.runs,
            "spent_events": self.spent,
            "budget_events": self.budget,
            "end": self.end,
        })
    }
}

fn phrase(ending: &Ending) -> String {
    match ending {
        Ending::Pass => "passes".to_owned(),
        Ending::Inconclusive(why) => format!("is inconclusive ({why})"),
        Ending::Violation { check, .. } => format!("fails {check}"),
    }
}
