//! The ways to make a scenario smaller. Candidates may be invalid: the parser decides.

use scenarios_file::{ClientKind, Field, Node, Scenario, SimDuration, Step, Target, Trigger};
use std::time::Duration;

/// These fields are lowered but never removed, because their defaults may be larger.
const SIZES: [&str; 5] = ["duration", "brokers", "controllers", "replication-factor", "rate"];
/// With fewer records per second, a run is hardly cheaper and fails less often.
const LOWEST_RATE: u64 = 20;
const SECOND: Duration = Duration::from_secs(1);

/// Changes to one document that can be made in any combination.
pub(super) struct Edits {
    document: Node,
    clients: ClientKind,
    /// Paths in the order of the file, and their new values. `None` removes the field.
    edits: Vec<(Vec<usize>, Option<Node>)>,
}

impl Edits {
    fn new(document: Node, edits: Vec<(Vec<usize>, Option<Node>)>) -> Self {
        // Only the scenario of an application can name groups and topics that it does not define.
        let clients = if document.scenario().is_some() { ClientKind::Own } else { ClientKind::Outside };
        Edits { document, clients, edits }
    }

    fn removing(document: Node, select: impl Fn(&Field<'_>) -> bool) -> Self {
        let edits = document.fields().into_iter().filter(select).map(|field| (field.path, None)).collect();
        Edits::new(document, edits)
    }

    fn replacing(document: Node, replace: impl Fn(&Field<'_>) -> Option<Node>) -> Self {
        let edit = |field: Field<'_>| replace(&field).map(|value| (field.path, Some(value)));
        let edits = document.fields().into_iter().filter_map(edit).collect();
        Edits::new(document, edits)
    }

    /// Drops the edits that are invalid alone, such as removing a required field. They would spoil every combination.
    fn valid(mut self) -> Self {
        let valid = (0..self.count()).filter(|index| self.apply(&[*index]).is_some());
        self.edits = valid.map(|index| self.edits[index].clone()).collect();
        self
    }

    pub(super) fn count(&self) -> usize {
        self.edits.len()
    }

    /// The scenario after the edits with these indexes; `None` if it is invalid.
    pub(super) fn apply(&self, chosen: &[usize]) -> Option<Scenario> {
        let mut document = self.document.clone();
        for (_, (path, value)) in self.edits.iter().enumerate().rev().filter(|(index, _)| chosen.contains(index)) {
            document.set(path, value.clone());
        }
        scenarios_file::parse_for(self.clients, "", &document.to_toml()).ok()
    }
}

/// Removes steps that are not required.
pub(super) fn steps(scenario: &Scenario) -> Edits {
    Edits::removing(Node::full(scenario), |field| {
        field.section == "step" && matches!(field.path[..], [_, index] if !scenario.steps[index].required)
    })
}

/// Removes whole tables, such as `[[workload]]`.
pub(super) fn tables(scenario: &Scenario, section: &str) -> Edits {
    Edits::removing(Node::full(scenario), |field| field.section == section && field.path.len() == 2).valid()
}

/// Gives the fields of these sections their defaults, and removes items of their lists.
pub(super) fn fields(scenario: &Scenario, sections: &[&str]) -> Edits {
    let is_removed = |field: &Field<'_>| {
        let is_kept = SIZES.contains(&field.key)
            || (field.key == "allowed" && scenario.expect.allowed == scenarios_file::Allowed::Counted)
            || matches!(field.key, "required" | "verdict" | "model" | "one-in" | "sites");
        sections.contains(&field.section) && matches!(field.value, Node::Text(_) | Node::Literal(_)) && !is_kept
    };
    Edits::removing(Node::short(scenario), is_removed).valid()
}

/// Halves the counts of topics, workloads and steps that differ from their defaults.
pub(super) fn counts(scenario: &Scenario) -> Edits {
    let halve = |field: &Field<'_>| {
        let ("topic" | "workload" | "step", Node::Literal(number)) = (field.section, field.value) else { return None };
        // A lower value of one of Kafka's keys is not simpler.
        let count = number
            .parse::<u64>()
            .ok()
            .filter(|count| *count > 2 && !field.key.contains('.') && field.key != "one-in")?;
        Some(Node::Literal(count.div_ceil(2).to_string()))
    };
    Edits::replacing(Node::short(scenario), halve).valid()
}

pub(super) fn rates(scenario: &Scenario) -> Edits {
    Edits::replacing(Node::full(scenario), |field| {
        let ("workload", Node::Text(text)) = (field.section, field.value) else { return None };
        let (count, unit) = text.split_once('/')?;
        let period = format!("1{unit}").parse::<SimDuration>().ok()?;
        let rate = count.parse::<u64>().ok()?.checked_mul(1_000_000_000)?.checked_div(period.nanos())?;
        (rate > LOWEST_RATE).then(|| Node::Text(format!("{}/s", (rate / 5).max(LOWEST_RATE))))
    })
}

/// Rounds the times in steps to a number of significant digits.
pub(super) fn rounded(scenario: &Scenario, digits: u32) -> Edits {
    Edits::replacing(Node::full(scenario), |field| {
        let nanos = field.value.time().filter(|_| field.section == "step")?.nanos();
        let unit = 10u64.pow((nanos.checked_ilog10()? + 1).saturating_sub(digits)).min(1_000_000_000);
        let rounded = (nanos + unit / 2) / unit * unit;
        (rounded != nanos).then(|| Node::Text(SimDuration::from_nanos(rounded).to_string()))
    })
}

pub(super) fn time_of(step: &Step) -> Option<Duration> {
    if let Trigger::At(at) = &step.trigger { Some(at.0) } else { None }
}

/// The scenario with the steps whose index is selected.
pub(super) fn with_steps(scenario: &Scenario, keep: impl Fn(usize) -> bool) -> Scenario {
    let steps = scenario.steps.iter().enumerate().filter(|(index, _)| keep(*index));
    Scenario { steps: steps.map(|(_, step)| step.clone()).collect(), ..scenario.clone() }
}

/// Runs that end in the second after each of these times. Those that are not shorter are left out.
pub(super) fn ending_after(scenario: &Scenario, times: impl IntoIterator<Item = Duration>) -> Vec<Scenario> {
    let ends = times.into_iter().map(|time| SimDuration::from_secs(time.as_secs() + 1));
    let cut = |end: SimDuration| {
        let mut cut = with_steps(scenario, |index| time_of(&scenario.steps[index]).is_none_or(|at| at < end.0));
        cut.expect.by.retain(|time, _| *time <= end);
        cut.run.duration = end;
        cut
    };
    ends.filter(|end| *end < scenario.run.duration).map(cut).collect()
}

/// Runs that leave out most or half of the time before a step.
pub(super) fn earlier(scenario: &Scenario) -> Vec<Scenario> {
    let mut times: Vec<Duration> = scenario.steps.iter().filter_map(time_of).chain([Duration::ZERO]).collect();
    times.sort();
    let mut candidates = Vec::new();
    for (&from, &to) in times.iter().zip(&times[1..]) {
        let gap = (to - from).as_secs();
        for saved in [gap.saturating_sub(2), gap / 2].map(Duration::from_secs).into_iter().filter(|one| *one > SECOND) {
            let mut candidate = scenario.clone();
            candidate.run.duration.0 = scenario.run.duration.0.saturating_sub(saved);
            for step in &mut candidate.steps {
                if let Some(at) = time_of(step).filter(|at| *at >= to) {
                    step.trigger = Trigger::At(SimDuration(at - saved));
                }
            }
            candidates.push(candidate);
        }
    }
    candidates
}

/// Smaller clusters. Steps that name a removed node get the last one that remains.
pub(super) fn fewer_nodes(scenario: &Scenario) -> Vec<Scenario> {
    if !scenario.cluster.software.is_configured_by_scenario() {
        return Vec::new();
    }
    let (brokers, controllers) = (scenario.cluster.brokers, scenario.cluster.controllers);
    let below = |count: u32| [1, 3, count.saturating_sub(1)].into_iter().filter(move |one| (1..count).contains(one));
    let quorums = below(controllers).filter(|fewer| fewer % 2 == 1).map(|fewer| (brokers, fewer));
    let resize = |(brokers, controllers): (u32, u32)| {
        let mut candidate = scenario.clone();
        (candidate.cluster.brokers, candidate.cluster.controllers) = (brokers, controllers);
        for topic in &mut candidate.topics {
            topic.replication_factor = topic.replication_factor.min(brokers);
        }
        for target in targets(&mut candidate) {
            match target {
                Target::Controller(number) if controllers > 0 => *number = controllers.min(*number),
                Target::Broker(number) | Target::Controller(number) => *number = brokers.min(*number),
                _ => {}
            }
        }
        candidate
    };
    quorums.chain(below(brokers).map(|fewer| (fewer, controllers))).map(resize).collect()
}

pub(super) fn targets(scenario: &mut Scenario) -> impl Iterator<Item = &mut Target> {
    scenario.steps.iter_mut().flat_map(|step| step.action.targets_mut())
}

/// Scenarios with a role in place of the node that the `index`-th target names. Roles in `log` come first.
pub(super) fn with_role(scenario: &Scenario, index: usize, log: Option<&str>) -> Vec<Scenario> {
    let replicas = |log: &str| [format!("leader({log})"), format!("follower({log}, 1)"), format!("follower({log}, 2)")];
    let mut roles = Vec::new();
    match targets(&mut scenario.clone()).nth(index) {
        Some(Target::Controller(_)) if scenario.cluster.controllers != 1 => roles.push("active-controller".to_owned()),
        Some(Target::Broker(_)) if scenario.cluster.brokers > 1 => {
            roles.extend(log.into_iter().flat_map(replicas));
            roles.extend(scenario.memberships().map(|(_, one)| format!("coordinator(group {})", one.group)));
            let producers = scenario.workloads.iter().filter_map(|workload| workload.transactional());
            roles.extend(producers.map(|one| format!("coordinator(transaction {}-1)", one.id)));
            roles.extend(scenario.topics.iter().take(1).flat_map(|topic| replicas(&format!("{}-0", topic.name))));
        }
        _ => {}
    }
    let replace = |role: &String| {
        let mut candidate = scenario.clone();
        *targets(&mut candidate).nth(index)? = role.parse().ok()?;
        Some(candidate)
    };
    roles.iter().filter_map(replace).collect()
}
