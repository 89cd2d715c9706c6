//! The rules under "Checks" in docs/APPLICATION-REFERENCE.md.

use super::Output::{EndFaults, Finish, RecordStandstill, StartClients, StopClients, TimeOut};
use super::*;
use broker_types::MonoTime;

const SIMULATED: Rules = Rules {
    is_simulated: true,
    has_command: true,
    expects_copies: true,
    has_check: false,
    is_system: false,
    quiet_time: None,
    extra_time: Duration::ZERO,
};
const REAL_TIME: Rules = Rules { is_simulated: false, ..SIMULATED };

/// The application has read, copied and committed its whole input.
const DONE: Observation = Observation {
    steps: 1,
    requests: 0,
    lacks_copies: false,
    is_read: true,
    is_committed: true,
    keeps_own_offsets: false,
    work: Work::None,
    is_starting: false,
    is_stopping: false,
    is_disturbed: false,
    has_had_faults: true,
    check_awaits_start: false,
};
const INCOMPLETE: Observation = Observation { lacks_copies: true, ..DONE };
const UNCOMMITTED: Observation = Observation { is_committed: false, ..INCOMPLETE };

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn stop_after(standstill: u64, overdue: Option<Overdue>) -> Vec<Output> {
    vec![RecordStandstill(seconds(standstill)), EndFaults, StopClients { overdue }]
}

/// A state machine with a clock in whole seconds.
#[derive(Clone)]
struct Run {
    machine: Completion,
    now: u64,
}

impl Run {
    /// The application's last work is at second 0.
    fn new(rules: Rules) -> Self {
        let mut run = Run { machine: Completion::new(rules), now: 0 };
        assert_eq!(run.step(Input::Observed(Observation { work: Work::Pending, ..UNCOMMITTED })), []);
        run
    }

    /// Copies are missing, so the faults have ended at second 5.
    fn finishing(rules: Rules) -> Self {
        let mut run = Run::new(rules);
        assert_eq!(run.wait(INCOMPLETE), Some((5, vec![EndFaults])));
        run
    }

    fn step(&mut self, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        self.machine.step(MonoTime::from_millis(self.now * 1000), input, &mut out);
        out
    }

    /// Repeats an input each second, at most `count` times. Returns the first outputs with their second.
    fn repeat(&mut self, count: u64, input: Input) -> Option<(u64, Vec<Output>)> {
        (0..count).find_map(|_| {
            self.now += 1;
            let out = self.step(input);
            (!out.is_empty()).then_some((self.now, out))
        })
    }

    fn wait(&mut self, seen: Observation) -> Option<(u64, Vec<Output>)> {
        self.repeat(1000, Input::Observed(seen))
    }

    /// Like [`Run::wait`], for an application that sends a request each second.
    fn wait_with_requests(&mut self, seen: Observation) -> Option<(u64, Vec<Output>)> {
        (1..=1000).find_map(|requests| self.repeat(1, Input::Observed(Observation { requests, ..seen })))
    }

    #[track_caller]
    fn pass(&mut self, count: u64, seen: Observation) {
        assert_eq!(self.repeat(count, Input::Observed(seen)), None);
    }
}

/// The first outputs if a fault lasts until second 20.
fn after_fault(rules: Rules, seen: Observation) -> Option<(u64, Vec<Output>)> {
    let mut run = Run::new(rules);
    run.repeat(20, Input::Observed(Observation { is_disturbed: true, ..seen })).or_else(|| run.wait_with_requests(seen))
}

#[test]
fn written_and_committed_is_finished_after_1_s_even_during_a_fault() {
    assert_eq!(after_fault(SIMULATED, DONE), Some((1, vec![Finish])));
}

#[test]
fn committed_with_missing_keys_is_quiet_after_5_s_without_a_fault() {
    assert_eq!(after_fault(SIMULATED, INCOMPLETE), Some((20 + 5, vec![EndFaults])));
}

#[test]
fn written_but_not_committed_is_finished_after_10_s_without_a_fault() {
    assert_eq!(after_fault(SIMULATED, Observation { is_committed: false, ..DONE }), Some((20 + 10, vec![Finish])));
}

#[test]
fn a_reader_that_never_commits_is_quiet_after_70_s_without_a_fault() {
    let seen = Observation { keeps_own_offsets: true, ..UNCOMMITTED };
    assert_eq!(after_fault(SIMULATED, seen), Some((20 + 70, vec![EndFaults])));
    assert_eq!(after_fault(SIMULATED, Observation { is_read: false, ..seen }), None);
}

#[test]
fn a_member_of_a_group_with_missing_keys_and_commits_is_never_quiet() {
    assert_eq!(after_fault(SIMULATED, UNCOMMITTED), None);
}

#[test]
fn a_starting_process_is_stopped_only_if_nothing_is_left_to_do() {
    let starting = |seen| Run::new(SIMULATED).wait_with_requests(Observation { is_starting: true, ..seen });
    assert_eq!(starting(DONE), Some((1 + 30, vec![Finish])));
    assert_eq!(starting(INCOMPLETE), None);
}

#[test]
fn heartbeats_delay_the_stop_by_10_s_or_by_70_s_while_keys_are_missing() {
    let with_heartbeats = |seen| Run::new(SIMULATED).wait(Observation { work: Work::Other, ..seen });
    assert_eq!(with_heartbeats(DONE), Some((10 + 1, vec![Finish])));
    assert_eq!(with_heartbeats(INCOMPLETE), Some((70 + 5, vec![EndFaults])));
}

#[test]
fn pending_work_always_delays_the_stop_and_another_transaction_does_while_keys_are_missing() {
    let with = |work, seen| Run::new(SIMULATED).wait(Observation { work, ..seen });
    assert_eq!(with(Work::Pending, DONE), None);
    assert_eq!(with(Work::Transaction, INCOMPLETE), None);
    assert_eq!(with(Work::Transaction, DONE), Some((10 + 1, vec![Finish])));
}

#[test]
fn quiet_time_lengthens_each_wait() {
    let mut run = Run::new(Rules { quiet_time: Some(seconds(100)), ..SIMULATED });
    assert_eq!(run.clone().wait(DONE), Some((100, vec![Finish])));
    assert_eq!(run.wait(INCOMPLETE), Some((100, vec![EndFaults])));
    assert_eq!(run.wait(INCOMPLETE), Some((200, stop_after(200, None))));
}

#[test]
fn a_simulated_check_waits_35_s_for_retries_after_the_last_fault() {
    assert_eq!(after_fault(Rules { has_check: true, ..SIMULATED }, DONE), Some((20 + 35, vec![Finish])));
    assert_eq!(after_fault(Rules { has_check: true, ..REAL_TIME }, DONE), Some((20 + 5, vec![Finish])));
}

#[test]
fn an_incomplete_result_gets_70_s_and_one_more_start() {
    let mut run = Run::finishing(SIMULATED);
    assert_eq!(run.wait(INCOMPLETE), Some((5 + 70, stop_after(75, None))));
    assert!(!run.machine.can_start_again());

    run.pass(4, Observation { is_stopping: true, ..INCOMPLETE });
    assert_eq!(run.wait(INCOMPLETE), Some((80, vec![StartClients])));
    assert_eq!(run.clone().wait(UNCOMMITTED), Some((80 + 130, vec![Finish])));
    assert_eq!(run.wait(INCOMPLETE), Some((80 + 35, vec![Finish])));
    assert_eq!(run.step(Input::RunEnds), [], "the standstill is already recorded");
}

#[test]
fn open_requests_get_330_s() {
    let seen = Observation { work: Work::Pending, ..INCOMPLETE };
    assert_eq!(Run::finishing(SIMULATED).wait(seen), Some((5 + 330, stop_after(335, None))));
}

#[test]
fn a_late_copy_restarts_the_wait_and_the_last_copy_ends_it() {
    let mut run = Run::finishing(SIMULATED);
    run.pass(54, INCOMPLETE);
    assert_eq!(run.clone().wait(Observation { steps: 2, ..INCOMPLETE }), Some((60 + 70, stop_after(70, None))));
    assert_eq!(run.wait(Observation { steps: 2, ..DONE }), Some((60, vec![Finish])));
}

#[test]
fn real_time_waits_5_s_after_faults_and_has_no_last_start() {
    assert_eq!(Run::finishing(REAL_TIME).wait(INCOMPLETE), Some((5 + 5, vec![Finish])));
    assert_eq!(Run::new(REAL_TIME).wait(Observation { has_had_faults: false, ..INCOMPLETE }), Some((5, vec![Finish])));
    assert!(!Completion::new(REAL_TIME).can_start_again());
}

#[test]
fn a_failed_check_causes_the_last_start() {
    let mut run = Run::new(Rules { has_check: true, ..SIMULATED });
    assert_eq!(run.wait(Observation { check_awaits_start: true, ..DONE }), Some((1, stop_after(1, None))));
}

#[test]
fn at_the_time_limit_a_slow_application_ends_and_a_stuck_one_starts_again() {
    let mut run = Run::new(SIMULATED);
    run.pass(29, UNCOMMITTED);
    assert_eq!(run.step(Input::PastTimeLimit), [TimeOut]);

    run.pass(1, UNCOMMITTED);
    assert_eq!(run.step(Input::PastTimeLimit), stop_after(30, Some(Overdue::TimeLimit)));
    assert_eq!(run.step(Input::PastTimeLimit), []);
    assert_eq!(run.wait(DONE), Some((31, vec![StartClients])));
    assert_eq!(run.wait(DONE), Some((31 + 35, vec![TimeOut])), "catching up now is too late");
}

#[test]
fn an_application_that_falls_silent_after_a_fault_has_hung_after_330_s() {
    let mut run = Run::new(SIMULATED);
    run.pass(20, Observation { is_disturbed: true, ..UNCOMMITTED });
    assert_eq!(run.wait(UNCOMMITTED), Some((20 + 330, stop_after(330, Some(Overdue::Silence)))));
    assert_eq!(run.wait(DONE), Some((351, vec![StartClients])));
    assert_eq!(run.wait(DONE), Some((351 + 35, vec![TimeOut])), "catching up now is too late");
}

#[test]
fn a_slow_application_gets_the_whole_time_limit() {
    assert_eq!(Run::new(SIMULATED).wait_with_requests(UNCOMMITTED), None);
    assert_eq!(Run::new(SIMULATED).wait(Observation { has_had_faults: false, ..UNCOMMITTED }), None);
    assert_eq!(Run::new(SIMULATED).wait(Observation { work: Work::Pending, ..UNCOMMITTED }), None);
    assert_eq!(Run::new(REAL_TIME).wait(UNCOMMITTED), None);
}

#[test]
fn a_longer_quiet_time_or_time_limit_allows_a_longer_silence() {
    let decision = |rules| Run::new(rules).wait(UNCOMMITTED).map(|(second, _)| second);
    assert_eq!(decision(Rules { quiet_time: Some(seconds(500)), ..SIMULATED }), Some(500));
    assert_eq!(decision(Rules { extra_time: seconds(600), ..SIMULATED }), Some(330 + 600));
}

#[test]
fn an_application_that_never_began_gets_no_last_start() {
    let mut run = Run { machine: Completion::new(SIMULATED), now: 600 };
    assert_eq!(run.step(Input::PastTimeLimit), [TimeOut]);
}

#[test]
fn the_time_limit_cuts_a_later_stage_only_after_660_s() {
    assert_eq!(Run::finishing(SIMULATED).repeat(1000, Input::PastTimeLimit), Some((5 + 660, vec![TimeOut])));
}

#[test]
fn nothing_starts_again_once_the_run_ends() {
    let mut run = Run::finishing(SIMULATED);
    assert_eq!(run.step(Input::RunEnds), [RecordStandstill(seconds(5))]);
    assert_eq!(run.step(Input::RunEnds), []);
    assert_eq!(run.wait(Observation { work: Work::Pending, ..INCOMPLETE }), None);
}

/// The result of a last start, after which the application has made these copies and steps.
fn hang(copied: u64, steps: u64, missing: Missing) -> Option<Hang> {
    let mut backlog = Backlog::default();
    backlog.copied = copied;
    backlog.steps = steps;
    LastStart::default().hang(&backlog, missing, false)
}

#[test]
fn a_record_that_will_not_come_again_is_a_loss_and_no_hang() {
    assert_eq!(hang(0, 0, Missing::Lost), None);
    assert_eq!(hang(0, 3, Missing::Lost), None);
}

#[test]
fn an_application_that_continues_only_after_the_last_start_hung() {
    assert_eq!(hang(1, 1, Missing::Nothing), Some(Hang::Continued));
    assert_eq!(hang(1, 1, Missing::Lost), Some(Hang::Continued));
    assert_eq!(hang(1, 1, Missing::CanCome), Some(Hang::ContinuedPartly));
    assert_eq!(LastStart::default().hang(&Backlog::default(), Missing::Nothing, true), Some(Hang::CheckPassed));
}

#[test]
fn an_application_that_still_has_not_read_a_record_hung() {
    assert_eq!(hang(0, 0, Missing::CanCome), Some(Hang::StayedStuck));
}

#[test]
fn without_missing_copies_only_the_time_limit_shows_a_hang() {
    let late = LastStart { overdue: Some(Overdue::TimeLimit), ..LastStart::default() };
    assert_eq!(late.hang(&Backlog::default(), Missing::Nothing, false), Some(Hang::StayedStuck));
    assert_eq!(hang(0, 0, Missing::Nothing), None);
}
