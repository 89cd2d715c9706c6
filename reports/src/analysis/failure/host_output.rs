//! The timeline of a failure of another broker. Only its faults, its processes and its output are known.

use super::{Line, fault_number, line_of};
use crate::analysis::timeline::faults::{ending, phrase};
use crate::model::guests::Guests;
use crate::model::{RunRecord, merged};
use crate::text::printable::printable_line;
use checker::{OpKind, Outcome, Violation};
use std::time::Duration;

/// How many lines of each host are shown before the moment, and as many after it: in a summary, and with `-v`.
const LINES: [usize; 2] = [2, 10];
/// Output that is further from the moment has little to do with it.
const WINDOW: Duration = Duration::from_secs(15);

/// In order of time.
pub(super) fn timeline(run: &RunRecord, violation: &Violation, verbose: bool) -> Vec<Line> {
    let faults = merged(&run.faults);
    let mut lines = Vec::new();
    for (index, fault) in faults.iter().enumerate().filter(|(_, fault)| fault.has_effect()) {
        lines.push(Line {
            note: fault_number(index, faults.len()),
            ..Line::plain(Some(fault.from), phrase(fault, run))
        });
        lines.extend(fault.to.zip(ending(fault, run)).map(|(at, text)| Line::plain(Some(at), text)));
    }

    let acknowledged = acknowledgement(run, violation);
    let moment = acknowledged.as_ref().and_then(|line| line.at).or(violation.at_ns.map(Duration::from_nanos));
    let moment = moment.or(faults.last().map(|fault| fault.to.unwrap_or(fault.from))).unwrap_or_default();
    lines.extend(acknowledged);
    if let Some(guests) = &run.guests {
        lines.extend(guests.events.iter().map(|event| Line::plain(Some(event.at), event.text.clone())));
        lines.extend(output_around(guests, moment, LINES[usize::from(verbose)]));
    }
    lines.extend(line_of(violation));
    lines.sort_by_key(|line| line.at);
    lines
}

/// The first acknowledgement of the offset that a violation is about.
fn acknowledgement(run: &RunRecord, violation: &Violation) -> Option<Line> {
    let subject = violation.subject.as_ref()?;
    let offset = Some(broker_types::Offset(subject.offset?));
    let is_meant = |kind: &OpKind| match kind {
        OpKind::Send(send) => send.offset == offset && run.partition_name(send.partition) == subject.log,
        _ => false,
    };
    let op = run.history.ops.iter().find(|op| op.outcome == Outcome::Ok && is_meant(&op.kind))?;
    Some(Line::plain(Some(Duration::from_nanos(op.returned?.0)), format!("{subject} is acknowledged")))
}

fn output_around(guests: &Guests, moment: Duration, count: usize) -> Vec<Line> {
    let mut lines = Vec::new();
    for (number, host) in (1..).zip(&guests.hosts) {
        let is_near = |at: Duration| !at.is_zero() && at.abs_diff(moment) <= WINDOW;
        let own = Vec::from_iter(guests.output.iter().filter(|line| line.instance == number && is_near(line.at)));
        let (before, after) = own.split_at(own.partition_point(|line| line.at <= moment));
        let shown = before[before.len().saturating_sub(count)..].iter().chain(after.iter().take(count));
        lines.extend(shown.map(|line| Line::plain(Some(line.at), format!("{host} | {}", printable_line(&line.text)))));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::guests::Printed;

    #[test]
    fn each_host_shows_its_lines_next_to_the_moment() {
        let line = |(instance, at): (u32, u64)| Printed { at: Duration::from_secs(at), instance, text: at.to_string() };
        let output = [(1, 17), (1, 18), (1, 20), (2, 1), (2, 19), (1, 21), (1, 22), (2, 60)].map(line).into();
        let guests = Guests { hosts: vec!["node".to_owned(), "store".to_owned()], output, ..Guests::default() };
        let shown = output_around(&guests, Duration::from_secs(20), 1).into_iter().map(|line| line.text);
        assert_eq!(Vec::from_iter(shown), ["node | 20", "node | 21", "store | 19"]);
    }
}
