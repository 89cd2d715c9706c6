//! The loop that connects outside clients with the brokers.
//!
//! It does the same in every tick, live and in a replay: each poll of a task draws from the executor's random numbers. Only the calls
//! of the event loop differ, and they block the whole world.

mod clients;
mod completion;
mod control;
pub(crate) mod instance;
mod instances;
mod results;
mod sender;
mod simulated;
mod traffic;

use super::{Exchange, ExternalClients, Grant, Input, MAX_TIME_LIMIT, Output, Source, Stop};
use crate::activity::progress::{self, Backlog, Completion};
use crate::connection::link::{Link, Surroundings};
use crate::input::first_offsets::FirstOffsets;
use crate::verdict::user_check::Check;
use broker_env::SharedEnv;
use broker_types::lean::{LeanMap, LeanSet};
use broker_wire::ApiKey;
use control::live_page::Picture;
use control::state;
use instances::Commands;
use scenarios_results::Progress;
use scenarios_runner::cluster::mailbox::{Interference, OutsideFault};
use scenarios_runner::history::moment;
use scenarios_runner::history::wire::News;
use scenarios_runner::workloads::Scene;
use scenarios_system::Exit;
use sim::{HostId, SimTime, World};
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

const TICK: Duration = Duration::from_millis(1);

/// How long connections may stay open after the command has ended. Its last requests can still be on their way.
const LINGER: Duration = Duration::from_secs(1);

/// What a recorded input takes besides its bytes.
const INPUT_BYTES: u64 = size_of::<(u64, Input)>() as u64;

fn is_refusal(fault: &OutsideFault) -> bool {
    matches!(fault.what, Interference::Refuse { .. })
}

struct Bridge {
    around: Surroundings,
    commands: Commands,
    check: Check,
    backlog: Backlog,
    completion: Option<Completion>,
    /// Simulated milliseconds since the start.
    tick: u64,
    picture: Picture,
    links: LeanMap<u64, Link>,
    /// In a control run, the application's links stand still while the check runs, so that only the check gets the
    /// withheld record.
    frozen_links: LeanSet<u64>,
    /// Whether `links` had any at the end of the last tick.
    is_connected: bool,
    outputs: Vec<Output>,
    recorded_bytes: u64,
    /// The event loop is not asked before this tick, unless there are outputs.
    granted: u64,
    /// The event loop is not asked at all before this time.
    skips_until: SimTime,
    has_skipped: bool,
    /// [`progress::Observation::is_idle`] held at the last turn, and the run was not ending.
    is_idle: bool,
}

/// The process of the outside clients' host. It returns when they are done.
pub async fn run(world: World, (host, env): (HostId, SharedEnv), scene: Scene, clients: Arc<ExternalClients>) {
    let mut source = clients.take_source();
    if source.is_none() && clients.application.is_none() {
        return;
    }
    let start = world.now();
    clients.activity().has_workloads = scene.shared.mailbox(|mailbox| !mailbox.scenario.workloads.is_empty());
    let commands = Commands::new(clients.members(), &clients.plan, start);
    let goal = &clients.plan.goal;
    let completion = completion::machine(&clients);
    if completion.is_some() {
        clients.activity().first_offsets = scene.shared.view(|view| FirstOffsets::new(goal, view, commands.count()));
    }
    let backlog = goal.feed().filter(|_feed| !goal.is_idle()).map(|feed| {
        let feed = feed.padded(&clients.activity().padding);
        scene
            .shared
            .view(|view| Backlog::new(&feed, goal.outputs(), view, goal.copies().is_some(), clients.is_system()))
    });
    let mut bridge = Bridge {
        picture: Picture::default(),
        check: Check::new(commands.count(), goal, clients.application.is_some()),
        commands,
        backlog: backlog.unwrap_or_default(),
        completion,
        tick: 0,
        around: Surroundings { world, host, env, scene, clients: clients.clone() },
        links: LeanMap::new(),
        frozen_links: LeanSet::new(),
        is_connected: false,
        outputs: vec![Output::Ready],
        recorded_bytes: 0,
        granted: 0,
        skips_until: start,
        has_skipped: false,
        is_idle: false,
    };
    if let Some(application) = &clients.application {
        simulated::run(&mut bridge, application).await;
    } else if let Some(source) = &mut source {
        bridge.run_ticks(source, start).await;
    }
    std::mem::take(&mut bridge.links).into_values().for_each(|link| link.close(&bridge.around));
    bridge.note_groups();

    let mut activity = clients.activity();
    let scene = &bridge.around.scene;
    activity.backlog = bridge.backlog;
    bridge.commands.finish(&mut activity);
    activity.profile.groups_without_commits = scene.shared.view(|view| activity.first_offsets.finish(view));
    let zero = scene.shared.mailbox(|mailbox| mailbox.first_contact).unwrap_or(start);
    activity.complete_profile(moment(zero), scene.now());
}

impl Bridge {
    async fn run_ticks(&mut self, source: &mut Source, start: SimTime) {
        let (mut tick, mut over_since) = (0, None);
        loop {
            self.tick(source, tick);
            let is_cut_off = matches!(source, Source::Replay(_, last) if tick >= *last);
            if self.has_ended() && over_since.is_none() {
                over_since = Some(tick);
            }
            // Only the connections of a command close by themselves.
            let is_drained = self.links.is_empty() || !self.around.clients.plan.has_command;
            let has_lingered = |since: u64| Duration::from_millis(tick - since) >= LINGER;
            if is_cut_off || over_since.is_some_and(|since| is_drained || has_lingered(since)) {
                break;
            }
            tick += 1;
            self.around.world.sleep_until(start + Duration::from_millis(tick)).await;
        }
    }

    fn tick(&mut self, source: &mut Source, tick: u64) {
        let cx = &mut Context::from_waker(Waker::noop());
        self.follow_faults();
        self.advance_links(cx);
        let inputs = loop {
            let Grant { inputs, queries, until, holds } = self.exchange(source, tick);
            self.granted = until;
            for (id, query) in queries {
                let answer = state::answer(&self.around.scene, self.around.world.seed().0, &query, &mut self.picture);
                self.outputs.push(Output::Answer(id, answer));
            }
            if !holds {
                break inputs;
            }
        };
        let has_inputs = !inputs.is_empty();
        for input in inputs {
            let bytes = match &input {
                Input::Frame(_, bytes) | Input::Checked(_, bytes) | Input::Asserted(bytes) => bytes.len(),
                Input::Step(_, text) => text.len(),
                _ => 0,
            };
            self.recorded_bytes += INPUT_BYTES + bytes as u64;
            self.around.clients.activity().inputs.push((tick, input.clone()));
            self.apply(input);
        }
        if has_inputs {
            self.advance_links(cx);
        }
        self.note_connections();
        self.around.clients.activity().last_tick = tick;
        if let Some(why) = self.reason_to_stop(tick, !self.commands.work()) {
            self.stop(why);
        }
    }

    /// Begins or ends a time in which no external client has a connection.
    fn note_connections(&mut self) {
        const MOST_DISCONNECTIONS: usize = 1000;

        let is_connected = !self.links.is_empty();
        if std::mem::replace(&mut self.is_connected, is_connected) == is_connected {
            return;
        }
        let now = Duration::from_nanos(self.around.scene.now().0);
        self.around.scene.shared.mailbox(|mailbox| match &mut mailbox.disconnections {
            all if is_connected => all.last_mut().into_iter().for_each(|(_, to)| _ = to.get_or_insert(now)),
            all if all.len() < MOST_DISCONNECTIONS => all.push((now, None)),
            _ => {}
        });
    }

    fn has_ended(&self) -> bool {
        self.commands.ending().is_some() && self.check.is_over()
    }

    fn stop(&mut self, why: Stop) {
        self.step(progress::Input::RunEnds);
        self.around.clients.activity().processes.notices.is_over = true;
        self.check.cancel(&mut self.outputs);
        self.frozen_links.clear();
        self.commands.stop(why, &mut self.outputs);
    }

    /// A process of an instance or of the check has ended.
    fn exited(&mut self, index: usize, exit: Exit) {
        // Like a user's check that fails, an incomplete state is read again later.
        let is_reading =
            index == self.commands.count() && self.check.is_running() && self.around.clients.plan.goal.reads_stores();
        let progress = is_reading.then(|| self.progress(&exit));
        let exit = progress.map_or(exit, |progress| Exit::Code(i32::from(progress != Progress::Complete)));
        let scene = &self.around.scene;
        scene.recorder.wire(|wire| wire.process_ended(index, scene.now()));

        let now = self.around.world.now();
        let mut activity = self.around.clients.activity();
        activity.processes.assertions.close(index, moment(now));
        if index == self.commands.count() {
            self.frozen_links.clear();
            let may_restart = self.completion.as_ref().is_some_and(Completion::can_start_again)
                && self.commands.have_clients()
                && progress != Some(Progress::Unknown);
            return self.check.exited(now, exit, (self.commands.ending().is_none(), may_restart), &mut activity);
        }
        if self.commands.has_fetched(index) {
            activity.first_offsets.consumer_ended(index);
        }

        let is_calm = self.around.scene.shared.mailbox(|mailbox| {
            !mailbox.has_schedule
                || mailbox.is_calm && !mailbox.active().any(|fault| is_refusal(fault) && fault.hits > 0)
        });
        self.commands.exited(index, now, exit, is_calm, &mut self.outputs);
        if self.commands.have_failed() {
            self.check.cancel(&mut self.outputs);
        }
    }

    fn follow_faults(&mut self) {
        let (now, mut rebalances) = (self.around.world.now(), Vec::new());
        self.around.scene.shared.mailbox(|mailbox| {
            for (index, fault) in mailbox.faults.iter_mut().enumerate().filter(|(_, fault)| fault.is_new) {
                rebalances.extend((fault.what == Interference::Rebalance).then_some(index));
                fault.is_new = false;
                if let Interference::Skip(time) = fault.what {
                    (self.skips_until, fault.hits) = (self.skips_until.max(now + time), 1);
                }
                self.commands.fault_started(fault, &mut self.outputs);
            }
            // No client can tell how fast the time passes while the command is down.
            if let Some(until) =
                self.commands.advance(now, mailbox, &mut self.outputs).filter(|_| self.links.is_empty())
            {
                self.skips_until = self.skips_until.max(until);
            }
            self.outputs.extend(mailbox.answers.drain(..).map(|(id, answer)| Output::Answer(id, answer)));
        });
        self.note_first_fault();
        for index in rebalances {
            let Surroundings { world, host, env, scene, .. } = &self.around;
            let member = crate::connection::idle_member::run(env.clone(), scene.clone(), index);
            let clock = world.clone();
            let shared = scene.shared.clone();
            let task = async move {
                member.await;
                shared.mailbox(|mailbox| _ = mailbox.faults[index].ended.get_or_insert(clock.now()));
            };
            world.spawn_on(*host, "idle member", Box::pin(task));
        }
    }

    fn note_first_fault(&self) {
        // The account of the cluster's faults can lag by this much.
        const LAG: Duration = Duration::from_millis(250);

        let Surroundings { scene, clients, .. } = &self.around;
        let lag = scene.shared.mailbox(|mailbox| match () {
            () if mailbox.faults.iter().any(|fault| fault.hits > 0) => Some(Duration::ZERO),
            () => (!mailbox.account.is_empty()).then_some(LAG),
        });
        if let Some(lag) = lag {
            let until = checker::SimTime(scene.now().0.saturating_sub(lag.as_nanos() as u64));
            clients.activity().processes.output.calm_until.get_or_insert(until);
        }
    }

    fn advance_links(&mut self, cx: &mut Context<'_>) {
        let ended = self.links.extract_if(|id, link| {
            !self.frozen_links.contains(id) && !link.advance(&self.around, cx, &mut self.outputs)
        });
        for (id, link) in ended.collect::<Vec<_>>() {
            link.close(&self.around);
            self.outputs.push(Output::Close(id));
        }
    }

    fn exchange(&mut self, source: &mut Source, tick: u64) -> Grant {
        let unasked = Grant { until: self.granted, ..Grant::default() };
        match source {
            Source::Replay(inputs, _) => {
                self.outputs.clear();
                let due = std::iter::from_fn(|| inputs.pop_front_if(|(at, _)| *at <= tick));
                Grant { inputs: due.map(|(_, input)| input).collect(), ..unasked }
            }
            Source::RealTime(..) if self.around.world.now() + TICK <= self.skips_until => {
                self.has_skipped = true;
                unasked
            }
            Source::RealTime(..) if tick < self.granted && self.outputs.is_empty() => unasked,
            Source::RealTime(to_loop, from_loop) => {
                let (outputs, has_skipped) = (std::mem::take(&mut self.outputs), std::mem::take(&mut self.has_skipped));
                // A plain `recv`: the clock of this thread is the simulated one.
                let grant =
                    to_loop.send(Exchange { tick, outputs, has_skipped }).ok().and_then(|()| from_loop.recv().ok());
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
                shared.mailbox(|mailbox| *mailbox.first_contact.get_or_insert(now));
                self.around.clients.activity().has_connected = true;
                self.links.insert(id, Link::open(&self.around, id, broker));
            }
            Input::Frame(id, frame) => self.receive(id, frame),
            Input::Close(id) => self.links.get_mut(&id).into_iter().for_each(Link::hang_up),
            Input::Step(id, step) => shared.mailbox(|mailbox| mailbox.steps.push((id, step))),
            Input::Exited(exit) => self.exited(0, exit),
            Input::Stop(why) => self.stop(why),
            Input::Checked(exit, output) => {
                self.around.clients.activity().check_output = output.into();
                self.exited(self.commands.count(), exit);
            }
            Input::Asserted(lines) => {
                self.around.clients.activity().processes.assertions.write((0, 0), moment(now), &lines);
            }
        }
    }

    fn receive(&mut self, id: u64, frame: bytes::Bytes) {
        let Some(link) = self.links.get_mut(&id) else { return };
        if let Some(api) = link.receive(&self.around, frame) {
            self.commands.sent(link.instance, matches!(api, ApiKey::Fetch | ApiKey::ShareFetch));
        }
    }

    /// `is_hindered`: a fault keeps the command from working.
    fn reason_to_stop(&mut self, tick: u64, is_hindered: bool) -> Option<Stop> {
        self.tick = tick;
        self.is_idle = false;
        let Surroundings { scene, clients, .. } = &self.around;
        let (news, history_bytes) = scene.recorder.wire(|wire| (wire.take_news(), wire.bytes()))?;
        let news = state::publish(scene, news);
        // Our own input can arrive while the application does nothing.
        let has_written = news.iter().any(|news| matches!(news, News::Written { instance: Some(_), .. }));
        if has_written {
            clients.activity().progressed();
        }
        if self.recorded_bytes + history_bytes > clients.plan.max_bytes {
            // What comes from now on would only take more.
            self.links.values_mut().for_each(Link::hang_up);
            return Some(Stop::SizeLimit);
        }
        if Duration::from_millis(tick) > MAX_TIME_LIMIT {
            return Some(Stop::TimeLimit);
        }

        // What the check reads is no progress of the application.
        let mut stop = None;
        if !self.check.has_begun() || self.check.awaits_start() {
            let seen = self.observe(&news, is_hindered);
            self.note_work(has_written || seen.is_some_and(|seen| seen.is_unfinished()));
            stop = seen.and_then(|seen| self.step(progress::Input::Observed(seen)));
            self.is_idle = stop.is_none() && seen.is_some_and(|seen| seen.is_idle());
        }
        if stop == Some(Stop::TimeLimit) {
            return stop;
        }

        let has_caught_up = stop == Some(Stop::CaughtUp);
        let Surroundings { scene, clients, world, .. } = &self.around;
        if !clients.plan.goal.has_check_process() {
            return (has_caught_up && clients.plan.has_command).then_some(Stop::CaughtUp);
        }
        let is_done = has_caught_up || self.commands.ending().is_some();
        let mut activity = clients.activity();
        if activity.holds_input && has_caught_up && clients.plan.goal.requests().is_some() {
            activity.holds_input = false;
            activity.is_feeding = true;
            scene.shared.mailbox(|mailbox| mailbox.ends_faults = true);
            return None;
        }
        if activity.holds_input && clients.plan.goal.feed().is_some() && self.check.is_imminent(world.now()) {
            activity.holds_input = false;
            self.frozen_links = self.links.keys().copied().collect();
        }
        if is_done && activity.unfed > 0 {
            self.check.cancel(&mut self.outputs);
        }
        scene
            .shared
            .mailbox(|mailbox| self.check.advance((world.now(), is_done), mailbox, &mut activity, &mut self.outputs));
        self.check.is_over().then_some(Stop::CaughtUp)
    }

    /// `has_records`: the application has just written records, or has not finished those that it has.
    fn note_work(&self, has_records: bool) {
        let activity = &mut *self.around.clients.activity();
        let has_requests = activity.is_feeding && self.around.clients.plan.goal.requests().is_some();
        let is_busy =
            has_records || has_requests || self.commands.have_load() || self.links.values().any(Link::is_writing);
        let now = Duration::from_nanos(self.around.scene.now().0);
        activity.profile.follow(now, is_busy && !activity.processes.notices.is_over, &activity.requests);
    }
}
