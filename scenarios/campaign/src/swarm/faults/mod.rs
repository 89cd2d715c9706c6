//! The steps and nemeses of a draw.

pub(crate) mod edge_cases;
pub(crate) mod internal_topics;
pub(crate) mod last_replica;
pub(crate) mod permanent;
pub(crate) mod sequences;
pub(crate) mod thread_delays;
pub(crate) mod transient;
pub(crate) mod upgrades;

use super::cluster::settings;
use super::grammar::values::Values;
use super::grammar::{self, Word};
use super::random::Dice;
use super::safety::{Safety, VICTIM};
use super::themes::Theme;
use broker_types::Mark;
use reports::{Effect, FaultKind as K};
use scenarios_file::{
    Action, AlterConfig, DamageFile, EventKind, NemesisRule, NodeChange, NodeDown, PartitionOnly, Scenario, Step,
    Target, Trigger,
};
use scenarios_runner::faults::nemesis::Origin;

/// The share of draws that have each of these faults, in percent. Races need changes of leaders and members most.
const CHANCES: &[(&[K], u64)] = &[
    (&[K::DamageFile], 45),
    (&[K::PowerLoss], 40),
    (&[K::Crash, K::Partition, K::DelayRequest, K::DelayResponse], 30),
    (&[K::PauseClient, K::CrashClient, K::JoinGroup, K::LeaveGroup, K::Reassign], 25),
    (&[K::Pause, K::Reconfigure, K::DropRequest, K::DropResponse], 20),
    (&[K::Shutdown, K::AlterConfig, K::DeleteTopic, K::DeleteRecords], 15),
    (&[K::RestartProducer, K::PauseProducer, K::CrashProducer], 12),
    (&[K::CancelReassignment], 10),
    (&[K::ClockSkew, K::ClockStep, K::ClockDrift, K::ClockFreeze], 4),
    (&[K::ReadError, K::WriteError, K::SyncError, K::AddVoter], 4),
    (&[K::AddBroker], 2),
];
const OTHER_CHANCE: u64 = 8;
const THEME_CHANCE: u64 = 33;

/// No fault starts in the first second of most runs, so that something is written that could be lost.
const QUIET_START_MS: u64 = 1000;

pub(super) fn add(scenario: &mut Scenario, dice: &mut Dice, safety: Safety, theme: Option<&Theme>) {
    let nemeses = grammar::nemeses();
    let steps =
        theme.map_or_else(grammar::steps, |theme| theme.faults.iter().map(|kind| grammar::step(*kind)).collect());
    for step in steps {
        let chance = CHANCES.iter().find(|(kinds, _)| kinds.contains(&step.kind));
        let chance = match (scenario.cluster.log_dirs, step.kind) {
            _ if theme.is_some() => THEME_CHANCE,
            (1, K::MoveReplicas) => 0,
            _ if step.kind.effect() == Effect::HitsStore => continue,
            (2.., K::MoveReplicas) => 60,
            (2.., K::WriteError | K::SyncError | K::FullDisk | K::Wipe) => 25,
            _ => chance.map_or(OTHER_CHANCE, |(_, chance)| *chance),
        };
        if !dice.percent(chance) {
            continue;
        }
        match nemeses.iter().find(|nemesis| nemesis.kind == step.kind) {
            Some(nemesis) if dice.percent(50) => add_fault(scenario, *nemesis, "", &[], dice, safety),
            Some(_) | None => {
                for _ in 0..dice.of([1, 1, 2, 3]) {
                    let head = format!("required = false\n{}", trigger(scenario, dice));
                    add_fault(scenario, step, &head, &[], dice, safety);
                }
            }
        }
    }
    keep_a_majority(scenario);
    keep_voters_reachable(scenario);
    drop_idle_nemeses(scenario);
}

/// Otherwise the run would be inconclusive, whatever its steps do.
pub(super) fn drop_idle_nemeses(scenario: &mut Scenario) {
    let schedule = scenarios_runner::phases::schedule(scenario, scenario.run.seed.unwrap_or_default());
    if !schedule.steps.iter().any(|step| matches!(step.origin, Origin::Nemesis { .. })) {
        scenario.nemesis.clear();
    }
}

/// Once the voters can change, one that loses its disk stays lost. Three must remain for the others to be a majority.
fn keep_a_majority(scenario: &mut Scenario) {
    let is_voter = |target: &Target| match target {
        Target::Controller(_) => true,
        other => scenario.cluster.is_combined() && *other == VICTIM,
    };
    let in_steps = scenario.steps.iter().any(|step| matches!(&step.action, Action::Wipe(NodeDown { node, .. }) | Action::DamageFile(DamageFile { node, .. }) if is_voter(node)));
    let mut pools = scenario.nemesis.iter().filter(|rule| matches!(rule, NemesisRule::Wipe(_))).map(NemesisRule::pool);
    if in_steps || pools.any(|pool| pool.nodes.0.iter().any(is_voter)) {
        let mut spares = 3..scenario.cluster.controller_ids().count();
        scenario.steps.retain(|step| !matches!(step.action, Action::RemoveVoter(_)) || spares.next().is_some());
        scenario.nemesis.retain(|rule| !matches!(rule, NemesisRule::RemoveVoter(_)));
    }
}

/// A voter reports its new address to a leader, so the others must be a majority that can reach each other.
fn keep_voters_reachable(scenario: &mut Scenario) {
    let may_lose_voter =
        scenario.actions().any(|action| matches!(action.kind(), K::Wipe | K::DamageFile | K::RemoveVoter));
    let mut has_spare = scenario.cluster.controller_ids().count() >= 3
        && !may_lose_voter
        && scenario.run.heal == scenarios_file::Heal::All;
    let is_combined = scenario.cluster.is_combined();
    scenario.steps.retain(|step| match &step.action {
        Action::Reconfigure(one) if one.change == NodeChange::Address => match one.node {
            Target::All | Target::Rack(_) => false,
            Target::Isr(_) | Target::Replicas(_) if is_combined => false,
            Target::Broker(_) | Target::AnyBroker | Target::Leader(_) if !is_combined => true,
            _ => std::mem::take(&mut has_spare),
        },
        _ => true,
    });
}

/// Adds nothing if the scenario has no use for this word, such as a fault of groups without a group.
pub(super) fn add_fault(
    scenario: &mut Scenario,
    word: Word<K>,
    head: &str,
    fixed: &[(&'static str, toml::Value)],
    dice: &mut Dice,
    safety: Safety,
) {
    let permits = |drawn: &Scenario| {
        let steps = drawn.steps.iter().map(|step| step.action.clone());
        let draws = drawn.nemesis.iter().map(|rule| {
            let node = rule.pool().nodes.0.first().cloned();
            rule.draw(node.unwrap_or(VICTIM), None, &mut |_| 0)
        });
        steps.chain(draws).all(|action| safety.permits_action(action, &drawn.cluster))
    };
    let first = (head.contains("\non = ") && dice.percent(70)).then_some(Target::EventNode);
    let mut fixed = fixed.to_vec();
    let is_of_disk = word.kind == K::Wipe
        || matches!(word.kind.effect(), Effect::SlowsDisk | Effect::StallsDisk | Effect::FailsDisk);
    if is_of_disk && scenario.cluster.log_dirs > 1 && dice.percent(80) {
        // Without the first one, which has the metadata log, the broker stops.
        fixed.push(("directory", dice.of([1, 2, 2, 2, 3, 3]).min(scenario.cluster.log_dirs).into()));
    }
    if matches!(word.kind, K::Reassign | K::CancelReassignment | K::MoveReplicas) && dice.percent(35) {
        fixed.extend(
            super::grammar::targets::coordinators_partition(scenario, dice)
                .map(|partition| ("partition", partition.to_string().into())),
        );
    }
    let first = match word.kind {
        K::AddBroker | K::RemoveBroker => dice.pick(1..=scenario.cluster.brokers).map(Target::Broker),
        K::AddVoter => Some(Target::AnyController),
        K::RemoveVoter => Some(dice.of([&Target::AnyController, &Target::ActiveController]).clone()),
        _ => first,
    };
    if matches!(word.kind, K::AddBroker | K::RemoveBroker | K::AddVoter) {
        fixed.retain(|(name, _)| *name != "node");
    }
    let drawn = [first, Some(VICTIM)].into_iter().find_map(|node| {
        let mut values = Values::new(dice, scenario, safety);
        values.node = node;
        values.fixed.clone_from(&fixed);
        word.draw(head, &mut values, permits)
    });
    if let Some(drawn) = drawn {
        let before = scenario.steps.len();
        scenario.steps.extend(drawn.steps);
        scenario.nemesis.extend(drawn.nemesis);
        let brokers = scenario.cluster.brokers;
        if let Some(Step { action: Action::AlterConfig(change), .. }) = scenario.steps.get_mut(before)
            && fixed.is_empty()
            && dice.percent(40)
            && let Some(config) = settings::of_running_broker(dice, safety)
        {
            let node = dice.pick(1..=brokers).map(Target::Broker).filter(|_| dice.percent(50));
            *change = AlterConfig { topic: None, node, config };
        }
        let step = scenario.steps.get(before);
        let undo =
            step.and_then(|step| opposite_after(scenario, step, dice).or_else(|| cancel_after(scenario, step, dice)));
        scenario.steps.extend(undo);
        // The draw was read without the settings, which a change of one can contradict.
        let changes_settings = matches!(word.kind, K::AlterConfig | K::CreateTopic | K::DeleteTopic);
        if changes_settings && scenarios_file::check_supported(super::NAME, "", scenario).is_err() {
            scenario.steps.truncate(before);
        }
    }
}

/// Creates a deleted topic again, so that its clients have something to do, and brings most nodes back that were removed.
fn opposite_after(scenario: &Scenario, step: &Step, dice: &mut Dice) -> Option<Step> {
    let action = match &step.action {
        Action::DeleteTopic(deleted) => {
            Action::CreateTopic(scenario.topics.iter().find(|topic| topic.name == deleted.topic)?.clone())
        }
        other => other.comeback().filter(|_| dice.percent(70))?,
    };
    let mut trigger = step.trigger.clone();
    if let Trigger::At(at) = &mut trigger {
        at.0 = scenario.run.duration.0.min(at.0 + std::time::Duration::from_millis(dice.spread(1, 10_000)));
    }
    Some(Step { trigger, action, required: false })
}

/// Cancels some moves. The logs of a draw are small, so a move is over within milliseconds.
fn cancel_after(scenario: &Scenario, step: &Step, dice: &mut Dice) -> Option<Step> {
    let (Action::Reassign(moved), Trigger::At(mut at)) = (&step.action, step.trigger.clone()) else { return None };
    at.0 = scenario.run.duration.0.min(at.0 + std::time::Duration::from_millis(dice.spread(1, 60)));
    let action = Action::CancelReassignment(PartitionOnly { partition: moved.partition.clone() });
    dice.percent(40).then_some(Step { trigger: Trigger::At(at), action, required: false })
}

/// A line with `at`, `when` or `on`.
pub(super) fn trigger(scenario: &Scenario, dice: &mut Dice) -> String {
    // Predicates cover the marks.
    let facts = EventKind::all().filter(|kind| matches!(kind, EventKind::Observation(_)));
    if let Some(event) = dice.pick(facts).filter(|_| dice.percent(20)) {
        return format!("on = {{ event = '{event}', nth = {} }}", dice.spread(1, 12));
    }
    if dice.percent(30)
        && let Some(predicate) = predicate(scenario, dice)
    {
        return format!("when = '{predicate}'");
    }
    let end = scenario.run.duration.0.as_millis() as u64;
    // A second fault does most harm while the cluster reacts to the start or the end of the first.
    let edges = scenario.steps.iter().flat_map(|step| match step.trigger {
        Trigger::At(at) => vec![at.0, at.0 + step.action.lasts().unwrap_or_default().0],
        _ => Vec::new(),
    });
    let close = dice.pick(edges).map(|edge| edge.as_millis() as u64 + dice.spread(4, 12_000));
    let at = close.filter(|at| *at < end && dice.percent(50));
    format!("at = '{}ms'", at.unwrap_or_else(|| dice.between(QUIET_START_MS, end * 3 / 4)))
}

fn predicate(scenario: &Scenario, dice: &mut Dice) -> Option<String> {
    Some(match dice.between(0, 4) {
        0 => format!("group({}).lag >= {}", super::grammar::targets::group(scenario, dice)?, dice.spread(1, 30)),
        1 => format!("{}.acked >= {}", super::grammar::targets::partition(scenario, dice)?, dice.spread(4, 60)),
        2 => format!("{}.leader-epoch >= {}", super::grammar::targets::partition(scenario, dice)?, dice.spread(1, 3)),
        _ => format!("mark({}) >= {}", dice.pick(Mark::ALL)?, dice.spread(1, 4)),
    })
}
