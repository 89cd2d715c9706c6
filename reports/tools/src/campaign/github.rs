//! A campaign for GitHub Actions.

use super::{CampaignReport, FailureReport, LINES, impact, notes, result};
use reports::Note;
use reports::text::counted;
use reports::text::printable;
use std::fmt::Write;

/// The most annotations that one campaign adds to a pull request.
const ANNOTATIONS: usize = 3;
/// GitHub refuses larger summaries.
const SUMMARY_BYTES: usize = 64_000;

/// Workflow commands of GitHub Actions: one annotation for each of the first failures, and one for what the campaign lacks.
#[must_use]
pub fn github_annotations(report: &CampaignReport) -> String {
    // Newlines and percent signs end or change a command.
    let escaped = |text: &str| printable::printable(text, false).replace('%', "%25").replace('\n', "%0A");
    let title = |text: &str| escaped(text).replace(':', "%3A").replace(',', "%2C");
    let lines = report.failures.iter().take(ANNOTATIONS).map(|failure| {
        let heading = title(&format!("{} / {}", failure.scenario, failure.check));
        format!("::error title={heading}::{}%0A{}\n", escaped(&with_faults(failure)), escaped(&failure.reproduce))
    });
    let gaps =
        (!report.gaps.is_empty()).then(|| format!("::error title=campaign::{}\n", escaped(&report.gaps.join(" "))));
    lines.chain(gaps).collect()
}

/// The summary of a job in Markdown.
#[must_use]
pub fn github_summary(report: &CampaignReport) -> String {
    let mut text = format!("### trial explore\n\n{}\n", result(report));
    for (index, row) in impact::tables(report).iter().flat_map(|table| table.rows.iter().enumerate()) {
        let line = format!("| {} |\n", row.iter().map(|one| cell(one)).collect::<Vec<_>>().join(" | "));
        text += &if index == 0 { format!("\n{line}{}|\n", "|---".repeat(row.len())) } else { line };
    }
    let prominent = report.notes.iter().filter(|note| !note.is_detail()).take(LINES);
    for note in prominent.map(Note::line).chain(notes(report)) {
        let _ = writeln!(text, "\n{}", cell(&note));
    }
    for kind in &report.kinds {
        if text.len() < SUMMARY_BYTES / 2 {
            let _ = writeln!(text, "\n- {}. {}", cell(&kind.heading()), cell(&kind.evidence()));
        }
    }
    if !report.failures.is_empty() {
        text.push_str("\n| scenario | first violation | runs | what broke | run it again |\n|---|---|---|---|---|\n");
    }
    for (at, failure) in report.failures.iter().enumerate() {
        let FailureReport { scenario, check, count, reproduce, .. } = failure;
        let (scenario, check, what) = (cell(scenario), cell(check), cell(&with_faults(failure)));
        let row = format!("| {scenario} | {check} | {count} | {what} | {} |\n", code(reproduce));
        if text.len() + row.len() > SUMMARY_BYTES {
            let left = counted((report.failures.len() - at) as u64, "more failure");
            let _ = writeln!(text, "\n{left} left out: the summary would be too long.");
            break;
        }
        text.push_str(&row);
    }
    for remark in report.gaps.iter().chain(&report.unchecked()).chain(&report.remarks) {
        let _ = writeln!(text, "\n{}", cell(remark));
    }
    text
}

fn with_faults(FailureReport { what, faults, .. }: &FailureReport) -> String {
    if faults.is_empty() { what.clone() } else { format!("{what} Faults: {faults}.") }
}

/// Markdown that shows this text as it is, also in a table.
fn cell(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '<' => escaped.push_str("&lt;"),
            '\n' | '\r' => escaped.push(' '),
            '\\' | '`' | '*' | '_' | '[' | ']' | '&' | '|' | '~' | '#' | '$' => escaped.extend(['\\', letter]),
            _ => escaped.push(letter),
        }
    }
    escaped
}

/// The same for a command. A code span decodes nothing, and ends at as many backticks as it began with.
fn code(command: &str) -> String {
    let longest = command.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest + 1);
    let space = if longest > 0 { " " } else { "" };
    format!("{fence}{space}{}{space}{fence}", command.replace('|', "\\|").replace(['\n', '\r'], " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_texts_stay_as_they_are() {
        assert_eq!(code("grep x < /dev/null | wc && a_b"), r"`grep x < /dev/null \| wc && a_b`");
        assert_eq!(code("echo `date`"), "`` echo `date` ``");
        let report =
            CampaignReport { remarks: vec!["a List<Order> of [it](a) __init__ &lt;".to_owned()], ..Default::default() };
        assert!(github_summary(&report).contains(r"a List&lt;Order> of \[it\](a) \_\_init\_\_ \&lt;"));
    }
}
