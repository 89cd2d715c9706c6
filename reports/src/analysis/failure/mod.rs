//! What broke in a run, and why: the first violation in time, the life of its record, and what followed from it.

mod host_output;

use crate::analysis::impact::{Entry, Impact, Kind};
use crate::analysis::timeline;
use crate::analysis::timeline::faults::phrase;
use crate::analysis::timeline::life::{Step, life};
use crate::analysis::timeline::{Concern, Replicas, is_general};
use crate::analysis::verdict::allowed;
use crate::analysis::verdict::allowed::MISSING;
use crate::analysis::verdict::allowed::REMOVED_MARKER;
use crate::analysis::{AT_MOST, RunReport};
use crate::model::RunRecord;
use crate::model::merged;
use crate::model::record::partition;
use crate::text::{counted, moment};
use broker_types::lean::LeanSet;
use broker_types::{Offset, TopicIdPartition};
use checker::{CHECKS, CheckInfo, Evidence, Lost, Reason, Subject, Violation};
use std::time::Duration;

/// The most events before and between violations.
const SHORT: usize = 8;
/// The most lines of evidence in a summary.
const SHORT_EVIDENCE: usize = 5;

/// The answer to "What broke, and why?".
pub(crate) struct Cause {
    /// `An acknowledged record is gone: orders-0, offset 199.`
    pub(crate) sentence: String,
    /// See [`check_output`].
    pub(crate) output: Vec<String>,
    /// In order of time.
    pub(crate) lines: Vec<Line>,
    /// What the first violation is based on, unless the lines show that.
    pub(crate) evidence: Vec<String>,
}

#[derive(Clone)]
pub(crate) struct Line {
    /// `None` if the line stands for events that were left out.
    pub(crate) at: Option<Duration>,
    pub(crate) text: String,
    /// `fault 1 of 2`, or the names of violated checks.
    pub(crate) note: String,
    /// A guarantee is violated at this moment.
    pub(crate) is_violation: bool,
}

impl Line {
    pub(crate) fn plain(at: Option<Duration>, text: String) -> Self {
        Line { at, text, note: String::new(), is_violation: false }
    }
}

/// The violation that explains a failure: the first in time that Kafka does not document, or else the first. If that is only a symptom
/// which clients saw, and records are lost, it is their loss.
pub(crate) fn first(report: &RunReport) -> Option<&Violation> {
    first_of(candidates(report))
}

/// The one of these violations that explains the others best.
pub(crate) fn first_of(candidates: Vec<&Violation>) -> Option<&Violation> {
    let is_documented = |violation: &Violation| Reason::of(violation).is_some();
    let earliest = candidates.iter().copied().min_by_key(|violation| (is_documented(violation), rank(violation)))?;
    let is_symptom = is_documented(earliest)
        || CheckInfo::find(&earliest.check).is_some_and(|check| check.evidence == Evidence::BlackBox);
    let losses = candidates
        .into_iter()
        .filter(|one| is_symptom && is_loss(one) && is_documented(one) == is_documented(earliest));
    losses.min_by_key(|violation| rank(violation)).or(Some(earliest))
}

/// If known bugs explain some violations, the report is about the others. If they explain all, it is about the bug that names the run.
fn candidates(report: &RunReport) -> Vec<&Violation> {
    let kafka = report.run.kafka.as_ref().filter(|kafka| kafka.known_violations.contains(&kafka.known_bug));
    let is_shown = |index: usize| kafka.is_none_or(|kafka| kafka.known_violations.get(index) == Some(&kafka.known_bug));
    let shown = report.violations.iter().enumerate().filter(|(index, _)| is_shown(*index)).map(|(_, one)| one);

    // A broken guarantee can be why a limit was exceeded.
    let (limits, others): (Vec<_>, Vec<_>) = shown.partition(|one| one.check == AT_MOST);
    if others.is_empty() { limits } else { others }
}

fn is_loss(violation: &Violation) -> bool {
    MISSING.contains(&violation.check.as_str()) && Reason::of(violation) != Some(Reason::Trimmed)
}

/// Kafka's rule behind a failure, if the run fails only because it allows no loss.
#[must_use]
pub fn documented_reason(report: &RunReport) -> Option<Reason> {
    Reason::of(first(report)?)
}

/// That rule as a sentence, with advice.
#[must_use]
pub fn documented_rule(report: &RunReport) -> Option<String> {
    let reason = documented_reason(report)?;
    let advice = allowed::advice(report, reason);
    Some(format!("No bug: Kafka documents this ({reason}), but the scenario does not allow it.{advice}"))
}

/// The check that explains a failure. It is the first that was violated, unless that is a symptom of lost records.
#[must_use]
pub fn first_check(report: &RunReport) -> Option<&str> {
    first(report).map(|violation| violation.check.as_str())
}

/// The check that the owner of an application gives as a command.
pub const OWN_CHECK: &str = "own-check";
/// The checks of failures inside nodes.
pub const NO_NODE_FAILURE: &str = "no-node-failure";
pub const NO_EXCEPTION: &str = "no-exception";
pub const NO_DEADLOCK: &str = "no-deadlock";

/// What a failure inside a node has in common with others: `NullPointerException in Partition.makeLeader`.
#[must_use]
pub fn group_of(violation: &Violation) -> Option<&str> {
    violation.facts.grouped_as.as_deref()
}

/// The group of the violation that explains a failure, if it has one.
#[must_use]
pub fn first_group(report: &RunReport) -> Option<&str> {
    group_of(first(report)?)
}

/// The lines of the application's own check that head the report of its failure.
pub(crate) fn check_output(report: &RunReport) -> &[String] {
    first(report).filter(|first| first.check == OWN_CHECK).and_then(|first| first.evidence.get(1..)).unwrap_or_default()
}

/// What broke first, in one sentence; `None` if nothing was violated. It does not need the observations.
#[must_use]
pub fn failure(report: &RunReport) -> Option<String> {
    let first = first(report)?;
    let own = first.evidence.first().filter(|_| speaks_for_itself(first));
    Some(own.map_or_else(|| sentence(report, first), |fact| capitalized(fact)) + &node_error(report, first))
}

/// The first lines of the proof behind [`failure`], for the summary of a campaign.
#[must_use]
pub fn evidence(report: &RunReport) -> Vec<String> {
    let Some(first) = first(report) else { return Vec::new() };
    let lines = first.evidence.iter().skip(usize::from(speaks_for_itself(first)));
    // The heading of the failure already names its group.
    lines.filter(|line| !line.starts_with(checker::cite::GROUPED_AS)).take(SHORT_EVIDENCE).cloned().collect()
}

/// The first error that keeps a node down at the time of a violation, as a space and a sentence. Empty without one.
fn node_error(report: &RunReport, violation: &Violation) -> String {
    if let Some(disks) = report.impact.as_ref().and_then(|impact| full_disks(report, impact)) {
        return format!(" {}", disks.sentence);
    }
    let end = violation.at_ns.filter(|_| !is_general(&violation.check)).map_or(Duration::MAX, Duration::from_nanos);
    let error = report.run.node_errors.iter().filter(|(at, _)| *at <= end && group_of(violation).is_none()).min();
    error.map(|(at, text)| format!(" At {}, {}.", moment(*at), text.trim_end_matches('.'))).unwrap_or_default()
}

/// The entry about full disks, if the first violation is only that the cluster got stuck.
pub(crate) fn full_disks<'a>(report: &RunReport, impact: &'a Impact) -> Option<&'a Entry> {
    if is_stuck(report) { impact.worst(Kind::FullDisks) } else { None }
}

/// Whether the first violation is that the cluster or its clients made no progress.
pub(crate) fn is_stuck(report: &RunReport) -> bool {
    first_check(report).is_some_and(|check| is_general(check) && CheckInfo::find(check).is_some())
}

/// The main steps in the life of a record whose loss is no violation.
pub(crate) fn short_life(report: &RunReport, subject: &Subject) -> Option<Vec<Line>> {
    let (partition, offset) = record(&report.run, subject, None)?;
    let mut steps = life(&report.run, partition, offset);
    steps.retain(|step| !step.is_routine);
    if let Some(replaced) = steps.iter().position(|step| step.replaces) {
        steps.truncate(replaced + 1);
    }
    steps.iter_mut().find(|step| step.fault.is_none())?.text.insert_str(0, &format!("{subject}: "));

    let mut lines = steps.into_iter().map(|step| Line::plain(Some(step.at), step.text)).collect();
    shorten(&mut lines);
    Some(lines)
}

/// The record that the first violation is about.
#[must_use]
pub fn first_record(report: &RunReport) -> Option<&Subject> {
    first(report)?.subject.as_ref().filter(|subject| subject.offset.is_some())
}

/// The life of a record, by the name of its partition; `None` if there is no such partition. If several topics had the
/// name, the subject of the first violation is in the topic that existed at the time of that violation.
#[must_use]
pub fn life_in(report: &RunReport, subject: &Subject) -> Option<Vec<Step>> {
    let violation = first(report).filter(|first| first.subject.as_ref() == Some(subject));
    let (partition, offset) = record(&report.run, subject, violation.and_then(|violation| violation.at_ns))?;
    Some(life(&report.run, partition, offset))
}

/// Whether the run has exceeded a limit by this entry.
pub(crate) fn exceeds_limit(report: &RunReport, entry: &Entry) -> bool {
    report.violations.iter().any(|one| one.check == AT_MOST && one.evidence.contains(&entry.sentence))
}

/// A sentence for each limit that the run has exceeded, with its entry unless the first screen has that.
pub(crate) fn exceeded_limits(report: &RunReport) -> Vec<String> {
    let impact = report.impact();
    let is_shown = |sentence: &String| impact.lines(false).iter().any(|line| line.entry.sentence == *sentence);
    let lines = report.violations.iter().filter(|one| one.check == AT_MOST).filter_map(|one| {
        let [limit, entry, ..] = &one.evidence[..] else { return None };
        Some(if is_shown(entry) { capitalized(limit) } else { format!("{} {entry}", capitalized(limit)) })
    });
    lines.collect()
}

/// Returns `None` if no guarantee was violated.
pub(crate) fn cause(report: &RunReport, verbose: bool) -> Option<Cause> {
    let first = first(report).filter(|first| first.check != AT_MOST)?;
    let subject = first.subject.as_ref();
    if report.run.system.is_some() {
        let sentence = failure(report)?;
        let lines = host_output::timeline(&report.run, first, verbose);
        let mut seen = LeanSet::new();
        let evidence = first.evidence.iter().skip(usize::from(speaks_for_itself(first)));
        let evidence = evidence.filter(|line| seen.insert(*line)).cloned().collect();
        let sentence = format!("{sentence} This violates the guarantee `{}`: {}", first.check, first.guarantee);
        return Some(Cause { sentence, output: Vec::new(), lines, evidence });
    }
    let record = subject.and_then(|subject| record(&report.run, subject, first.at_ns));
    let mut lines = record.map_or(Vec::new(), |(partition, offset)| of_record(report, partition, offset));
    let mut shows_violation = lines.iter().any(|line| line.is_violation);
    if !shows_violation && !lines.is_empty() && CheckInfo::find(&first.check).is_some_and(|check| check.is_loss) {
        lines.extend(line_of(first));
        shows_violation = true;
    }
    // The life of a lost record shows all that the evidence does. Any other violation needs its proof.
    let is_proven = shows_violation && is_loss(as_clients_saw(report, first));
    let mut state = record.and_then(|(partition, _)| state_at(&report.run, partition, first));
    if !shows_violation {
        let concern = Concern::of(&report.run, first);
        lines = before(report, first, &concern);
        state = concern.partitions.first().and_then(|partition| state_at(&report.run, *partition, first));
    }
    if !verbose {
        shorten(&mut lines);
    }
    let mut evidence = first.evidence.clone();
    let sentence = match speaks_for_itself(first) && !evidence.is_empty() {
        true => capitalized(&evidence.remove(0)),
        false => sentence(report, first),
    };
    let sentence = sentence + &node_error(report, first);
    let output = check_output(report).to_vec();
    evidence.drain(..output.len());
    evidence.extend(state);
    if is_proven && !verbose {
        evidence.clear();
    }
    let mut seen = LeanSet::new();
    evidence.retain(|line| first.check == NO_DEADLOCK || seen.insert(line.clone()));
    Some(Cause { sentence, output, lines, evidence })
}

/// The replicas of a partition at the time of a violation.
fn state_at(run: &RunRecord, partition: TopicIdPartition, violation: &Violation) -> Option<String> {
    let at = violation.at_ns.map(Duration::from_nanos);
    let state = Replicas::of(run).state(partition, at.unwrap_or(Duration::MAX))?;
    Some(format!("{} at {}: {state}", run.partition_name(partition), at.map_or("the end".to_owned(), moment)))
}

/// The limit of Kafka that a violation of this run shows, in a sentence.
#[must_use]
pub fn known_limit(report: &RunReport) -> Option<&'static str> {
    let hangs = |partition, offset: Offset| {
        let subject = Some(Subject { log: report.run.partition_name(partition), offset: Some(offset.0) });
        report.violations.iter().any(|one| one.check == "hanging-transaction" && one.subject == subject)
    };
    let ledger = report.run.context.ledger.iter().flatten();
    ledger.filter(|entry| entry.reason == Reason::UncleanElection).find_map(|entry| match &entry.lost {
        Lost::Marker { partition, offsets, .. } if hangs(*partition, offsets.start) => Some(REMOVED_MARKER),
        _ => None,
    })
}

/// Whether the first fact of a violation says more than the name of its check: a panic, an expectation of the scenario, or a
/// request that failed at the end.
fn speaks_for_itself(violation: &Violation) -> bool {
    CheckInfo::find(&violation.check).is_none_or(|check| check.id == "canaries")
}

fn capitalized(text: &str) -> String {
    let mut chars = text.chars();
    let first = chars.next().map(|first| first.to_uppercase().to_string()).unwrap_or_default();
    format!("{first}{}.", chars.as_str().trim_end_matches('.'))
}

/// Nodes see a violation before clients do, and the end of a run shows what was left of it. Specific checks come first.
fn rank(violation: &Violation) -> (u64, Option<Evidence>, bool, bool) {
    (
        violation.at_ns.unwrap_or(u64::MAX),
        CheckInfo::find(&violation.check).map(|check| check.evidence),
        is_general(&violation.check),
        // These also fail if a partition has no leader.
        matches!(violation.check.as_str(), "high-watermark-at-log-end" | "isr-full"),
    )
}

/// The violation that shows what `first` means for clients, if there is one for the same record.
fn as_clients_saw<'a>(report: &'a RunReport, first: &'a Violation) -> &'a Violation {
    let is_for_clients = |violation: &&Violation| {
        let check = CheckInfo::find(&violation.check);
        violation.subject.is_some()
            && violation.subject == first.subject
            && check.is_some_and(|check| check.evidence == Evidence::BlackBox && check.is_loss)
    };
    // The registry has the worst ones first.
    let severity = |violation: &&Violation| CHECKS.iter().position(|check| check.id == violation.check);
    report.violations.iter().filter(is_for_clients).min_by_key(severity).unwrap_or(first)
}

fn violations_of(report: &RunReport, ids: &[&str]) -> u64 {
    report.checks.iter().filter(|check| ids.contains(&check.id.as_str())).map(|check| check.violations).sum()
}

/// The entry that the sentence of the failure already states: full disks, or the only entry about lost records.
pub(crate) fn stated_entry<'a>(report: &RunReport, impact: &'a Impact) -> Option<&'a Entry> {
    if let Some(disks) = full_disks(report, impact) {
        return Some(disks);
    }
    let shown = as_clients_saw(report, first(report)?);
    let lost = impact.total(Kind::Lost);
    let is_stated = lost > 0 && !speaks_for_itself(shown) && violations_of(report, &MISSING) >= lost;
    impact.worst(Kind::Lost).filter(|entry| is_stated && entry.amount == lost)
}

fn sentence(report: &RunReport, first: &Violation) -> String {
    let shown = as_clients_saw(report, first);
    let what = CheckInfo::find(&shown.check).map_or(shown.guarantee.as_str(), |check| check.failure);
    let place_after = |words: &str| match &shown.subject {
        Some(Subject { log, offset: Some(offset) }) => format!("{words}{log}, offset {offset}"),
        Some(Subject { log, offset: None }) => format!("{words}{log}"),
        None => String::new(),
    };
    let [place, first] = [": ", ", the first in "].map(place_after);
    let what = what.trim_end_matches('.');

    let lost = violations_of(report, &MISSING).min(report.impact().total(Kind::Lost));
    let twice = violations_of(report, &["duplicate"]);
    let is_blind = report.violations.iter().any(|one| Reason::of(one) == Some(Reason::AcksZero));
    let gone = format!(
        "{} {} gone",
        counted(lost, if is_blind { "sent record" } else { "acknowledged record" }),
        if lost == 1 { "is" } else { "are" }
    );
    match () {
        () if lost == 1 && is_blind && is_loss(shown) => format!("{gone}{place}."),
        () if lost > 1 && is_loss(shown) => format!("{gone}{first}."),
        () if lost > 0 && !is_loss(shown) => format!("{what}{place}. Besides, {gone}."),
        () if twice > 1 && shown.check == "duplicate" => {
            format!("{} were written twice{first}.", counted(twice, "record"))
        }
        () => format!("{what}{place}."),
    }
}

fn record(run: &RunRecord, subject: &Subject, at_ns: Option<u64>) -> Option<(TopicIdPartition, Offset)> {
    Some((partition(run, &subject.log, at_ns)?, Offset(subject.offset?)))
}

/// The life of a record, with the checks that were violated on the way.
fn of_record(report: &RunReport, partition: TopicIdPartition, offset: Offset) -> Vec<Line> {
    let run = &report.run;
    let name = run.partition_name(partition);
    let about = |violation: &&Violation| violation.subject.as_ref().is_some_and(|subject| subject.log == name);
    let violations: Vec<&Violation> = report.violations.iter().filter(about).collect();
    let steps = life(run, partition, offset);
    let faults = merged(&run.faults).len();
    let mut placed: LeanSet<&str> = LeanSet::new();
    let mut lines: Vec<Line> = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let mut checks = checks_of(run, &violations, &steps, index);
        placed.extend(&checks);
        // Clients notice a loss at the latest when another record takes the offset.
        if step.replaces {
            let is_near = |violation: &&&Violation| {
                !placed.is_empty() || violation.subject.as_ref().is_some_and(|subject| subject.offset == Some(offset.0))
            };
            let seen = violations.iter().filter(is_near).map(|violation| violation.check.as_str());
            checks.extend(seen.filter(|check| !placed.contains(check)));
            placed.extend(&checks);
        }
        if step.is_routine && checks.is_empty() {
            continue;
        }
        let note = match step.fault {
            Some(index) => fault_number(index, faults),
            None => names(&checks),
        };
        lines.push(Line { at: Some(step.at), text: step.text.clone(), note, is_violation: !checks.is_empty() });
    }
    lines
}

/// The checks that were violated by a step: the last one of its node at that moment.
fn checks_of<'a>(run: &RunRecord, violations: &[&'a Violation], steps: &[Step], index: usize) -> LeanSet<&'a str> {
    let step = &steps[index];
    let Some(node) = step.node else { return LeanSet::new() };
    if steps[index + 1..].iter().any(|later| (later.at, later.node) == (step.at, step.node)) {
        return LeanSet::new();
    }
    let name = run.node_name(node);
    let is_its = |violation: &&&Violation| {
        violation.at_ns.map(Duration::from_nanos) == Some(step.at) && violation.by.as_ref() == Some(&name)
    };
    violations.iter().filter(is_its).map(|violation| violation.check.as_str()).collect()
}

/// At most two names, and how many more there are.
fn names(checks: &LeanSet<&str>) -> String {
    let all: Vec<&str> = checks.iter().copied().collect();
    match &all[..] {
        [first, second, others @ ..] if !others.is_empty() => format!("{first}, {second}, {} more", others.len()),
        all => all.join(", "),
    }
}

fn fault_number(index: usize, of: usize) -> String {
    format!("fault {} of {of}", index + 1)
}

/// The faults, events and losses of what is concerned, before a violation that no record explains.
fn before(report: &RunReport, first: &Violation, concern: &Concern<'_>) -> Vec<Line> {
    let run = &report.run;
    let end = first.at_ns.map_or(Duration::MAX, Duration::from_nanos);
    let all = merged(&run.faults);
    let faults = all.iter().enumerate().filter(|(_, fault)| fault.from <= end && concern.is_hit_by(fault));
    let mut lines: Vec<Line> = faults
        .map(|(index, fault)| Line {
            at: Some(fault.from),
            text: phrase(fault, run),
            note: fault_number(index, all.len()),
            is_violation: false,
        })
        .collect();
    let events = [timeline::events(run, concern), concern.losses(), concern.transactions(end)];
    let events = events.into_iter().flatten().filter(|(at, _)| *at <= end);
    lines.extend(events.map(|(at, text)| Line { at: Some(at), text, note: String::new(), is_violation: false }));
    lines.sort_by_key(|line| line.at);
    lines.extend(line_of(first).filter(|_| !speaks_for_itself(first)));
    lines
}

/// A violation as an event of its own, if it has a time.
fn line_of(violation: &Violation) -> Option<Line> {
    let what = CheckInfo::find(&violation.check).map_or(violation.guarantee.as_str(), |check| check.failure);
    let at = Some(Duration::from_nanos(violation.at_ns?));
    Some(Line { at, text: what.to_owned(), note: violation.check.clone(), is_violation: true })
}

/// Keeps the first line, which shows what was promised, and the last ones up to the last violation.
fn shorten(lines: &mut Vec<Line>) {
    if let Some(last) = lines.iter().rposition(|line| line.is_violation) {
        lines.truncate(last + 1);
    }
    let extra = lines.len().saturating_sub(SHORT);
    if extra > 1 {
        let omitted = counted(extra as u64, "more event");
        let text = format!("{omitted}; -v lists all");
        lines.splice(1..=extra, [Line { at: None, text, note: String::new(), is_violation: false }]);
    }
}
