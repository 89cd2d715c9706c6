//! Turns a scenario and a seed into a schedule. The same seed gives the same schedule on any machine.
//!
//! 1. Steps: targets such as `any broker` are drawn. A step at a fixed time takes from the fault budget. A step that waits
//!    for a predicate or an event does not, because its time is unknown.
//! 2. Each nemesis draws its moments and durations up to the end of the run.
//! 3. In order of time, each moment draws one of the nodes that the budget allows. If it allows none, the moment is skipped.

use super::budget::{Away, FaultBudget, Hold};
use super::schedule::{Origin, Schedule, ScheduledStep};
use broker_types::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use scenarios_file::*;
use std::collections::BTreeSet;

/// The limit for one rule in one run.
pub(crate) const MAX_DRAWS: usize = 1_000;
/// The shortest gap between two draws. No fault starts this close to the end of the run.
const SHORTEST_NANOS: u64 = 1_000_000;
/// A range is wide if its maximum is at least this many times its minimum.
const WIDE: u64 = 100;
/// An estimate of how long a node is away during a controlled shutdown and a start.
const RESTART_NANOS: u64 = 5_000_000_000;

/// Makes every random decision of the schedule. `stream` returns the random numbers for a name. Each step and each rule has
/// its own, so that adding one to a file does not change the others.
#[must_use]
pub fn resolve(scenario: &Scenario, mut stream: impl FnMut(&str) -> ChaCha8Rng) -> Schedule {
    let end = scenario.run.duration.nanos();
    let mut budget = FaultBudget::of(scenario);
    let mut timed: Vec<(u64, ScheduledStep)> = Vec::new();
    let mut waiting = Vec::new();
    for (index, step) in scenario.steps.iter().enumerate() {
        let mut action = step.action.clone();
        draw_targets(&mut action, &scenario.cluster, &mut stream(&format!("step/{index}")));
        let scheduled = ScheduledStep {
            trigger: step.trigger.clone(),
            action,
            required: step.required,
            origin: Origin::Step { index },
        };
        match &step.trigger {
            Trigger::At(at) => {
                if let Some(hold) = hold_of_step(&scheduled.action, at.nanos(), end, &scenario.cluster) {
                    budget.take(hold);
                }
                timed.push((at.nanos(), scheduled));
            }
            Trigger::When(_) | Trigger::On(_) => waiting.push(scheduled),
        }
    }
    let mut rules = Vec::new();
    let mut moments = Vec::new();
    let mut exhausted = Vec::new();
    for (index, rule) in scenario.nemesis.iter().enumerate() {
        let Pool { word, nodes, every, lasts, .. } = rule.pool();
        let mut rng = stream(&format!("nemesis/{index}/{word}"));
        let mut at = 0u64;
        for draw in 0..MAX_DRAWS {
            at = at.saturating_add(draw_range(&mut rng, every).max(SHORTEST_NANOS));
            let lasts = lasts.map(|range| draw_range(&mut rng, range).min(end.saturating_sub(at)));
            if at.saturating_add(SHORTEST_NANOS) > end {
                break;
            }
            moments.push((at, index, draw, lasts));
            if draw + 1 == MAX_DRAWS && at.saturating_add(every.max.nanos()) < end {
                exhausted.push((index, SimDuration::from_nanos(at)));
            }
        }
        rules.push((rule, pool(nodes, &scenario.cluster), rng));
    }
    moments.sort();
    for (at, index, draw, lasts) in moments {
        let (rule, pool, rng) = &mut rules[index];
        let moment = Moment { rule, at, lasts, end, cluster: &scenario.cluster };
        if let Some(action) = moment.draw(pool, rng, &mut budget) {
            let back = lasts.map(|lasts| at + lasts).filter(|back| *back < end).zip(action.comeback());
            for (at, action) in [(at, action)].into_iter().chain(back) {
                let (trigger, origin) = (Trigger::At(SimDuration::from_nanos(at)), Origin::Nemesis { index, draw });
                timed.push((at, ScheduledStep { trigger, action, required: false, origin }));
            }
        }
    }
    // The sort is stable: at the same time, steps of the file come before draws.
    timed.sort_by_key(|(at, _)| *at);
    Schedule { steps: timed.into_iter().map(|(_, step)| step).chain(waiting).collect(), exhausted }
}

/// The indexes of the nemeses that the fault budget forbids even while no other fault is active.
pub(crate) fn forbidden(scenario: &Scenario) -> Vec<usize> {
    let end = scenario.run.duration.nanos();
    let is_forbidden = |rule: &NemesisRule| {
        let Pool { nodes, lasts, .. } = rule.pool();
        let moment =
            Moment { rule, at: 0, lasts: lasts.map(|range| range.min.nanos()), end, cluster: &scenario.cluster };
        // The random numbers only choose among the allowed nodes.
        let mut rng = sim::Seed(0).stream("budget");
        moment.draw(&pool(nodes, &scenario.cluster), &mut rng, &mut FaultBudget::of(scenario)).is_none()
    };
    (0..scenario.nemesis.len()).filter(|index| is_forbidden(&scenario.nemesis[*index])).collect()
}

/// Uniform from 0 to `bound`, exclusive; 0 if `bound` is 0.
fn draw_below(rng: &mut ChaCha8Rng, bound: u64) -> u64 {
    u64::try_from((u128::from(rng.next_u64()) * u128::from(bound)) >> 64).unwrap_or(0)
}

/// Uniform, except in a wide range: there, each doubling is equally likely, or else short times would never be drawn.
fn draw_range(rng: &mut ChaCha8Rng, range: DurationRange) -> u64 {
    let (min, max) = (range.min.nanos(), range.max.nanos());
    let Some(ratio) = max.checked_div(min).filter(|ratio| *ratio >= WIDE) else {
        return min + draw_below(rng, max.saturating_sub(min).saturating_add(1));
    };
    loop {
        let low = min << draw_below(rng, u64::from(ratio.ilog2()) + 1);
        let drawn = low.saturating_add(draw_below(rng, low));
        if drawn <= max {
            return drawn;
        }
    }
}

fn draw_one<T: Clone>(rng: &mut ChaCha8Rng, items: &[T]) -> Option<T> {
    let index = draw_below(rng, u64::try_from(items.len()).ok()?);
    items.get(usize::try_from(index).ok()?).cloned()
}

fn named(node: NodeId) -> Target {
    if is_controller_id(node) { Target::Controller(node_number(node)) } else { Target::Broker(node_number(node)) }
}

/// The nodes of a target that does not depend on the state of the cluster; `None` for a role.
fn fixed(target: &Target, cluster: &Cluster) -> Option<Vec<NodeId>> {
    Some(match target {
        Target::Broker(number) => vec![broker_id(*number)],
        Target::Controller(number) => {
            cluster.controller_ids().nth(usize::try_from(*number).ok()?.saturating_sub(1)).into_iter().collect()
        }
        Target::Rack(rack) => cluster.nodes_in_rack(rack),
        Target::AnyBroker => cluster.broker_ids().collect(),
        Target::AnyController => cluster.controller_ids().collect(),
        Target::AnyNode | Target::All => cluster.node_ids().collect(),
        Target::Rest | Target::Clients | Target::Service(_) => Vec::new(),
        _ => return None,
    })
}

/// The candidates of a nemesis: nodes by name, each once, and roles.
fn pool(targets: &Targets, cluster: &Cluster) -> Vec<Target> {
    let mut pool = Vec::new();
    for target in &targets.0 {
        let several =
            fixed(target, cluster).map_or_else(|| vec![target.clone()], |nodes| nodes.into_iter().map(named).collect());
        for one in several {
            if !pool.contains(&one) {
                pool.push(one);
            }
        }
    }
    pool
}

/// Replaces targets such as `any broker` by node names. Within one action it avoids drawing a node twice.
fn draw_targets(action: &mut Action, cluster: &Cluster, rng: &mut ChaCha8Rng) {
    if let Action::RollingRestart(restart) | Action::RollingUpgrade(restart) | Action::RollingRollback(restart) = action
    {
        // `any broker` means every broker here.
        restart.nodes = Targets(pool(&restart.nodes, cluster));
        return;
    }
    if let Action::Reassign(_) = action {
        // A drawn replica must differ from those that are named by their roles, which only the run knows.
        return;
    }
    if let Action::AddVoter(_) = action {
        // Only the run knows which controllers do not vote.
        return;
    }
    let mut targets = action.targets_mut();
    let mut used: BTreeSet<NodeId> = targets
        .iter()
        .filter(|target| !target.is_drawn())
        .filter_map(|target| fixed(target, cluster))
        .flatten()
        .collect();
    for target in targets.iter_mut().filter(|target| target.is_drawn()) {
        let all = fixed(target, cluster).unwrap_or_default();
        let free: Vec<NodeId> = all.iter().copied().filter(|node| !used.contains(node)).collect();
        if let Some(node) = draw_one(rng, if free.is_empty() { &all } else { &free }) {
            used.insert(node);
            **target = named(node);
        }
    }
}

fn away<'t>(targets: impl IntoIterator<Item = &'t Target>, cluster: &Cluster) -> Away {
    let mut away = Away::default();
    for target in targets {
        match fixed(target, cluster) {
            Some(nodes) => away.nodes.extend(nodes),
            None if *target == Target::ActiveController => away.some_controllers += 1,
            None => away.some_brokers += 1,
        }
    }
    away
}

/// What a step at a time takes from the budget; `None` if every node can still be used.
fn hold_of_step(action: &Action, at: u64, end: u64, cluster: &Cluster) -> Option<Hold> {
    if action.cost() == Cost::Nothing {
        return None;
    }
    let mut until = action.lasts().map_or(end, |lasts| at.saturating_add(lasts.nanos()));
    let mut action = action.clone();
    let loses_pages = action.cost() == Cost::NodesAndPages;
    let targets: Vec<&Target> = match &mut action {
        Action::Restart(fault) | Action::Upgrade(fault) | Action::Rollback(fault) => {
            until = at.saturating_add(RESTART_NANOS);
            vec![&fault.node]
        }
        Action::RollingRestart(restart) | Action::RollingUpgrade(restart) | Action::RollingRollback(restart) => {
            let each = RESTART_NANOS.saturating_add(restart.pause.nanos());
            let each = each.saturating_add(restart.down.unwrap_or_default().nanos());
            let count = u64::try_from(restart.nodes.0.len()).unwrap_or(u64::MAX);
            until = at.saturating_add(each.saturating_mul(count));
            restart.nodes.0.iter().take(1).collect()
        }
        Action::Partition(Partition::Groups(partition)) => {
            // The group with `rest` goes on without the others. Without `rest`, the last group does.
            let remains = partition.groups.iter().position(|group| group.contains(&Target::Rest));
            let remains = remains.unwrap_or(partition.groups.len().saturating_sub(1));
            let others = partition.groups.iter().enumerate().filter(|(index, _)| *index != remains);
            others.flat_map(|(_, group)| group).collect()
        }
        Action::Partition(Partition::OneWay(partition)) => partition.from.0.iter().collect(),
        Action::Partition(Partition::Bridge(_)) => return None,
        other => other.targets_mut().into_iter().map(|target| &*target).collect(),
    };
    Some(Hold { from: at, to: until, away: away(targets, cluster), loses_pages })
}

/// One draw of one rule.
struct Moment<'a> {
    rule: &'a NemesisRule,
    at: u64,
    lasts: Option<u64>,
    end: u64,
    cluster: &'a Cluster,
}

impl Moment<'_> {
    /// Draws a node, and takes the fault from the budget. `None` if the budget allows no node.
    fn draw(&self, pool: &[Target], rng: &mut ChaCha8Rng, budget: &mut FaultBudget) -> Option<Action> {
        let lasts = self.lasts.map(SimDuration::from_nanos);
        if self.rule.pool().nodes.0.is_empty() {
            let action = self.rule.draw(Target::Clients, lasts, &mut |bound| draw_below(rng, bound));
            return budget.take_member(&action).then_some(action);
        }
        if let NemesisRule::RollingRestart(rule) = self.rule {
            return self.roll(pool, rule.fault.pause, budget);
        }
        // Without one of its voters, the quorum can spare fewer of the others.
        if self.rule.pool().cost == Cost::Nothing && !matches!(self.rule, NemesisRule::RemoveVoter(_)) {
            let node = draw_one(rng, pool)?;
            return Some(self.rule.draw(node, lasts, &mut |bound| draw_below(rng, bound)));
        }
        let allowed: Vec<Target> = pool.iter().filter(|target| self.may_hit(target, budget)).cloned().collect();
        let node = draw_one(rng, &allowed)?;
        let mut action = self.rule.draw(node.clone(), lasts, &mut |bound| draw_below(rng, bound));
        let mut hit = vec![node];
        if let Action::Partition(Partition::Groups(partition)) = &mut action {
            self.add_to_smaller_side(&mut hit, rng, budget);
            partition.groups[0].clone_from(&hit);
        }
        budget.take(self.hold(&hit));
        Some(action)
    }

    /// Restarts all nodes of the pool. At any time, one of them may be away.
    fn roll(&self, pool: &[Target], pause: SimDuration, budget: &mut FaultBudget) -> Option<Action> {
        let action = Action::RollingRestart(RollingRestart { nodes: Targets(pool.to_vec()), pause, down: None });
        let is_controller = |node: &Target| matches!(node, Target::Controller(_) | Target::ActiveController);
        let away = Away {
            nodes: BTreeSet::new(),
            some_brokers: u32::from(!pool.iter().all(is_controller)),
            some_controllers: u32::from(pool.iter().any(is_controller)),
        };
        let hold = Hold { away, ..hold_of_step(&action, self.at, self.end, self.cluster)? };
        budget.allows(&hold).then(|| {
            budget.take(hold);
            action
        })
    }

    fn may_hit(&self, target: &Target, budget: &FaultBudget) -> bool {
        if let NemesisRule::Wipe(wipe) = self.rule
            && !budget.is_unlimited()
        {
            let is_voter =
                fixed(target, self.cluster).is_none_or(|nodes| nodes.iter().any(|node| budget.is_controller(*node)));
            let hits_metadata = wipe.fault.directory.is_none_or(|directory| directory == 1);
            if is_voter && hits_metadata || !budget.wipes {
                return false;
            }
        }
        budget.allows(&self.hold(std::slice::from_ref(target)))
    }

    /// Adds some other nodes to one side of a partition, which keeps fewer than half of all nodes.
    fn add_to_smaller_side(&self, side: &mut Vec<Target>, rng: &mut ChaCha8Rng, budget: &FaultBudget) {
        let mut others: Vec<Target> =
            self.cluster.node_ids().map(named).filter(|other| !side.contains(other)).collect();
        let most = (others.len() / 2).max(1);
        let size = 1 + usize::try_from(draw_below(rng, u64::try_from(most).unwrap_or(1))).unwrap_or(0);
        while side.len() < size && !others.is_empty() {
            let Some(other) = draw_one(rng, &others) else { break };
            others.retain(|candidate| *candidate != other);
            side.push(other);
            if !budget.allows(&self.hold(side)) {
                side.pop();
            }
        }
    }

    fn hold(&self, targets: &[Target]) -> Hold {
        let to = match (self.rule, self.lasts) {
            (NemesisRule::Restart(_), _) => self.at.saturating_add(RESTART_NANOS),
            (_, Some(lasts)) => self.at.saturating_add(lasts),
            (_, None) => self.end,
        };
        let loses_pages = self.rule.pool().cost == Cost::NodesAndPages;
        Hold { from: self.at, to, away: away(targets, self.cluster), loses_pages }
    }
}
