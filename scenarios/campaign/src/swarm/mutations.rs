//! Small changes of a scenario that has reached something rare. Most variants reach it again, and then go on in another way.

use super::random::Dice;
use super::safety::{DESTROY_DISKS, Safety};
use super::{faults, grammar};
use reports::FaultKind as K;
use scenarios_file::{Action, Allowed, Scenario, Trigger};

/// Faults that keep a draw within its safety, whatever else it has.
const PLAIN: [K; 12] = [
    K::Crash,
    K::Crash,
    K::PowerLoss,
    K::PowerLoss,
    K::Shutdown,
    K::Pause,
    K::Isolate,
    K::Partition,
    K::SlowDisk,
    K::DropResponse,
    K::DelayRequest,
    K::ElectLeader,
];
/// Variants of variants do not grow beyond this number of steps.
const MAX_STEPS: usize = 40;
/// The budget of a variant of a written scenario, which can have more traffic than any draw.
const WRITTEN_WORK: u64 = 5 * super::MAX_WORK;

/// Adds, moves or removes up to three faults.
pub(crate) fn vary(parent: &Scenario, seed: u64) -> Scenario {
    let (dice, mut scenario) = (&mut Dice::new(seed, "variant"), without_story(parent));
    let safety = Safety::of(parent);
    scenario.run.seed = Some(seed);

    let changes = if safety.is_some() || is_robust(parent) { dice.of([0, 1, 1, 2, 3]) } else { 0 };
    let safety = safety.unwrap_or(Safety::KeptPages);
    for _ in 0..changes {
        match dice.between(1, 7) {
            ..=4 if scenario.steps.len() < MAX_STEPS => add_fault(&mut scenario, dice, safety),
            ..=6 => move_fault(&mut scenario, dice),
            _ => plain_step(&scenario, dice).into_iter().for_each(|index| _ = scenario.steps.remove(index)),
        }
    }
    faults::drop_idle_nemeses(&mut scenario);
    scenario
}

/// The expectations of a written scenario hold only for its own faults, and for our broker.
pub(crate) fn without_story(written: &Scenario) -> Scenario {
    let mut scenario = written.clone();
    if Safety::of(written).is_none() {
        (scenario.expect, scenario.tags) = Default::default();
        scenario.steps.iter_mut().for_each(|step| step.required = false);
        super::expect(&mut scenario, Allowed::Counted);
        scenario.run.max_work = Some(WRITTEN_WORK);
    }
    scenario
}

/// Otherwise its author may have timed the faults so that committed metadata survives, or so that the disks suffice.
fn is_robust(scenario: &Scenario) -> bool {
    let is_delicate = |action: Action| {
        DESTROY_DISKS.contains(&action.kind()) || [K::Reconfigure, K::LimitFiles].contains(&action.kind())
    };
    !scenario.actions().any(is_delicate)
        && scenario.disk.capacity.is_none()
        && scenario.run.heal == scenarios_file::Heal::All
        && !scenario.topics.is_empty()
}

fn add_fault(scenario: &mut Scenario, dice: &mut Dice, safety: Safety) {
    let trigger = faults::trigger(scenario, dice);
    faults::add_fault(
        scenario,
        grammar::step(dice.of(PLAIN)),
        &format!("required = false\n{trigger}"),
        &[],
        dice,
        safety,
    );
}

fn plain_step(scenario: &Scenario, dice: &mut Dice) -> Option<usize> {
    dice.pick((0..scenario.steps.len()).filter(|index| PLAIN.contains(&scenario.steps[*index].action.kind())))
}

fn move_fault(scenario: &mut Scenario, dice: &mut Dice) {
    let Some(index) = plain_step(scenario, dice) else { return };
    match &mut scenario.steps[index].trigger {
        Trigger::At(at) => {
            let shift = std::time::Duration::from_millis(dice.spread(1, 4000));
            let moved = if dice.percent(50) { at.0.checked_add(shift) } else { at.0.checked_sub(shift) };
            at.0 = moved.filter(|moved| *moved < scenario.run.duration.0).unwrap_or(at.0);
        }
        Trigger::On(event) => event.nth = dice.between(1, u64::from(event.nth).min(500) * 2) as u32,
        Trigger::When(_) => {}
    }
}
