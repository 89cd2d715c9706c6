//! The blocks of a [`Summary`] as text.

use super::Paint;
use crate::analysis::RunReport;
use crate::analysis::failure;
use crate::analysis::impact::Impact;
use crate::analysis::summary::{Row, Summary};
use crate::analysis::verdict::notes::notes_text;
use crate::text;
use crate::text::printable::printable_line;
use crate::text::{labeled, seconds, wrapped};

/// The column in which the text of a figure starts.
const FIGURES: usize = 11;

pub(super) struct Screen<'a> {
    report: &'a RunReport,
    summary: Summary<'a>,
    paint: &'a Paint,
}

impl<'a> Screen<'a> {
    pub(super) fn new(report: &'a RunReport, impact: &'a Impact, paint: &'a Paint) -> Self {
        Screen { report, summary: Summary::new(report, impact), paint }
    }

    /// The lines below the headline.
    pub(super) fn verdict(&self) -> String {
        let Screen { report, paint, .. } = *self;
        let mut text = match &self.summary.violation {
            Some(violation) => super::violation_head(violation, paint),
            None if report.question.is_empty() => String::new(),
            None => paint.dim(&wrapped(&printable_line(&report.question), 2)) + "\n",
        };
        text.extend(self.summary.answers().iter().map(|answer| paragraph(answer)));
        text.extend(failure::exceeded_limits(report).iter().map(|limit| paint.head(&wrapped(limit, 2)) + "\n"));
        text
    }

    pub(super) fn figures(&self) -> String {
        self.summary.figures("-v").iter().map(|(label, text)| self.row(label, text)).collect()
    }

    pub(super) fn row(&self, label: &str, text: &str) -> String {
        let lines = labeled(&" ".repeat(FIGURES), text, FIGURES);
        format!("  {} {}\n", self.paint.head(&format!("{label:width$}", width = FIGURES - 3)), lines.trim_start())
    }

    /// What the application did, and what limits the verdict.
    pub(super) fn remarks(&self) -> String {
        let Screen { report, paint, .. } = *self;
        let mut text = self.summary.failed_checks().map(|(label, text)| self.row(label, &text)).unwrap_or_default();
        text.extend(report.notes.application.iter().map(|line| paragraph(line)));
        text.extend(self.summary.warnings().iter().map(|line| paint.warn(&wrapped(&printable_line(line), 2)) + "\n"));
        text + &notes_text(&report.notes.listed, Some("-v"), 2)
    }

    pub(super) fn timeline(&self) -> String {
        let time = if self.summary.explained_wait().is_some() { seconds } else { text::moment };
        let evidence = self.summary.violation.iter().map(super::evidence_lines).collect::<String>();
        super::timed_lines(&self.summary.timeline(), time, self.paint) + &evidence
    }

    pub(super) fn fix(&self) -> Option<Row> {
        self.summary.fix()
    }
}

fn paragraph(text: &str) -> String {
    wrapped(&printable_line(text), 2) + "\n"
}
