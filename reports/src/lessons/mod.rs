//! A lesson as one HTML file: a question, the answers with their reasons, and the real runs to look at.

mod measure;
mod subject;

use crate::html::{Text, fill, scripts};
use crate::{RunReport, page};
pub use measure::Measure;
use std::collections::BTreeMap;

const TEMPLATE: &str = include_str!("lesson.html");

/// What the page of a lesson shows.
pub struct LessonPage<'a> {
    pub title: &'a str,
    /// Paragraphs, separated by empty lines.
    pub setup: &'a str,
    pub question: &'a str,
    pub choices: Vec<ChoiceShown<'a>>,
    /// The setting that differs between the runs.
    pub setting: &'a str,
    /// What the runs show together. Paragraphs, separated by empty lines.
    pub conclusion: &'a str,
    pub runs: Vec<RunShown<'a>>,
}

/// One possible answer.
pub struct ChoiceShown<'a> {
    pub text: &'a str,
    pub is_right: bool,
    pub why: &'a str,
}

/// The run with one value of the setting.
pub struct RunShown<'a> {
    pub value: &'a str,
    /// What was measured: `19 records`.
    pub outcome: String,
    /// The question is about this run.
    pub is_asked: bool,
    pub report: &'a RunReport,
}

/// Renders the page. The same runs always give the same bytes.
///
/// # Errors
/// If the events of a run cannot be compressed.
pub fn lesson_page(lesson: &LessonPage<'_>) -> std::io::Result<String> {
    render(lesson, String::new())
}

/// The same as the file `NUMBER.html` of a site with `count` lessons, with links to [`index_page`] and to the next lesson.
///
/// # Errors
/// If the events of a run cannot be compressed.
pub fn site_page(lesson: &LessonPage<'_>, number: usize, count: usize) -> std::io::Result<String> {
    let next = if number < count { format!("<a href=\"{}.html\">Next lesson</a>", number + 1) } else { String::new() };
    render(lesson, format!("<a href=\"index.html\">All lessons</a>{next}"))
}

/// The file `index.html` of a site. Each lesson has its title and its question.
#[must_use]
pub fn index_page(lessons: &[(&str, &str)]) -> String {
    let items = (1..).zip(lessons).map(|(number, (title, question))| {
        format!("<li><a href=\"{number}.html\">{}</a><br>{}</li>\n", Text(title), Text(question))
    });
    fill(include_str!("index.html"), &[("style", scripts::style()), ("lessons", items.collect())].into())
}

fn render(lesson: &LessonPage<'_>, links: String) -> std::io::Result<String> {
    let on_one_line = |text: &str| text.trim().replace('\n', " ");
    let paragraphs = |text: &str| -> String {
        text.trim().split("\n\n").map(|paragraph| format!("<p>{}</p>\n", Text(&on_one_line(paragraph)))).collect()
    };
    let choices = lesson.choices.iter().map(|choice| {
        let (class, word) = if choice.is_right { ("right", "Right.") } else { ("wrong", "No.") };
        let (text, why) = (Text(choice.text), on_one_line(choice.why));
        let why = Text(&why);
        format!(
            "<details class=\"{class}\" name=\"choice\"><summary>{text}</summary><p><b>{word}</b> {why}</p></details>\n"
        )
    });
    let mut runs = String::new();
    for run in &lesson.runs {
        let (asked, mark) = if run.is_asked { (", as in the question", " data-asked") } else { ("", "") };
        let (setting, value, outcome) = (Text(lesson.setting), Text(run.value), Text(&run.outcome));
        let frame = page(run.report)?.replace('&', "&amp;").replace('"', "&quot;");
        runs.push_str(&format!(
            "<details class=\"run\"><summary>{setting} = <b>{value}</b>{asked}</summary>\n<p>Result: <b>{outcome}</b></p>\n\
             <iframe title=\"{setting} = {value}{asked}\" data-outcome=\"{outcome}\"{mark} srcdoc=\"{frame}\"></iframe></details>\n"
        ));
    }
    let parts: BTreeMap<&str, String> = [
        ("title", Text(lesson.title).to_string()),
        ("setup", paragraphs(lesson.setup)),
        ("question", Text(lesson.question).to_string()),
        ("choices", choices.collect()),
        ("conclusion", paragraphs(lesson.conclusion)),
        ("runs", runs),
        ("links", links),
        ("style", scripts::style()),
        ("scripts", scripts::of_lesson()),
    ]
    .into();
    Ok(fill(TEMPLATE, &parts))
}
