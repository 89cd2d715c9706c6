//! The scenarios of a plan in turn, as the source of `trial explore`.

use crate::engine::Source;
use crate::plan::{Identity, Plan};
use crate::record::Record;
use reports::text::counted;
use scenarios_application::Finished;
use scenarios_spec::{ClientSpec, RunSpec};

/// One of the scenarios can be the swarm.
pub struct Scenarios {
    pub plan: Plan,
    pub clients: ClientSpec,
}

/// `20 runs over 2 scenarios`
fn describe(plan: &Plan) -> String {
    let runs = plan.own_runs().map_or_else(|| "runs".to_owned(), |runs| counted(runs, "run"));
    match &plan.scenarios[..] {
        [only] if only.has_only_storms() => format!("{runs} of generated stress scenarios"),
        [only] if only.is_swarm() => format!("{runs} of the swarm"),
        _ if plan.seed.is_some() => format!("{runs} with a power loss each"),
        all => format!("{runs} over {}", counted(all.len() as u64, "scenario")),
    }
}

impl Source for Scenarios {
    fn spec(&self, k: u64) -> RunSpec {
        RunSpec { clients: self.clients.clone(), ..self.plan.spec(k) }
    }

    fn description(&self, _: &Identity) -> String {
        describe(&self.plan)
    }

    fn arguments(&self) -> String {
        if let ClientSpec::Simulated(application) = &self.clients { application.arguments() } else { String::new() }
    }

    fn clients(&self) -> ClientSpec {
        self.clients.clone()
    }

    fn complete(&self, record: &mut Record, _: &RunSpec, _: Option<Finished>) {
        record.drawn = self.plan.run(record.k).0.is_swarm();
    }
}
