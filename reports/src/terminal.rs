//! The report for a terminal: the verdict, what happened, the evidence, and the command that runs it again.

use crate::account::Account;
use crate::allowed::{Harm, allowances};
use crate::cause::Cause;
use crate::fault::merged;
use crate::printable::{printable, printable_line};
use crate::run_report::{Standing, tally};
use crate::story::SHORT_STORY;
use crate::text::{counted, labeled, moment, number, seconds, wrapped};
use crate::{CheckLine, Checked, FaultLine, RunReport, Timeline, answer, cause, groups, story};
use broker_types::OneLine;
use broker_types::lean::LeanSet;
use checker::{Context, RequirementKind, Requirements, Status, Verdict, Violation};
use owo_colors::{OwoColorize, Style};
use std::fmt::Write;
use std::time::Duration;

/// Where the notes on the right start.
const NOTES: usize = 76;

/// Renders one run. Without `color`, the text has no escape codes.
#[must_use]
pub fn render(report: &RunReport, color: bool, verbose: bool) -> String {
    let paint = Paint { color };
    let timeline = &report.timeline;
    let mut text = String::new();
    headline(&mut text, report, &paint);
    let account = report.account();

    let results = |text: &mut String| {
        text.push_str(&account.render(verbose, None, &|sentence| paint.warn(sentence)));
        allowed_summary(text, &report.checks, (&timeline.context, &account), &paint, verbose);
    };
    let limits: String =
        cause::exceeded_limits(report).iter().map(|line| paint.head(&wrapped(line, 2)) + "\n").collect();

    let mut application = timeline.application.iter();
    match cause::cause(report, verbose) {
        Some(cause) => {
            self::cause(&mut text, &cause, &paint);
            text.push_str(&limits);
            if verbose {
                results(&mut text);
            } else {
                let stated = cause::stated_entry(report, &account);
                text.push_str(&account.render(false, stated, &|sentence| paint.warn(sentence)));
                allowed_reasons(&mut text, &report.checks);
            }
        }
        None => {
            if !report.question.is_empty() {
                let _ = writeln!(text, "  {}", paint.dim(&printable_line(&report.question)));
            }
            if let Some(answer) = answer::answer(report) {
                let _ = writeln!(text, "{}", wrapped(&printable_line(&answer), 2));
            }
            // The result of the application's own check is its first line.
            let own_check = report.checks.iter().find(|check| check.id == cause::OWN_CHECK);
            if own_check.is_some_and(|check| check.opportunities > 0 && check.violations == 0)
                && let Some(line) = application.next()
            {
                let _ = writeln!(text, "{}", wrapped(&printable_line(line), 2));
            }
            if let Some(sentence) = crate::coverage::sentence(report).filter(|_| report.verdict == Verdict::Pass) {
                let _ = writeln!(text, "{}", paint.warn(&wrapped(&sentence, 2)));
            }
            text.push_str(&limits);
            for reason in report.reasons.iter().filter(|_| limits.is_empty()) {
                let _ = writeln!(text, "{}", wrapped(reason, 2));
            }
            results(&mut text);
            events(&mut text, timeline, if verbose { usize::MAX } else { SHORT_STORY });
        }
    }
    for line in report.unchecked_results() {
        let _ = writeln!(text, "{}", paint.warn(&wrapped(&printable_line(&line), 2)));
    }
    text += &crate::assumptions::text(&timeline.assumptions, (!verbose).then_some("-v"), 2);
    for line in application {
        let _ = writeln!(text, "{}", wrapped(&printable_line(line), 2));
    }
    for line in if verbose { groups::lines(&timeline.clients.groups, true) } else { Vec::new() } {
        let _ = writeln!(text, "{}", wrapped(&line, 2));
    }
    summary(&mut text, &report.checks);
    if verbose {
        details(&mut text, report, &paint);
    }
    let events = counted(report.events, "event");
    if !report.known.is_empty() {
        let _ = writeln!(text, "{}{}", paint.head("Known"), labeled("        ", &report.known, 13));
    }
    let _ = writeln!(text, "{}    {}", paint.head("Run again"), report.reproduce);
    let commit = report.commit.as_ref().map(|commit| format!(", commit {commit}")).unwrap_or_default();
    let _ = writeln!(text, "{}  {:032x}, {events}{commit}", paint.head("Fingerprint"), report.fingerprint);
    printable(&text, color)
}

/// The most important events of a run.
#[must_use]
pub fn story(report: &RunReport, color: bool) -> String {
    let paint = Paint { color };
    let mut text = String::new();
    match cause::cause(report, false) {
        Some(cause) => self::cause(&mut text, &cause, &paint),
        None => events(&mut text, &report.timeline, SHORT_STORY),
    }
    text
}

/// The same, and what happened to the user's data.
#[must_use]
pub fn story_with_account(report: &RunReport) -> String {
    story(report, false) + &report.account().render(false, None, &str::to_owned)
}

fn events(text: &mut String, timeline: &Timeline, max_lines: usize) {
    for line in story::story(timeline, max_lines) {
        let _ = writeln!(text, "{}", wrapped(line.trim_start(), 2 + line.len() - line.trim_start().len()));
    }
}

/// What broke, and how it came to that.
fn cause(text: &mut String, cause: &Cause, paint: &Paint) {
    let _ = writeln!(text, "{}", paint.head(&wrapped(&cause.sentence, 2)));
    for line in &cause.output {
        let _ = writeln!(text, "    {}", printable_line(line));
    }

    for line in &cause.lines {
        let at = line.at.map_or_else(|| "…".to_owned(), moment);
        let sign = if line.is_violation { paint.bad("✗") } else { " ".to_owned() };
        let padding = NOTES.saturating_sub(line.text.chars().count() + 15);
        let note = match (line.note.is_empty(), line.is_violation) {
            (true, _) => String::new(),
            (false, true) => format!("{:padding$}  {}", "", paint.bad(&line.note)),
            (false, false) => format!("{:padding$}  {}", "", paint.dim(&line.note)),
        };
        let what = labeled(&" ".repeat(15), &line.text, 17);
        let _ = writeln!(text, "  {sign} {at:>9}  {}{note}", what.trim_start());
    }
    for line in &cause.evidence {
        let _ = writeln!(text, "{}", wrapped(line, 4));
    }
}

/// One line, so that the allowed findings do not crowd out a violation.
fn allowed_reasons(text: &mut String, checks: &[CheckLine]) {
    let reasons = checks.iter().flat_map(|check| check.allowed.keys().chain(check.not_judged.keys()));
    let reasons = Vec::from_iter(reasons.map(String::as_str).collect::<LeanSet<_>>()).join(", ");
    if !reasons.is_empty() {
        let _ = writeln!(text, "{}", wrapped(&format!("Allowed or not judged: {reasons}; -v explains them."), 2));
    }
}

/// What Kafka allows of the findings, and why.
fn allowed_summary(
    text: &mut String,
    checks: &[CheckLine],
    (context, account): (&Context, &Account),
    paint: &Paint,
    verbose: bool,
) {
    for allowance in allowances(checks) {
        // The account has these records, and the rule.
        if !verbose && account.explains(allowance.reason) && allowance.harm() == Harm::Deleted {
            continue;
        }
        let _ = writeln!(text, "{}", paint.warn(&wrapped(&allowance.summary(), 2)));
        for line in allowance.explanation(context, account, verbose) {
            let _ = writeln!(text, "{}", wrapped(&line, 4));
        }
    }
    for line in crate::not_judged::sentences(checks) {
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
        Verdict::Pass if checks.iter().any(|check| !check.not_judged.is_empty()) => " · not all was judged",
        _ => "",
    }
}

/// One line about all checks.
fn summary(text: &mut String, checks: &[CheckLine]) {
    let failed = checks.iter().filter(|check| check.standing() == Standing::Failed);
    let names: Vec<&str> = failed.map(|check| check.id.as_str()).collect();
    let line = match (names.len(), checks.len()) {
        (_, 0) => return,
        (0, _) => tally(checks),
        (failed, all) => format!("{failed} of {all} checks failed: {}", names.join(", ")),
    };
    let _ = writeln!(text, "{}", wrapped(&format!("{line}; -v lists all."), 2));
}

/// What only `-v` shows: all violations, the whole story, the traffic, faults with their effects, and every check.
fn details(text: &mut String, report: &RunReport, paint: &Paint) {
    let timeline = &report.timeline;
    violations(text, &report.violations, &report.checks, paint, true);
    allowed_evidence(text, &report.checks, paint);
    if !report.violations.is_empty() {
        let _ = writeln!(text, "\n{}", paint.head("What happened"));
        for line in story::story(timeline, usize::MAX) {
            let _ = writeln!(text, "  {}", OneLine(&line));
        }
    }
    let _ = writeln!(text, "\n{}\n  {}", paint.head("Traffic"), story::clients(timeline));
    if !timeline.faults.is_empty() {
        let _ = writeln!(text, "\n{}", paint.head("Faults and their effects"));
        for fault in merged(&timeline.faults) {
            let _ = writeln!(text, "  {}", fault_line(&fault));
        }
    }
    let _ = writeln!(text, "\n{}", paint.head("Checks"));
    checks(text, &report.checks, paint);
    for rule in &report.timeline.context.rules_off {
        let _ = writeln!(text, "  {} the rule that {}", paint.warn("off "), rule.text());
    }
    let _ = writeln!(text);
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
    let lines = crate::checked::lines(judged);
    let caveat = caveat(judged.verdict, &lines, &judged.requirements);
    let _ = writeln!(text, "{}  {name}{model} · {operations}{caveat}", word(judged.verdict, &paint));
    allowed_summary(&mut text, &lines, (&judged.context, &Account::default()), &paint, verbose);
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
        summary(&mut text, &lines);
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

fn headline(text: &mut String, report: &RunReport, paint: &Paint) {
    let word = word(report.verdict, paint);
    let caveat = caveat(report.verdict, &report.checks, &report.timeline.requirements);
    let what = format!("{} · seed {}{caveat}", report.title(), report.seed_text());
    let expected = match (report.verdict == report.expected, report.expected) {
        (true, Verdict::Pass) => format!("{} simulated", seconds(Duration::from_millis(report.simulated_ms))),
        (true, _) => "as expected".to_owned(),
        (false, expected) => format!("expected: {expected}"),
    };
    let padding = NOTES.saturating_sub(what.chars().count() + 6);
    let _ = writeln!(text, "{word}  {what}{:padding$}  {}", "", paint.dim(&expected));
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
        let _ = writeln!(text, "  {sign} {:<24} {result}{}", check.id, check.not_judged_suffix());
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
    use crate::{ClientResults, Event, Lag, Observed, Outcomes, Timeline, What};
    use broker_types::observation::LogStart;
    use broker_types::{LeaderEpoch, NodeId, Offset, TopicIdPartition, Uuid};
    use checker::{CheckOutcome, CheckResult};

    fn check(id: &str, outcome: CheckOutcome, opportunities: u64) -> CheckLine {
        CheckLine { outcome, opportunities, ..CheckLine::from(&CheckResult::new(id)) }
    }

    fn timeline() -> Timeline {
        let ms = Duration::from_millis;
        let power_loss = FaultLine {
            hit: crate::hit::Hit::default(),
            kind: "power-loss".to_owned(),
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
            hit: crate::hit::Hit::default(),
            kind: "slow-disk".to_owned(),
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
        Timeline {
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
            ..Timeline::default()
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
            timeline: timeline(),
            checks: vec![
                check("lost-write", CheckOutcome::Pass, 5_950),
                check("l1-append-order", CheckOutcome::Pass, 17_850),
                check("metadata-truncated", CheckOutcome::Vacuous, 0),
            ],
            violations: Vec::new(),
            bug: None,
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
    fn the_error_of_a_node_comes_first_and_other_nodes_faults_are_left_out() {
        let mut report = violated();
        report.timeline.node_errors.push((Duration::from_secs(8), "broker-2 cannot start: no space".to_owned()));
        let other = FaultLine { nodes: vec![NodeId(3)], kind: "crash".to_owned(), ..report.timeline.faults[0].clone() };
        report.timeline.faults.push(other);
        let text = story(&report, false);
        assert!(text.starts_with("  At 8.000s, broker-2 cannot start: no space. "), "{text}");
        assert!(text.find("was acknowledged").unwrap() > text.find("broker-2 loses power").unwrap(), "{text}");
        assert!(!text.contains("broker-3"), "{text}");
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
        for text in [render(&report, false, true), crate::page(&report).expect("a page")] {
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
