//! A campaign as JSON, as reports/schemas/explore.v1.json describes it.

use super::summary::smallest;
use super::{Failure, Results, Summary};
use crate::plan::{Faults, Plan};
use reports::changes::Changes;
use reports::{Seed, Slow};
use serde_json::{Value, json};
use std::path::Path;

const SCHEMA: &str = "kafka-trial/explore/v1";

impl Results {
    /// The results without their verdict.
    pub(crate) fn json(&self) -> Value {
        let Results { plan, summary, folders, .. } = self;
        let (repeated, different) = summary.totals.repeated;
        let slow =
            |(wait, command): &(Slow, String)| json!({ "runs": summary.slow.0, "worst": wait, "reproduce": command });
        let group = |failure: &Failure| {
            let run = &failure.run;
            let mut group = json!({
                "signature": failure.signature,
                "check": failure.check,
                "count": failure.count,
                "folder": folders.get(&failure.signature),
                "smallest": smallest(folders, failure),
                "witness": {
                    "scenario": run.scenario,
                    "seed": Seed(run.seed),
                    "fingerprint": run.fingerprint,
                    "events": run.events,
                    "why": run.why,
                    "reproduce": run.reproduce,
                },
            });
            if !run.faults.is_empty() {
                group["witness"]["faults"] = run.faults.clone().into();
            }
            if let Some(line) = summary.test_fix(failure) {
                group["test_fix"] = line.into();
            }
            match plan.properties().faults {
                Faults::OfScenarios => {}
                Faults::AimedAtApplication => group["rate"] = run.rate.clone(),
            }
            group
        };
        json!({
            "schema": SCHEMA,
            "campaign": Seed(plan.campaign),
            "shard": [plan.shard.0, plan.shard.1],
            "bug": plan.bug,
            "scenarios": plan.scenarios,
            "scenarios_without_run": plan.without_run(&summary.finished),
            "runs": summary.totals.runs,
            "verdicts": summary.totals.verdicts,
            "failures": summary.failures.values().map(group).collect::<Vec<_>>(),
            "kinds": summary.tally.kinds(),
            "slow": summary.slow.1.as_ref().map(slow),
            "assumptions": reports::notes_json(&summary.notes),
            "changed_methods": summary.changes(plan).as_ref().map(Changes::json),
            "swarm": (summary.totals.drawn > 0).then(|| json!({
                "runs": summary.totals.drawn,
                "inconclusive_runs": summary.inconclusive_runs(),
                "over_budget_runs": summary.over_budget,
                "inconclusive_share": summary.inconclusive_share(),
                "inconclusive_seeds": summary.inconclusive_seeds,
                "inconclusive": summary.inconclusive.values().map(group).collect::<Vec<_>>(),
            })),
            "faults": summary.all_faults(),
            "faults_never_at_work": summary.never_met_work(),
            "cases": summary.totals.cases,
            "account": summary.totals.impact.json(),
            "accounts": summary.totals.impacts.iter().map(|(scenario, impacts)| json!({
                "scenario": scenario,
                "setting": plan.compared.iter().find(|(_, name)| name == scenario).map(|(setting, _)| setting),
                "account": impacts.json(),
            })).collect::<Vec<_>>(),
            "not_judged": summary.totals.not_judged,
            "passed_with_findings": summary.totals.passed_with_findings,
            "allowed": summary.totals.allowed.iter().map(|(reason, allowed)| json!({
                "reason": reason,
                "runs": allowed.runs,
                "summary": allowed.summary(reason),
            })).collect::<Vec<_>>(),
            "turned_off": summary.totals.turned_off.iter().map(|((scenario, check), why)| json!({
                "scenario": scenario,
                "check": check,
                "why": why,
            })).collect::<Vec<_>>(),
            "marks": summary.totals.marks,
            "reach": summary.totals.reach.json(),
            "assertions_never_held": summary.never_held().collect::<Vec<_>>(),
            "compared": { "equal": repeated - different, "different": different, "failed": summary.not_compared.0 },
            "interrupted": self.is_interrupted || !self.unfinished_shards.is_empty(),
            "missing_shards": self.missing_shards,
            "unfinished_shards": self.unfinished_shards,
        })
    }
}

/// The JSON of a campaign whose runs took place in this process.
pub fn campaign_json(plan: &Plan, summary: &Summary) -> Value {
    let mut results = Results::new(plan.identity(), Path::new(""));
    results.summary = summary.clone();
    let mut json = results.json();
    results.report().add_verdict_to(&mut json);
    json
}
