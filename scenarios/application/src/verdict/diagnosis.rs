//! The sentences that lead from a failure of the application to its cause.

use super::copies::Shortfall;
use crate::activity::client_settings::Risk;
use crate::activity::progress::{Hang, LastStart, Missing, Overdue};
use crate::{Activity, Ending, ExternalClients, Judged, Seen, Stop};
use checker::{OpKind, Outcome};
use reports::text::{counted, moment};
use scenarios_results::{RESULTS_COMPLETE, RESULTS_ONCE, SAME_RESULT};
use scenarios_system::log::frequent_timers::Frequent;

/// Frequent wakeups for this many seconds are worth a line even if the application has caught up.
const NOTICEABLE_SECONDS: u64 = 10;

/// Whether a log now starts after a record that the application has written to it.
fn has_deleted_output(seen: &Seen<'_>) -> bool {
    seen.history.ops.iter().any(|op| {
        let OpKind::Send(send) = &op.kind else { return false };
        let is_deleted =
            send.offset.zip(seen.ctx.log_starts.get(&send.partition)).is_some_and(|(offset, start)| offset < *start);
        // Kafka Streams deletes the records of these topics itself.
        let is_purged =
            || seen.ctx.topics.get(&send.partition.topic).is_some_and(|name| name.ends_with("-repartition"));
        is_deleted && !is_purged() && seen.payload(send.value).is_some_and(|payload| payload.instance.is_some())
    })
}

impl ExternalClients {
    /// What its last start has shown about an application that stood still. `None` if only a loss is left, or nothing.
    pub(crate) fn hang(&self, activity: &Activity, start: &LastStart, short: Option<&Shortfall>) -> Option<String> {
        let missing = match short {
            None => Missing::Nothing,
            Some(short) if short.can_come => Missing::CanCome,
            Some(_) => Missing::Lost,
        };
        let result = match start.hang(&activity.backlog, missing, activity.is_cured())? {
            Hang::CheckPassed => "Its check passed only after one more start",
            Hang::ContinuedPartly => "After one more start it went on, but did not finish",
            Hang::Continued => "It went on only after one more start",
            Hang::StayedStuck => "One more start did not help",
        };

        let who = if self.is_system() { "system" } else { "command" };
        let limit = match start.overdue {
            Some(Overdue::TimeLimit) => ", and had not caught up at the time limit",
            Some(Overdue::Silence) => ", and had stopped fetching",
            None => "",
        };
        let seconds = activity.standstill.as_ref()?.time.as_secs();
        Some(format!("the {who} hung: it stood still for {seconds} s without a fault{limit}. {result}"))
    }

    /// A sentence about the process that has woken up very often for the longest time, if for `least_seconds` or more.
    fn frequent_wakeups(&self, activity: &Activity, least_seconds: u64) -> Option<String> {
        let frequent =
            activity.processes.wakeups.most_frequent().filter(|frequent| frequent.seconds >= least_seconds)?;
        let Frequent { instance, seconds, per_second } = frequent;
        let who = self.who(instance);
        Some(format!(
            "Timers woke {who} {per_second} times per second for {seconds} s, which slows the simulation down."
        ))
    }

    /// Adds what the wire and the application's output show, if one of its checks has failed.
    pub(crate) fn diagnose(&self, seen: &Seen<'_>, activity: &Activity, judged: &mut Judged) {
        if let Some(LastStart { at, .. }) = &activity.last_start {
            let at = moment(*at);
            judged.lines.push(format!("At {at}, trial restarted the application to check for redelivery."));
        }
        if let Some(stall) = activity.standstill.as_ref().and_then(|standstill| standstill.longest_stall) {
            let seconds = stall.as_secs();
            judged
                .lines
                .push(format!("The application stood still for {seconds} s without a fault, and then went on."));
            judged.stall = Some(reports::Slow::new("a stall of the application", stall));
        }
        let failed = judged.checks.iter().filter(|check| check.violations_in_all > 0);
        let failed: Vec<&str> = failed.map(|check| &*check.id).collect();
        if failed.is_empty() || self.has_failed_at_start(activity) {
            return judged.lines.extend(self.frequent_wakeups(activity, NOTICEABLE_SECONDS));
        }

        // A check of the user can fail for a loss and for a repetition.
        let is_open = failed.contains(&reports::OWN_CHECK) || failed.contains(&SAME_RESULT);
        let has_lost = failed.contains(&"copies-complete") || failed.contains(&RESULTS_COMPLETE);
        let has_repeated = failed.contains(&"copies-once") || failed.contains(&RESULTS_ONCE);
        let has_doubtful_send =
            seen.history.ops.iter().any(|op| matches!(op.kind, OpKind::Send(_)) && op.outcome == Outcome::Unknown);
        let risks = activity.habits.risks(&|risk| {
            let fits = is_open || if risk.can_lose() { has_lost } else { has_repeated };
            fits && (risk != Risk::NoIdempotence || has_doubtful_send)
        });
        let was_stopped = matches!(activity.ending, Some(Ending::Stopped(Stop::TimeLimit | Stop::CaughtUp)));
        let is_behind = was_stopped && (failed.contains(&"command") || is_open && !activity.backlog.is_committed());
        let mut lines = Vec::from_iter(activity.standstill.as_ref().and_then(|standstill| standstill.added.clone()));
        lines.extend(risks);
        if is_open && has_deleted_output(seen) {
            lines.push("Records of the application were deleted before the end; if retention deleted them, check their timestamps and retention.ms.".to_owned());
        }
        if is_behind && let Some(standstill) = &activity.standstill {
            lines.extend_from_slice(&standstill.lines);
        }
        if is_behind && activity.last_start.as_ref().is_some_and(|start| start.overdue == Some(Overdue::Silence)) {
            lines.push("If the application may pause for so long, raise --time-limit.".to_owned());
        }
        lines.extend(self.frequent_wakeups(activity, if is_behind { 1 } else { NOTICEABLE_SECONDS }));

        let instances = self.application.as_ref().map_or(0, |application| application.options.instances as usize);
        lines.extend(activity.processes.output.frequent_error(instances).map(|(line, count, instance)| {
            let who = self.who(instance);
            let line = broker_types::OneLine(&line);
            match count {
                1 => format!("An error of {who}: {line}"),
                _ => format!("Most frequent error of {who}, {}: {line}", counted(count, "time")),
            }
        }));
        judged.caveats.extend_from_slice(&lines);
        judged.lines.extend(lines);
    }
}
