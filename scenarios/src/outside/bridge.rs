//! The loop that connects outside clients with the brokers.
//!
//! It does the same in every tick, live and in a replay: each poll of a task draws from the executor's random numbers. Only the calls
//! of the gate differ, and they block the whole world.

use super::command::Command;
use super::link::{Link, Surroundings};
use super::picture::Picture;
use super::progress::Progress;
use super::{Exchange, Exit, Grant, Input, LONGEST_VISIT, Output, Outside, Source, Stop, state};
use crate::cluster::desk::Interference;
use crate::workload::Scene;
use broker_env::SharedEnv;
use broker_wire::ApiKey;
use sim::{HostId, SimTime, World};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(1);

/// How long connections may stay open after the command has ended, in ticks. Its last requests can still be on their way.
const LINGER: u64 = 1000;

/// What a recorded input takes besides its bytes.
const INPUT_BYTES: u64 = size_of::<(u64, Input)>() as u64;

struct Bridge {
    around: Surroundings,
    source: Source,
    command: Command,
    progress: Option<Progress>,
    picture: Picture,
    links: BTreeMap<u64, Link>,
    outputs: Vec<Output>,
    recorded_bytes: u64,
    /// The gate is not asked before this tick, unless there are outputs.
    granted: u64,
    /// The gate is not asked at all before this time.
    skips_until: SimTime,
    has_skipped: bool,
    /// The number of fetches before the command's process started.
    former_fetches: u64,
}

/// The process of the outside clients' host. It returns when they are done.
pub(crate) async fn run(world: World, (host, env): (HostId, SharedEnv), scene: Scene, outside: Arc<Outside>) {
    let Some(source) = outside.take_source() else { return };
    let start = world.now();
    outside.visit().has_workloads = scene.shared.desk(|desk| !desk.scenario.workloads.is_empty());
    let mut bridge = Bridge {
        picture: Picture::default(),
        source,
        command: Command::new(outside.plan.has_command, outside.plan.restarts),
        progress: outside.plan.copies.as_ref().map(|copies| Progress::new(copies, &scene)),
        around: Surroundings { world: world.clone(), host, env, scene, outside: outside.clone() },
        links: BTreeMap::new(),
        outputs: vec![Output::Ready],
        recorded_bytes: 0,
        granted: 0,
        skips_until: start,
        has_skipped: false,
        former_fetches: 0,
    };
    let (mut tick, mut over_since) = (0, None);
    loop {
        bridge.tick(tick);
        let is_cut_off = matches!(bridge.source, Source::Replay(_, last) if tick >= last);
        if bridge.command.ending().is_some() && over_since.is_none() {
            over_since = Some(tick);
        }
        // Only the connections of a command close by themselves.
        let is_drained = bridge.links.is_empty() || !outside.plan.has_command;
        if is_cut_off || over_since.is_some_and(|since| is_drained || tick >= since + LINGER) {
            break;
        }
        tick += 1;
        world.sleep_until(start + Duration::from_millis(tick)).await;
    }
    std::mem::take(&mut bridge.links).into_values().for_each(|link| link.close(&bridge.around));
    outside.visit().committed = bridge.progress.as_ref().map(Progress::committed).unwrap_or_default();
    bridge.command.finish(&mut outside.visit());
}

impl Bridge {
    fn tick(&mut self, tick: u64) {
        self.follow_faults();
        self.advance_links();
        let inputs = loop {
            let Grant { inputs, queries, until, holds } = self.exchange(tick);
            self.granted = until;
            for (id, query) in queries {
                self.outputs.push(Output::Answer(id, state::answer(&self.around.scene, &query, &mut self.picture)));
            }
            if !holds {
                break inputs;
            }
        };
        let has_inputs = !inputs.is_empty();
        for input in inputs {
            let bytes = match &input {
                Input::Frame(_, frame) => frame.len(),
                Input::Step(_, text) => text.len(),
                _ => 0,
            };
            self.recorded_bytes += INPUT_BYTES + bytes as u64;
            self.around.outside.visit().inputs.push((tick, input.clone()));
            self.apply(input);
        }
        if has_inputs {
            self.advance_links();
        }
        self.around.outside.visit().last_tick = tick;
        if let Some(why) = self.reason_to_stop(tick) {
            self.command.stop(why, &mut self.outputs);
        }
    }

    fn follow_faults(&mut self) {
        let (now, mut rebalances) = (self.around.world.now(), Vec::new());
        self.around.scene.shared.desk(|desk| {
            for (index, fault) in desk.faults.iter_mut().enumerate().filter(|(_, fault)| fault.is_new) {
                rebalances.extend((fault.what == Interference::Rebalance).then_some(index));
                fault.is_new = false;
                if let Interference::Skip(time) = fault.what {
                    (self.skips_until, fault.hits) = (self.skips_until.max(now + time), 1);
                }
                self.command.fault_started(fault, &mut self.outputs);
            }
            // No client can tell how fast the time passes while the command is down.
            if let Some(until) = self.command.advance(now, desk, &mut self.outputs).filter(|_| self.links.is_empty()) {
                self.skips_until = self.skips_until.max(until);
            }
            self.outputs.extend(desk.answers.drain(..).map(|(id, answer)| Output::Answer(id, answer)));
        });
        for index in rebalances {
            let Surroundings { world, host, env, scene, .. } = &self.around;
            let (member, clock, shared) =
                (super::idle_member::run(env.clone(), scene.clone(), index), world.clone(), scene.shared.clone());
            let task = async move {
                member.await;
                shared.desk(|desk| _ = desk.faults[index].ended.get_or_insert(clock.now()));
            };
            world.spawn_on(*host, "idle member", Box::pin(task));
        }
    }

    fn advance_links(&mut self) {
        let ended = self.links.extract_if(.., |_, link| !link.advance(&self.around, &mut self.outputs));
        for (id, link) in ended.collect::<Vec<_>>() {
            link.close(&self.around);
            self.outputs.push(Output::Close(id));
        }
    }

    fn exchange(&mut self, tick: u64) -> Grant {
        let unasked = Grant { until: self.granted, ..Grant::default() };
        match &mut self.source {
            Source::Replay(inputs, _) => {
                self.outputs.clear();
                let due = std::iter::from_fn(|| inputs.pop_front_if(|(at, _)| *at <= tick));
                Grant { inputs: due.map(|(_, input)| input).collect(), ..unasked }
            }
            Source::Gate(..) if self.around.world.now() + TICK <= self.skips_until => {
                self.has_skipped = true;
                unasked
            }
            Source::Gate(..) if tick < self.granted && self.outputs.is_empty() => unasked,
            Source::Gate(to_gate, from_gate) => {
                let (outputs, has_skipped) = (std::mem::take(&mut self.outputs), std::mem::take(&mut self.has_skipped));
                // A plain `recv`: the clock of this thread is the simulated one.
                let grant =
                    to_gate.send(Exchange { tick, outputs, has_skipped }).ok().and_then(|()| from_gate.recv().ok());
                grant.unwrap_or_else(|| Grant {
                    inputs: vec![Input::Stop(Stop::Asked), Input::Exited(Exit::Code(0))],
                    ..unasked
                })
            }
        }
    }

    fn apply(&mut self, input: Input) {
        let (now, shared) = (self.around.world.now(), &self.around.scene.shared);
        match input {
            Input::Open(id, broker) => {
                shared.desk(|desk| *desk.first_contact.get_or_insert(now));
                self.links.insert(id, Link::open(&self.around, id, broker));
            }
            Input::Frame(id, frame) => {
                if let Some(link) = self.links.get_mut(&id) {
                    link.receive(&self.around, frame);
                }
            }
            Input::Close(id) => self.links.get_mut(&id).into_iter().for_each(Link::hang_up),
            Input::Step(id, step) => shared.desk(|desk| desk.steps.push((id, step))),
            Input::Exited(exit) => self.command.exited(now, exit),
            Input::Stop(why) => self.command.stop(why, &mut self.outputs),
        }
    }

    fn reason_to_stop(&mut self, tick: u64) -> Option<Stop> {
        let Surroundings { scene, outside, .. } = &self.around;
        let (news, history_bytes) = scene.recorder.wire(|wire| (wire.take_news(), wire.bytes()))?;
        let news = state::publish(scene, news);
        if self.recorded_bytes + history_bytes > outside.plan.max_bytes {
            // What comes from now on would only take more.
            self.links.values_mut().for_each(Link::hang_up);
            return Some(Stop::SizeLimit);
        }
        if Duration::from_millis(tick) > LONGEST_VISIT {
            return Some(Stop::TimeLimit);
        }
        let (progress, fetches) =
            (self.progress.as_mut()?, outside.visit().requests.get(&ApiKey::Fetch).copied().unwrap_or(0));
        if !self.command.has_process() {
            self.former_fetches = fetches;
        }
        let was_starting = std::mem::replace(&mut progress.is_starting, fetches == self.former_fetches);
        let is_busy = !self.command.works()
            || was_starting != progress.is_starting
            || scene.shared.view(|view| view.has_open_transactions())
            || self.around.world.now() < self.skips_until
            || self.links.values().any(Link::is_busy);
        let is_calm = scene.shared.desk(|desk| desk.is_calm);
        let has_caught_up = progress.has_caught_up(tick, &news, is_busy, is_calm);
        (has_caught_up && outside.plan.has_command).then_some(Stop::CaughtUp)
    }
}
