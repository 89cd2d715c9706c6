//! The report for a terminal: the verdict, what happened, the evidence, and the command that runs it again.

mod screen;

use crate::analysis::CheckLine;
use crate::analysis::RunReport;
use crate::analysis::failure;
use crate::analysis::failure::{Cause, Line};
use crate::analysis::impact::Impact;
use crate::analysis::impact::groups;
use crate::analysis::timeline;
use crate::analysis::timeline::SHORT_TIMELINE;
use crate::analysis::verdict::allowed::allowances;
use crate::analysis::verdict::answer;
use crate::analysis::verdict::checked;
use crate::analysis::verdict::checked::Checked;
use crate::analysis::verdict::coverage;
use crate::analysis::verdict::not_judged;
use crate::analysis::verdict::notes::notes_text;
use crate::analysis::{Standing, tally};
use crate::model::FaultLine;
use crate::model::merged;
use crate::text::printable::{printable, printable_line};
use crate::text::{counted, labeled, moment, number, seconds, seed, width, wrapped};
use broker_types::OneLine;
use checker::{Allowed, Context, RequirementKind, Requirements, Status, Verdict, Violation};
use owo_colors::{OwoColorize, Style};
use screen::Screen;
use std::fmt::Write;
use std::time::Duration;

/// Where the notes of a timeline start, if its lines are short enough.
const NOTES: usize = 72;
/// The column in which the text after `Run again` and similar labels starts.
const NEXT_STEPS: usize = 13;

/// Renders one run. Without `color`, the text has no escape codes.
#[must_use]
pub fn render(report: &RunReport, color: bool, verbose: bool) -> String {
    let paint = Paint { color };
    let impact = report.impact();
    let screen = Screen::new(report, &impact, &paint);

    let verdict = headline(report, &paint) + &screen.verdict();
    let [figures, timeline] = if verbose {
        [all_figures(report, &impact, &paint), all_events(report, &paint)]
    } else {
        [screen.figures() + &screen.remarks(), screen.timeline()]
    };
    printable(&blocks([verdict, figures, timeline, next_steps(report, screen.fix(), &paint)]), color)
}

fn blocks(blocks: [String; 4]) -> String {
    Vec::from_iter(blocks.into_iter().filter(|block| !block.is_empty())).join("\n")
}

fn next_steps(report: &RunReport, fix: Option<(&str, String)>, paint: &Paint) -> String {
    let row =
        |label: &str, text: &str| format!("{}{}{text}\n", paint.head(label), " ".repeat(NEXT_STEPS - label.len()));
    let prose = |label, text: &str| row(label, labeled(&" ".repeat(NEXT_STEPS), text, NEXT_STEPS).trim_start());

    let mut text = fix.map(|(label, fix)| prose(label, &fix)).unwrap_or_default();
    if !report.known.is_empty() {
        text += &prose("Known", &report.known);
    }
    let commit = report.commit.as_ref().map(|commit| format!(", commit {commit}")).unwrap_or_default();
    let fingerprint = format!("{:032x}, {}{commit}", report.fingerprint, counted(report.events, "event"));
    text + &row("Run again", &report.reproduce) + &row("Fingerprint", &fingerprint)
}

/// The figures of `-v`: every harm with its causes, and everything that limits the verdict.
fn all_figures(report: &RunReport, impact: &Impact, paint: &Paint) -> String {
    let run = &report.run;
    let mut text = impact.render(&|sentence| paint.warn(sentence));
    allowed_summary(&mut text, &report.checks, (&run.context, impact), paint, true);
    for line in report.unchecked_results().into_iter().chain(coverage::sentence(report)) {
        let _ = writeln!(text, "{}", paint.warn(&wrapped(&printable_line(&line), 2)));
    }
    text += &notes_text(&report.notes.listed, None, 2);
    for line in report.notes.application.iter().chain(&groups::lines(&run.clients.groups, true)) {
        let _ = writeln!(text, "{}", wrapped(&printable_line(line), 2));
    }
    summary(&mut text, &report.checks, "");
    text
}

fn all_events(report: &RunReport, paint: &Paint) -> String {
    let mut text = String::new();
    match failure::cause(report, true) {
        Some(cause) => text += &violation_body(&cause, paint),
        None => events(&mut text, report, usize::MAX),
    }
    details(&mut text, report, paint);
    text
}

/// The most important events of a run.
#[must_use]
pub fn timeline(report: &RunReport, color: bool) -> String {
    let paint = Paint { color };
    let mut text = String::new();
    match failure::cause(report, false) {
        Some(cause) => text = violation_head(&cause, &paint) + &violation_body(&cause, &paint),
        None => events(&mut text, report, SHORT_TIMELINE),
    }
    text
}

/// The most important events of a run, what happened to the user's data, and the suggested fix.
#[must_use]
pub fn timeline_with_impact(report: &RunReport) -> String {
    let paint = Paint { color: false };
    let impact = report.impact();
    let screen = Screen::new(report, &impact, &paint);
    let head = failure::cause(report, false).map(|cause| violation_head(&cause, &paint)).unwrap_or_default();
    let fix = screen.fix().map(|(label, fix)| screen.row(label, &fix)).unwrap_or_default();
    [head, screen.timeline(), screen.figures(), fix].concat()
}

fn events(text: &mut String, report: &RunReport, max_lines: usize) {
    for line in timeline::timeline(report, max_lines) {
        let _ = writeln!(text, "{}", wrapped(line.trim_start(), 2 + line.len() - line.trim_start().len()));
    }
}

/// What broke.
fn violation_head(cause: &Cause, paint: &Paint) -> String {
    let output = cause.output.iter().map(|line| format!("    {}\n", printable_line(line)));
    paint.head(&wrapped(&cause.sentence, 2)) + "\n" + &output.collect::<String>()
}

/// How it came to a violation, and the proof.
fn violation_body(cause: &Cause, paint: &Paint) -> String {
    timed_lines(&cause.lines, moment, paint) + &evidence_lines(cause)
}

fn evidence_lines(cause: &Cause) -> String {
    cause.evidence.iter().map(|line| wrapped(line, 4) + "\n").collect()
}

/// One line for each event. A note that does not fit beside its event goes below it.
fn timed_lines(lines: &[Line], time: fn(Duration) -> String, paint: &Paint) -> String {
    let time = |line: &Line| line.at.map_or_else(|| "…".to_owned(), time);
    let time_width = lines.iter().map(|line| time(line).chars().count()).max().unwrap_or(0).max(7);
    let indent = time_width + 4;

    let mut text = String::new();
    for line in lines {
        let sign = if line.is_violation { paint.bad("✗") } else { " ".to_owned() };
        let what = labeled(&" ".repeat(indent), &line.text, indent + 2);
        let _ = write!(text, "{sign} {:>time_width$}  {}", time(line), what.trim_start());

        if !line.note.is_empty() {
            let used = what.lines().last().map_or(0, |last| last.chars().count());
            let latest = width().saturating_sub(line.note.chars().count());
            let gap = if used + 2 <= latest {
                " ".repeat(NOTES.clamp(used + 2, latest) - used)
            } else {
                format!("\n{}", " ".repeat(NOTES.min(latest)))
            };
            text += &(gap + &if line.is_violation { paint.bad(&line.note) } else { paint.dim(&line.note) });
        }
        text.push('\n');
    }
    text
}

/// What Kafka allows of the findings, and why.
fn allowed_summary(
    text: &mut String,
    checks: &[CheckLine],
    (context, impact): (&Context, &Impact),
    paint: &Paint,
    verbose: bool,
) {
    for allowance in allowances(checks) {
        let _ = writeln!(text, "{}", paint.warn(&wrapped(&allowance.summary(), 2)));
        for line in allowance.explanation(context, impact, verbose) {
            let _ = writeln!(text, "{}", wrapped(&line, 4));
        }
    }
    for line in not_judged::sentences(checks) {
        let _ = writeln!(text, "{}", paint.warn(&wrapped(&line, 2)));
    }
}

fn allowed_evidence(text: &mut String, checks: &[CheckLine], paint: &Paint) {
    for one in checks.iter().flat_map(|check| &check.allowed_findings) {
        let _ = writeln!(text, "\n{}  allowed ({})", paint.warn(&one.finding.check), one.reason);
        for line in &one.finding.evidence {
            let _ = writeln!(text, "    {}", OneLine(&line));
        }
    }
}

const NOT_ALL_CHECKED: &str = " · not all was checked";

/// The end of the headline of a pass, which is all that `--quiet` prints.
fn caveat(verdict: Verdict, checks: &[CheckLine], requirements: &Requirements) -> &'static str {
    let lacks_result = requirements.iter().any(|listed| {
        listed.kind == RequirementKind::Application && matches!(listed.status, Status::NotChecked { .. })
    });
    let has_findings = checks.iter().any(|check| !check.allowed.is_empty());
    match verdict {
        Verdict::Pass if has_findings && lacks_result => " · with allowed findings · result not checked",
        Verdict::Pass if lacks_result => " · result not checked",
        Verdict::Pass if has_findings => " · with allowed findings",
        Verdict::Pass if requirements.iter().any(|listed| listed.kind == RequirementKind::Fidelity) => NOT_ALL_CHECKED,
        Verdict::Pass if checks.iter().any(|check| !check.not_judged.is_empty()) => NOT_ALL_CHECKED,
        _ => "",
    }
}

/// One line about all checks.
fn summary(text: &mut String, checks: &[CheckLine], hint: &str) {
    let failed = checks.iter().filter(|check| check.standing() == Standing::Failed);
    let names: Vec<&str> = failed.map(|check| check.id.as_str()).collect();
    let line = match (names.len(), checks.len()) {
        (_, 0) => return,
        (0, _) => tally(checks),
        (failed, all) => format!("{failed} of {all} checks failed: {}", names.join(", ")),
    };
    let _ = writeln!(text, "{}", wrapped(&format!("{line}{hint}."), 2));
}

/// What only `-v` shows: all violations, the whole timeline, the traffic, faults with their effects, and every check.
fn details(text: &mut String, report: &RunReport, paint: &Paint) {
    let run = &report.run;
    violations(text, &report.violations, &report.checks, paint, true);
    allowed_evidence(text, &report.checks, paint);
    if !report.violations.is_empty() {
        let _ = writeln!(text, "\n{}", paint.head("What happened"));
        for line in timeline::timeline(report, usize::MAX) {
            let _ = writeln!(text, "  {}", OneLine(&line));
        }
    }
    let _ = writeln!(text, "\n{}\n  {}", paint.head("Traffic"), timeline::clients(run));
    if !run.faults.is_empty() {
        let _ = writeln!(text, "\n{}", paint.head("Faults and their effects"));
        for fault in merged(&run.faults) {
            let _ = writeln!(text, "  {}", fault_line(&fault));
        }
    }
    let _ = writeln!(text, "\n{}", paint.head("Checks"));
    checks(text, &report.checks, paint);
    for rule in &report.run.context.rules_off {
        let _ = writeln!(text, "  {} the rule that {}", paint.warn("off "), rule.text());
    }
}

/// Renders the judgement of one history. Without `color`, the text has no escape codes.
#[must_use]
pub fn render_checked(checked: &Checked, color: bool, verbose: bool) -> String {
    let paint = Paint { color };
    let mut text = String::new();
    let name = &checked.history;
    let judged = match &checked.judged {
        Ok(judged) => judged,
        Err(error) => {
            let _ = writeln!(text, "{}  {name}\n  {error}", paint.bad("INVALID"));
            return text;
        }
    };
    let model = judged.model.map(|model| format!(" · model {model}")).unwrap_or_default();
    let operations = counted(judged.operations as u64, "operation");
    let lines = checked::lines(judged);
    let caveat = match caveat(judged.verdict, &lines, &judged.requirements) {
        "" if judged.verdict == Verdict::Pass && !judged.context.untested.is_empty() => NOT_ALL_CHECKED,
        caveat => caveat,
    };
    let _ = writeln!(text, "{}  {name}{model} · {operations}{caveat}", word(judged.verdict, &paint));
    allowed_summary(&mut text, &lines, (&judged.context, &Impact::default()), &paint, verbose);
    for guarantee in &judged.context.untested {
        let _ = writeln!(text, "{}", wrapped(&format!("Not tested: {}.", OneLine(guarantee)), 2));
    }
    if let Some(lag) = judged.lag {
        let _ = writeln!(text, "  Consumers were up to {} behind.", seconds(Duration::from_nanos(lag.ns())));
    }
    for line in groups::lines(&judged.groups, verbose) {
        let _ = writeln!(text, "  {}", OneLine(&line));
    }
    // The reasons of a violation follow with their evidence.
    for reason in judged.reasons.iter().filter(|_| judged.verdict != Verdict::Violation) {
        let _ = writeln!(text, "  {}", OneLine(&reason));
    }
    let found: Vec<Violation> = judged.checks.iter().flat_map(|check| check.violations.clone()).collect();
    violations(&mut text, &found, &lines, &paint, verbose);
    if verbose && !lines.is_empty() {
        allowed_evidence(&mut text, &lines, &paint);
        let _ = writeln!(text, "\n{}", paint.head("Checks"));
        checks(&mut text, &lines, &paint);
    } else {
        summary(&mut text, &lines, "; -v lists all");
    }
    text
}

fn word(verdict: Verdict, paint: &Paint) -> String {
    match verdict {
        Verdict::Pass => paint.good("PASS"),
        Verdict::Violation => paint.bad("FAIL"),
        Verdict::Inconclusive => paint.warn("INCONCLUSIVE"),
        Verdict::NonDeterministic => paint.bad("NON-DETERMINISTIC"),
    }
}

struct Paint {
    color: bool,
}

impl Paint {
    fn style(&self, text: &str, style: Style) -> String {
        if self.color { text.style(style).to_string() } else { text.to_owned() }
    }
    fn head(&self, text: &str) -> String {
        self.style(text, Style::new().bold())
    }
    fn bad(&self, text: &str) -> String {
        self.style(text, Style::new().red().bold())
    }
    fn good(&self, text: &str) -> String {
        self.style(text, Style::new().green().bold())
    }
    fn dim(&self, text: &str) -> String {
        self.style(text, Style::new().dimmed())
    }
    fn warn(&self, text: &str) -> String {
        self.style(text, Style::new().yellow().bold())
    }
}

fn headline(report: &RunReport, paint: &Paint) -> String {
    let run = format!("{} · seed {}", report.title(), seed(report.seed));
    let requirements = &report.notes.requirements;
    let expected = match (report.verdict == report.expected, report.expected) {
        (_, Verdict::Pass) => String::new(),
        (true, _) => paint.dim(" · as expected"),
        (false, expected) => paint.dim(&format!(" · expected: {expected}")),
    };

    if let Some(lost) = answer::allowed_loss(report) {
        let records = counted(lost, &format!("{} record", report.run.success()));
        let permission = if report.run.context.allowed == Allowed::Counted { "the scenario" } else { "acks=0" };
        let loss = paint.warn(&format!("{records} lost, as {permission} allows"));
        return format!(
            "{}  {run} · {loss}{}{expected}\n",
            paint.warn("PASS"),
            caveat(report.verdict, &[], requirements)
        );
    }
    let remark = match caveat(report.verdict, &report.checks, requirements) {
        "" if expected.is_empty() => {
            paint.dim(&format!(" · {} simulated", seconds(Duration::from_millis(report.simulated_ms))))
        }
        caveat => format!("{caveat}{expected}"),
    };
    format!("{}  {run}{remark}\n", word(report.verdict, paint))
}

/// The first violation of each check with its evidence, and the number of the others. When `verbose`, all that have evidence.
fn violations(text: &mut String, violations: &[Violation], checks: &[CheckLine], paint: &Paint, verbose: bool) {
    let mut seen: Vec<&str> = Vec::new();
    for violation in violations {
        let is_first = !seen.contains(&violation.check.as_str());
        if !is_first && !verbose {
            continue;
        }
        seen.push(&violation.check);
        let _ = writeln!(text, "\n{}  {}", paint.bad(&violation.check), violation.guarantee);
        for line in &violation.evidence {
            let _ = writeln!(text, "    {}", OneLine(&line));
        }
        let total = checks.iter().find(|check| check.id == violation.check).map_or(1, |check| check.violations);
        if is_first && total > 1 && !verbose {
            let more = counted(total - 1, "more violation");
            let _ = writeln!(text, "    {}", paint.dim(&format!("… and {more}; -v shows the first ten")));
        }
    }
}

fn fault_line(fault: &FaultLine) -> String {
    let time = match fault.to {
        Some(to) if to > fault.from => format!("{} to {}", moment(fault.from), moment(to)),
        // It happened at once.
        Some(_) => moment(fault.from),
        None => format!("from {}", moment(fault.from)),
    };
    let effects = fault.effects.iter().filter(|(_, count)| **count > 0);
    let effects: Vec<String> = effects.map(|(name, count)| format!("{name}: {}", number(*count))).collect();
    let effects = if effects.is_empty() { "no effect".to_owned() } else { effects.join(", ") };
    format!("{:<14} {}  {time}  ({effects})", fault.kind, fault.target)
}

/// One line for each check.
fn checks(text: &mut String, lines: &[CheckLine], paint: &Paint) {
    for check in lines {
        let cases = counted(check.opportunities, "case");
        let (sign, result) = match check.standing() {
            Standing::Passed => (paint.good("ok  "), cases),
            Standing::Allowed => (paint.warn("!   "), format!("{cases}{}", allowed(check))),
            Standing::Off => (paint.warn("off "), check.turned_off.clone().unwrap_or_default()),
            Standing::Failed => {
                let violations = counted(check.violations, "violation");
                (paint.bad("FAIL"), format!("{violations} in {cases}{}", allowed(check)))
            }
            Standing::NotJudged => (paint.warn("?   "), cases),
            Standing::Undecided => (paint.warn("??  "), "not decided: the search exceeded its budget".to_owned()),
            Standing::Idle => (paint.dim("--  "), "nothing to check".to_owned()),
        };
        let remarks = check.not_judged_suffix() + &check.recovery_suffix();
        let _ = writeln!(text, "  {sign} {:<24} {result}{remarks}", check.id);
    }
}

fn allowed(check: &CheckLine) -> String {
    if check.allowed.is_empty() {
        return String::new();
    }
    let reasons = check.allowed.iter().map(|(reason, count)| format!("{reason} ({})", number(*count)));
    format!("; allowed: {}", reasons.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ClientResults;
    use crate::model::Event;
    use crate::model::Lag;
    use crate::model::Observed;
    use crate::model::Outcomes;
    use crate::model::RunRecord;
    use crate::model::What;
    use broker_types::observation::LogStart;
    use broker_types::{LeaderEpoch, NodeId, Offset, TopicIdPartition, Uuid};
    use checker::{CheckOutcome, CheckResult};

    fn check(id: &str, outcome: CheckOutcome, opportunities: u64) -> CheckLine {
        CheckLine { outcome, opportunities, ..CheckLine::from(&CheckResult::new(id)) }
    }

    fn run() -> RunRecord {
        let ms = Duration::from_millis;
        let power_loss = FaultLine {
            hit: crate::model::hit::Hit::default(),
            kind: crate::model::FaultKind::PowerLoss,
            target: "leader(orders-0) = broker-2".to_owned(),
            nodes: vec![NodeId(2)],
            from: ms(5_012),
            to: Some(ms(8_012)),
            effects: [("nodes stopped".to_owned(), 1), ("writes lost".to_owned(), 0)].into(),
            required: true,
            step: None,
            links: Vec::new(),
            clock_ms: None,
            sites: Default::default(),
        };
        let slow_disk = FaultLine {
            hit: crate::model::hit::Hit::default(),
            kind: crate::model::FaultKind::SlowDisk,
            target: "broker-3".to_owned(),
            nodes: vec![NodeId(3)],
            from: ms(20_000),
            to: None,
            effects: [].into(),
            required: false,
            step: None,
            links: Vec::new(),
            clock_ms: None,
            sites: Default::default(),
        };
        let partition = TopicIdPartition { topic: Uuid(7), partition: 0 };
        let elected = What::LeaderChanged {
            from: Some(NodeId(2)),
            to: Some(NodeId(1)),
            leader_epoch: LeaderEpoch(1),
            unclean: false,
        };
        RunRecord {
            observed: vec![Observed {
                at: ms(0),
                node: NodeId(2),
                fact: LogStart { partition, log_start: Offset(0) }.into(),
            }],
            events: vec![Event { at: ms(5_894), node: NodeId(101), partition: Some(partition), what: elected }],
            faults: vec![power_loss.clone(), power_loss, slow_disk],
            clients: ClientResults {
                sends: Outcomes { ok: 5_950, failed: 0, unknown: 0 },
                read: 11_900,
                lag: Some(Lag { behind: ms(1_240), partition, at: ms(6_250) }),
                ..ClientResults::default()
            },
            nodes: [1, 2, 3].map(|id| (NodeId(id), format!("broker-{id}"))).into(),
            topics: [(partition.topic, "orders".to_owned())].into(),
            ..RunRecord::default()
        }
    }

    fn passed() -> RunReport {
        RunReport {
            signals: Default::default(),
            scenario: "leader-crash".to_owned(),
            question: "Is an acknowledged write safe when its leader loses power?".to_owned(),
            answer: "Yes".to_owned(),
            seed: 42,
            verdict: Verdict::Pass,
            expected: Verdict::Pass,
            reasons: Vec::new(),
            commit: None,
            fingerprint: 0x0123_4567_89ab_cdef_0011_2233_4455_6677,
            events: 104_512,
            simulated_ms: 61_250,
            marks: [("leader-elected".to_owned(), 9)].into(),
            run: run(),
            checks: vec![
                check("lost-write", CheckOutcome::Pass, 5_950),
                check("l1-append-order", CheckOutcome::Pass, 17_850),
                check("metadata-truncated", CheckOutcome::Vacuous, 0),
            ],
            violations: Vec::new(),
            bug: None,
            notes: crate::Notes::default(),
            impact: None,
            known: String::new(),
            reproduce: "cargo trial run leader-crash --seed 000000000000002a".to_owned(),
        }
    }

    fn violated() -> RunReport {
        let guarantee = "An acknowledged record stays readable: no reader passes its offset without getting it.";
        let violation = |record: &str| Violation {
            facts: Box::default(),
            check: "lost-write".to_owned(),
            guarantee: guarantee.to_owned(),
            subject: Some(checker::Subject { log: "orders-0".to_owned(), offset: Some(17) }),
            by: None,
            evidence: vec![
                format!("record {record} was acknowledged at offset 17 of orders-0 at 5.010s"),
                "reader-1 read up to offset 40 of orders-0 at 9.120s and never got it".to_owned(),
            ],
            at_ns: Some(9_120_000_000),
        };
        let mut report = passed();
        report.scenario = "acks-1-power-loss".to_owned();
        report.verdict = Verdict::Violation;
        report.reasons = vec![format!("lost-write (3 times): {guarantee}")];
        report.violations = vec![violation("7"), violation("8"), violation("9")];
        report.checks[0] = CheckLine { outcome: CheckOutcome::Violation, violations: 3, ..report.checks[0].clone() };
        report.checks[1].allowed = [("acks-1-power-loss".to_owned(), 2)].into();
        report.checks.push(check("log-matching", CheckOutcome::Unknown, 9));
        report
    }

    #[test]
    fn a_pass_fits_on_one_screen() {
        insta::assert_snapshot!(render(&passed(), false, false));
    }

    #[test]
    fn a_violation_has_its_evidence() {
        insta::assert_snapshot!(render(&violated(), false, false));
    }

    #[test]
    fn the_error_of_a_node_follows_the_violation_and_other_nodes_faults_are_left_out() {
        let mut report = violated();
        report.run.node_errors.push((Duration::from_secs(8), "broker-2 cannot start: no space".to_owned()));
        let other =
            FaultLine { nodes: vec![NodeId(3)], kind: crate::model::FaultKind::Crash, ..report.run.faults[0].clone() };
        report.run.faults.push(other);
        let text = timeline(&report, false);
        assert!(
            text.lines().next().unwrap().ends_with("offset 17. At 8.000s, broker-2 cannot start: no space."),
            "{text}"
        );
        assert!(text.find("was acknowledged").unwrap() > text.find("broker-2 loses power").unwrap(), "{text}");
        assert!(!text.contains("broker-3"), "{text}");
    }

    #[test]
    fn a_violation_that_loses_no_record_shows_its_proof_and_no_wait() {
        let mut report = violated();
        let at = Duration::from_millis(9_120);
        let batch = broker_types::observation::Appended {
            partition: TopicIdPartition { topic: Uuid(7), partition: 0 },
            base: Offset(17),
            last: Offset(17),
            leader_epoch: LeaderEpoch(1),
            size: 80,
            crc: 0,
            producer: None,
            is_transactional: false,
            is_control: false,
            role: broker_types::ReplicaRole::Leader,
        };
        report.run.observed.push(Observed { at, node: NodeId(1), fact: batch.into() });
        let wait = crate::analysis::impact::Entry::new(
            crate::analysis::impact::Kind::WithoutWrites,
            None,
            9000,
            "An outage.".to_owned(),
        );
        report.impact = Some(Impact { entries: vec![wait], ..Impact::default() });

        let proof = "broker-3, which is in the ISR, has a log that ends at offset 12";
        report.violations = vec![Violation {
            check: "high-watermark".to_owned(),
            by: Some("broker-1".to_owned()),
            evidence: vec![proof.to_owned()],
            ..report.violations[0].clone()
        }];
        let text = render(&report, false, false);
        assert!(text.contains("appends it") && text.contains(proof) && !text.contains("An outage"), "{text}");
    }

    #[test]
    fn verbose_lists_all_checks_and_violations() {
        insta::assert_snapshot!(render(&violated(), false, true));
    }

    #[test]
    fn checks_that_were_off_or_had_findings_do_not_count_as_passed() {
        let mut report = passed();
        report.checks[1].allowed = [("stale-leader".to_owned(), 2)].into();
        report.checks[2].turned_off = Some("it has no limit".to_owned());
        for text in [render(&report, false, true), crate::render::html::page(&report).expect("a page")] {
            for part in ["1 check passed, 1 had allowed findings, 1 turned off", "it has no limit", "lost nothing"] {
                assert!(text.contains(part), "{part}: {text}");
            }
        }
    }

    #[test]
    fn colors_do_not_change_the_text() {
        let plain = render(&violated(), false, false);
        let painted = render(&violated(), true, false);
        assert!(!plain.contains('\u{1b}') && painted.contains('\u{1b}'));
        assert_eq!(anstream::adapter::strip_str(&painted).to_string(), plain);
    }
}
