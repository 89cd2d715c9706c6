//! The errors of a scenario file, and how they are printed.

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};
use std::fmt;
use std::ops::Range;

/// The kind of an error. Later kinds may be caused by earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum DiagnosticKind {
    /// The file is not TOML, or not even text.
    Syntax,
    /// An unknown key, or a value of the wrong type or out of range.
    Shape,
    /// A required key is missing.
    Missing,
    /// A name that the file does not define, or a contradiction between two parts of the file.
    Reference,
    /// Part of the grammar that this version cannot run yet.
    Unsupported,
}

/// One error.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Diagnostic {
    pub kind: DiagnosticKind,
    /// One sentence without a full stop.
    pub message: String,
    /// The position in bytes; the end is exclusive. `None` if the file is not text.
    pub span: Option<Range<usize>>,
    /// A few words that are printed at the position; may be empty.
    pub label: String,
    /// A second position that matters, with a label.
    pub context: Option<(Range<usize>, String)>,
    /// How to fix it.
    pub help: Vec<String>,
}

impl Diagnostic {
    #[must_use]
    pub fn new(kind: DiagnosticKind, span: Option<Range<usize>>, message: impl Into<String>) -> Self {
        Diagnostic { kind, message: message.into(), span, label: String::new(), context: None, help: Vec::new() }
    }

    pub(super) fn label(mut self, label: impl Into<String>) -> Self {
        self.label = label.into();
        self
    }

    pub(super) fn help(mut self, help: impl Into<String>) -> Self {
        let help = help.into();
        if !help.is_empty() {
            self.help.push(help);
        }
        self
    }
}

/// Every error of one file. Never empty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Diagnostics {
    /// The name of the file as the user gave it.
    pub file: String,
    /// The text of the file; empty if it is not text.
    pub source: String,
    /// In the order of their positions.
    pub errors: Vec<Diagnostic>,
}

/// The most errors that are printed. A file of random bytes has thousands.
const SHOWN: usize = 30;

impl Diagnostics {
    /// Sorts the errors by position and removes duplicates.
    #[must_use]
    pub fn new(file: &str, source: &str, mut errors: Vec<Diagnostic>) -> Self {
        errors.sort_by_key(|error| (error.span.as_ref().map_or(0, |span| span.start), error.kind));
        errors.dedup();
        Diagnostics { file: file.to_string(), source: source.to_string(), errors }
    }

    /// Both count from 1. The column counts characters.
    #[cfg(test)]
    pub(crate) fn line_and_column(&self, error: &Diagnostic) -> Option<(usize, usize)> {
        let start = error.span.as_ref()?.start.min(self.source.len());
        let before = self.source.get(..start)?;
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().map_or(0, |line| line.chars().count()) + 1;
        Some((line, column))
    }

    /// Formats the errors for a terminal. The last line counts them. `colour` only adds escape sequences.
    #[must_use]
    pub fn render(&self, colour: bool) -> String {
        let renderer = if colour { Renderer::styled() } else { Renderer::plain() };
        let renderer = renderer.term_width(120);
        let mut out = String::new();
        for error in self.errors.iter().take(SHOWN) {
            out.push_str(&renderer.render(&[self.report(error)]));
            out.push_str("\n\n");
        }
        if self.errors.len() > SHOWN {
            out.push_str(&format!("... and {} more\n", self.errors.len() - SHOWN));
        }
        let count = self.errors.len();
        out.push_str(&format!("{}: {count} error{}, nothing was run\n", self.file, if count == 1 { "" } else { "s" }));
        out
    }

    fn report<'a>(&'a self, error: &'a Diagnostic) -> Group<'a> {
        let title = Level::ERROR.primary_title(error.message.as_str());
        let mut group = match error.span.as_ref().and_then(|span| self.window(span, error.context.as_ref())) {
            None => title.element(annotate_snippets::Origin::path(self.file.as_str())),
            Some(window) => {
                let shift =
                    |span: &Range<usize>| self.clamp(span.start) - window.start..self.clamp(span.end) - window.start;
                let mut snippet = Snippet::source(&self.source[window.clone()])
                    .path(self.file.as_str())
                    .line_start(self.source[..window.start].matches('\n').count() + 1);
                if let Some(span) = &error.span {
                    let annotation = AnnotationKind::Primary.span(shift(span));
                    let label = (!error.label.is_empty()).then_some(error.label.as_str());
                    snippet = snippet.annotation(annotation.label(label));
                }
                if let Some((span, label)) = &error.context {
                    snippet = snippet.annotation(AnnotationKind::Context.span(shift(span)).label(label.as_str()));
                }
                title.element(snippet)
            }
        };
        for help in &error.help {
            group = group.element(Level::HELP.message(help.as_str()));
        }
        group
    }

    /// Moves a position into the text and to the start of a character.
    fn clamp(&self, position: usize) -> usize {
        let mut position = position.min(self.source.len());
        while !self.source.is_char_boundary(position) {
            position -= 1;
        }
        position
    }

    /// The lines around an error. The renderer is slow for large files, so it gets only these.
    fn window(&self, span: &Range<usize>, context: Option<&(Range<usize>, String)>) -> Option<Range<usize>> {
        if self.source.is_empty() {
            return None;
        }
        let (mut start, mut end) = (self.clamp(span.start), self.clamp(span.end));
        if let Some((other, _)) = context {
            start = start.min(self.clamp(other.start));
            end = end.max(self.clamp(other.end));
        }
        let start = self.source[..start].rfind('\n').map_or(0, |at| at + 1);
        let end = self.source[end..].find('\n').map_or(self.source.len(), |at| end + at);
        Some(start..end.max(start))
    }
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(false))
    }
}

impl std::error::Error for Diagnostics {}
