//! The checks of an application that copies records.

use super::subject;
use super::traces::{KeyTrace, SHOWN, Traces, Wanted};
use crate::Judged;
use crate::verdict::RESULT;
use crate::{Activity, Seen};
use crate::{Copies, Feed, Guarantee};
use checker::cite;
use checker::{Acks, CheckResult, OpKind, Outcome, RequirementKind};
use reports::impact::{Entry, Kind};
use reports::text::{counted, moment, number};
use std::time::Duration;

const COMPARED_VALUES: &str = "Values were compared, because each copy has the value of a record with its key. \
    If the application computes its values, add --changes-values";

const UNEXPLAINED_VALUES: &str = "the application wrote one value of a key in place of another, without reading it \
    again. If it computes its values, add --changes-values; otherwise it copies the wrong ones";

const ONLY_COUNTED: &str = "the application changes values and has processed records again, so a second copy can hide \
    the loss of another record with the same key; give each record its own key, or add --check";

/// The records of the input that must have a copy.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    /// The application has ended by itself.
    All,
    /// It was stopped when it was quiet. Only what will not come again is due.
    Committed,
    /// It had no chance to finish.
    None,
}

/// What the rest of the verdict needs.
pub(crate) struct Shortfall {
    /// `3 of 30 keys`
    pub(crate) missing: String,
    pub(crate) hint: Option<String>,
    /// A broker has refused all of them, so waiting longer would not help.
    pub(crate) is_final: bool,
    /// The application can still read one of them again.
    pub(crate) can_come: bool,
}

struct Case<'a> {
    copies: &'a Copies,
    feed: &'a Feed,
    seen: &'a Seen<'a>,
    wanted: Vec<Wanted>,
    /// The values show which record a copy belongs to.
    keeps_values: bool,
    /// The application has ended by itself before it had committed any of the missing records.
    has_ended_early: bool,
    traces: Vec<KeyTrace<'a>>,
    /// Why the application may not be at fault.
    doubt: Option<&'static str>,
    /// What the simulation refused a guest, if that may be why copies are missing.
    refused: Option<String>,
}

impl Copies {
    /// Adds the checks, and returns what is missing. The run began at `wall_ms`.
    pub(crate) fn judge(
        &self,
        feed: &Feed,
        (seen, activity): (&Seen<'_>, &Activity),
        (due, doubt, wall_ms): (Due, Option<&'static str>, i64),
        out: &mut Judged,
    ) -> Option<Shortfall> {
        let input = &feed.input;
        let output = subject(&self.outputs);
        let Traces { wanted, keys: traces, aborted, keeps_values, has_unexplained_values, may_hide_loss } =
            feed.traces(self, seen, activity, wall_ms);
        if wanted.is_empty() {
            out.gaps.push(format!("nothing was written to {input}, so no copy was checked"));
            return None;
        }
        if has_unexplained_values {
            out.gaps.push(UNEXPLAINED_VALUES.to_owned());
        } else if may_hide_loss && self.guarantee != Guarantee::ExactlyOnce {
            out.requirements.add(RequirementKind::Application.missing(RESULT, ONLY_COUNTED));
        }

        let is_past = |record: &Wanted| record.place.is_some_and(|(id, offset)| activity.backlog.is_past(id, offset));
        let without_copy = || traces.iter().flat_map(|trace| &trace.missing).map(|index| &wanted[*index]);
        let (all, missing) = (wanted.len(), without_copy().count());
        let can_come = !without_copy().all(is_past);
        let has_ended_early = activity.habits.has_tried_to_commit() && !without_copy().any(is_past);
        let hint = if missing == all { feed.hint(&self.outputs, seen, activity) } else { None };

        let refused = activity.processes.notices.cause();
        let case = Case { copies: self, feed, seen, wanted, keeps_values, has_ended_early, traces, doubt, refused };
        case.complete(
            &|index| due == Due::All || due == Due::Committed && is_past(&case.wanted[index]),
            hint.as_deref(),
            out,
        );
        case.once(out);
        if feed.has_aborted {
            case.committed(&aborted, feed.reads_uncommitted(seen), out);
        }
        let disordered = case.sum(&|trace| trace.is_out_of_order.into()) as u64;
        let sentence = format!("The copies of {} are out of order in {output}.", counted(disordered, "key"));
        out.entries.extend(
            (disordered > 0).then(|| Entry::new(Kind::OutOfOrder, Some(&self.outputs[0]), disordered, sentence)),
        );
        let repeated = match case.doubled() {
            0 if missing == all => String::new(),
            0 => ", each once".to_owned(),
            some => format!(", {some} more than once"),
        };
        out.lines.push(format!("In the end, {output} has {} of {input}{repeated}.", case.share(all - missing)));
        (missing > 0).then(|| Shortfall {
            missing: case.share(missing),
            hint,
            can_come,
            is_final: case.refusal().is_some(),
        })
    }
}

impl Case<'_> {
    fn sum(&self, count: &dyn Fn(&KeyTrace<'_>) -> usize) -> usize {
        self.traces.iter().map(count).sum()
    }

    /// The error with which a broker refused all missing copies.
    fn refusal(&self) -> Option<&'static str> {
        let mut errors = self.traces.iter().filter(|trace| !trace.missing.is_empty()).map(KeyTrace::refusal);
        errors.next()?.filter(|first| errors.all(|other| other == Some(*first))).map(|error| error.name())
    }

    fn doubled(&self) -> usize {
        self.sum(&|trace| trace.doubled.min(trace.records.len()))
    }

    /// `3 of 30 keys`, or of records if keys are repeated.
    fn share(&self, count: usize) -> String {
        let all = self.wanted.len();
        format!(
            "{} of {}",
            number(count as u64),
            counted(all as u64, if all == self.traces.len() { "key" } else { "record" })
        )
    }

    fn describe(&self, trace: &KeyTrace<'_>) -> String {
        let (records, copies) = (trace.records.len(), trace.found.len());
        let mut line = match self.wanted[trace.records[0]] {
            Wanted { key: None, .. } => {
                format!("the input has {} without a key, and the output {copies}", counted(records as u64, "record"))
            }
            Wanted { fed: Some(index), .. } => trace.describe(&self.feed.records[index].0, self.seen.ctx),
            Wanted { key: Some(key), .. } => trace.describe(self.seen.text(key).as_bytes(), self.seen.ctx),
        };
        if records > 1 && self.wanted[trace.records[0]].key.is_some() {
            line += &format!("; the input has it {records} times, and the output {copies}");
        }

        // A count does not show which record is missing.
        if (self.keeps_values || records == 1)
            && let Some(index) = trace.missing.first()
        {
            line.extend(self.passing(&self.wanted[*index]));
        }
        line
    }

    /// Where a record without a copy is, and the first commit beyond it.
    fn passing(&self, record: &Wanted) -> Option<String> {
        let (partition, offset) = record.place?;
        let commit = self.seen.history.ops.iter().find_map(|op| {
            let OpKind::CommitOffsets(commit) = &op.kind else { return None };
            let (_, next) = commit.offsets.iter().find(|(other, next)| *other == partition && *next > offset)?;
            let at = moment(Duration::from_nanos(op.invoked.0));
            (op.outcome != Outcome::Fail)
                .then(|| format!(", and group {} asked to commit offset {next} at {at}", commit.group))
        });
        Some(format!(
            "; {}@{offset} has no copy{}",
            self.seen.ctx.partition_name(partition),
            commit.unwrap_or_default()
        ))
    }

    fn evidence(&self, first: String, is_case: &dyn Fn(&KeyTrace<'_>) -> bool) -> checker::Proof {
        let cases = self.traces.iter().filter(|trace| is_case(trace)).take(SHOWN).map(|trace| self.describe(trace));
        cite::proof(|| [first].into_iter().chain(cases).collect::<Vec<_>>())
    }

    fn complete(&self, is_due: &dyn Fn(usize) -> bool, hint: Option<&str>, out: &mut Judged) {
        let input = &self.feed.input;
        let output = subject(&self.copies.outputs);
        let mut check = CheckResult::new("copies-complete");
        let overdue = |trace: &KeyTrace<'_>| trace.missing.iter().filter(|index| is_due(**index)).count();
        let (count, mut cases) = (self.sum(&overdue), self.traces.iter().filter(|trace| overdue(trace) > 0));
        check.opportunity((self.wanted.len() - self.sum(&|trace| trace.missing.len()) + count) as u64);
        if count > 0 {
            let what = format!("{output} lacks {} of {input}", self.share(count));
            let (lost, expired) = (cases.clone().find_map(|trace| trace.lost), cases.find_map(|trace| trace.expired));
            let first = match (lost, expired, hint, self.doubt) {
                (Some(send), ..) => {
                    let why = if send.acks == Acks::Leader { ", as Kafka allows with acks=1" } else { "" };
                    format!("the cluster lost acknowledged records{why}: {what}")
                }
                (_, Some(timestamp), ..) => format!(
                    "retention deleted copies whose timestamps were older than retention.ms when they were sent: {what}. \
                     One is {timestamp}; Kafka expects milliseconds"
                ),
                _ if let Some(refused) = &self.refused => {
                    format!("topic {what}. The simulation may be why: {refused}")
                }
                (.., Some(hint), _) => format!("topic {what}. {hint}"),
                (.., Some(doubt)) => format!("topic {what}; {doubt}"),
                _ if let Some(error) = self.refusal() => {
                    format!("the application lost records: {what}. Their last copies were refused with {error}")
                }
                _ if self.traces.iter().all(|trace| overdue(trace) == 0 || trace.is_shadowed) => {
                    format!(
                        "the application lost records: {what}. Its client sent them with the sequence numbers of other records"
                    )
                }
                _ if self.has_ended_early => {
                    format!(
                        "the application ended before it was done: {what}. It has not committed them, so they can come again"
                    )
                }
                _ if self
                    .traces
                    .iter()
                    .all(|trace| overdue(trace) == 0 || trace.found.len() >= trace.records.len()) =>
                {
                    format!("the application lost records or changed their values: {what}. {COMPARED_VALUES}")
                }
                _ => format!("the application lost records: {what}"),
            };
            let mut proof = self.evidence(first, &|trace| overdue(trace) > 0 && trace.lost.is_some() == lost.is_some());
            if count == self.wanted.len() && hint.is_none() && expired.is_none() {
                proof.evidence.push(format!("a copy counts only if it has the key of its record in {input}"));
            }
            check.violate("Each key of the input is in the output.", proof, None);
            // The account of the cluster has the others.
            let own = self.sum(&|trace| if trace.lost.is_none() && !self.has_ended_early { overdue(trace) } else { 0 })
                as u64;
            let sentence = format!("There is no copy in {output} of {} of {input}.", counted(own, "record"));
            out.entries.extend((own > 0).then(|| Entry::new(Kind::Lost, Some(&self.copies.outputs[0]), own, sentence)));
        }
        out.checks.push(check);
    }

    fn once(&self, out: &mut Judged) {
        let input = &self.feed.input;
        let output = subject(&self.copies.outputs);
        let count = self.doubled();
        let what = format!("{output} has {} of {input} more than once", self.share(count));
        let is_of_cluster = self.traces.iter().any(KeyTrace::was_stored_twice);
        if count > 0 && !is_of_cluster {
            let entry =
                Entry::new(Kind::WrittenTwice, Some(&self.copies.outputs[0]), count as u64, format!("Topic {what}."));
            out.entries.push(entry.because("The application sent them again.", None));
        }
        if self.copies.guarantee == Guarantee::ExactlyOnce {
            let mut check = CheckResult::new("copies-once");
            check.opportunity((self.wanted.len() - self.sum(&|trace| trace.missing.len())) as u64);
            let first = match (is_of_cluster, self.doubt) {
                (true, _) => format!("the cluster doubled records: {what}"),
                (false, Some(doubt)) => format!("topic {what}; {doubt}"),
                (false, None) if self.traces.iter().all(|trace| trace.found.len() <= trace.records.len()) => {
                    format!("the application doubled records or changed their values: {what}. {COMPARED_VALUES}")
                }
                (false, None) => format!("the application doubled records: {what}"),
            };
            if count > 0 {
                check.violate(
                    "No key of the input is in the output twice.",
                    self.evidence(first, &|trace| trace.doubled > 0),
                    None,
                );
            }
            out.checks.push(check);
        }
    }

    fn committed(&self, aborted: &KeyTrace<'_>, reads_uncommitted: bool, out: &mut Judged) {
        let input = &self.feed.input;
        let output = subject(&self.copies.outputs);
        let mut check = CheckResult::new("copies-committed");
        let how = "It fetched with read_uncommitted; set isolation.level=read_committed";
        check.opportunity(1);
        if !aborted.found.is_empty() {
            let what = format!("{} of {input}", counted(aborted.found.len() as u64, "aborted record"));
            let first = if reads_uncommitted {
                format!("the application copied {what}. {how}")
            } else {
                format!("topic {output} has {what}")
            };
            check.violate(
                "No aborted record of the input is in the output.",
                cite::proof(|| vec![first, aborted.describe(Feed::ABORTED, self.seen.ctx)]),
                None,
            );
        } else if reads_uncommitted {
            out.lines.push(format!("The application can get the aborted records of {input}. {how}."));
        }
        out.checks.push(check);
    }
}
