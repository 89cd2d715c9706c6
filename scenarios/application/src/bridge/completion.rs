//! Drives the state machine [`Completion`]: collects its observations, and executes its outputs.

use super::{Bridge, is_refusal};
use crate::activity::Standstill;
use crate::activity::progress::{Completion, Input, LastStart, Observation, Output, Overdue, Rules, Work};
use crate::simulated::CommandOptions;
use crate::{ExternalClients, Stop};
use broker_types::MonoTime;
use reports::guests::ServiceEvent;
use scenarios_runner::history::wire::News;
use std::time::Duration;

/// Returns `None` if nothing shows how far the application is. It then has to end by itself.
pub(super) fn machine(clients: &ExternalClients) -> Option<Completion> {
    let goal = &clients.plan.goal;
    let time_limit = clients.application.as_ref().map(|application| application.options.time_limit);
    let rules = Rules {
        is_simulated: clients.application.is_some(),
        has_command: clients.plan.has_command,
        expects_copies: goal.copies().is_some(),
        has_check: goal.has_check_process(),
        is_system: clients.is_system(),
        quiet_time: goal.quiet_time,
        extra_time: time_limit.unwrap_or_default().saturating_sub(CommandOptions::TIME_LIMIT),
    };
    (goal.has_input() || rules.is_system).then(|| Completion::new(rules))
}

impl Bridge {
    /// Updates the backlog, and describes this moment. `is_hindered`: a fault keeps the application from working.
    pub(super) fn observe(&mut self, news: &[News], is_hindered: bool) -> Option<Observation> {
        let judges_only_copies = self.completion.as_ref()?.rules().judges_only_copies();
        let now = self.around.world.now();
        let shared = &self.around.scene.shared;
        let mut activity = self.around.clients.activity();

        activity.moved_records.drain(..).for_each(|[from, to]| self.backlog.move_record(from, to));
        let steps = self.backlog.steps;
        let mut work = shared.view(|view| self.backlog.work_in_cluster(view, judges_only_copies));
        if self.backlog.steps > steps {
            activity.progressed();
        }
        work = news.iter().map(|news| self.backlog.work_in_news(news)).fold(work, Work::max);
        work = self.links.values().map(|link| link.work(now)).fold(work, Work::max);
        let has_input_to_come = activity.is_feeding || self.commands.have_load();
        if is_hindered || now < self.skips_until || has_input_to_come {
            work = Work::Pending;
        }

        // A refusal that still waits for its requests disturbs nothing until it hits them.
        let is_refused = news.iter().any(|news| matches!(news, News::Refused(_)));
        let is_disturbed =
            shared.mailbox(|mailbox| !mailbox.is_calm || is_refused && mailbox.active().any(|fault| is_refusal(fault)));

        Some(Observation {
            steps: self.backlog.steps,
            requests: activity.habits.requests,
            lacks_copies: self.backlog.unwritten > 0,
            is_read: self.backlog.is_read(),
            is_committed: self.backlog.is_committed(),
            keeps_own_offsets: !activity.habits.uses_group() && !activity.habits.has_tried_to_commit(),
            work,
            is_starting: self.commands.are_starting(now),
            is_stopping: self.commands.are_stopping(),
            is_disturbed,
            has_had_faults: shared.mailbox(|mailbox| !mailbox.account.is_empty()),
            check_awaits_start: self.check.awaits_start(),
        })
    }

    /// Passes an input to the state machine, and executes the outputs. Returns why the application's work is over, if it is.
    pub(super) fn step(&mut self, input: Input) -> Option<Stop> {
        let Some(completion) = &mut self.completion else {
            return (input == Input::PastTimeLimit).then_some(Stop::TimeLimit);
        };
        let mut outputs = Vec::new();
        completion.step(MonoTime::from_millis(self.tick), input, &mut outputs);

        let mut stop = None;
        for output in outputs {
            match output {
                Output::RecordStandstill(time) => self.record_standstill(time),
                Output::EndFaults => self.around.scene.shared.mailbox(|mailbox| mailbox.ends_faults = true),
                Output::StopClients { overdue } => self.stop_clients(overdue),
                Output::StartClients => self.start_clients(),
                Output::Finish => stop = Some(Stop::CaughtUp),
                Output::TimeOut => stop = Some(Stop::TimeLimit),
            }
        }
        stop
    }

    fn record_standstill(&self, time: Duration) {
        let mut activity = self.around.clients.activity();
        let [positions, added] =
            self.around.scene.shared.view(|view| [self.backlog.describe(view), self.backlog.describe_added(view)]);
        let longest_stall = self.completion.as_ref().and_then(Completion::longest_stall);
        let lines = [positions, activity.habits.last_request(), activity.habits.missing_offsets()];
        activity.processes.output.note_signal();
        activity.standstill =
            Some(Standstill { time, longest_stall, added, lines: lines.into_iter().flatten().collect() });
    }

    fn stop_clients(&mut self, overdue: Option<Overdue>) {
        self.commands.stop_clients(&mut self.outputs);

        let at = Duration::from_nanos(self.around.scene.now().0);
        self.around.scene.shared.facts(|facts| facts.last_restart = Some(at));
        let mut activity = self.around.clients.activity();
        let text = "trial restarts the application to check for redelivery".to_owned();
        activity.processes.events.push(ServiceEvent { at, text, is_routine: false });
        activity.processes.notices.is_in_last_start = true;
        activity.last_start = Some(LastStart { at, overdue, ..LastStart::default() });
    }

    fn start_clients(&mut self) {
        self.backlog.begin_last_start();
        if let Some(start) = &mut self.around.clients.activity().last_start {
            start.copied = self.backlog.copied;
            start.steps = self.backlog.steps;
        }
        self.commands.release();
    }
}
