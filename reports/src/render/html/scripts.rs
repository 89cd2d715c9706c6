//! The scripts and styles of all pages.
//!
//! A page has one script, so its files share one scope. `import` and `export` are only for the linter and the type checker: each
//! must be on one line, and no string may span lines. They are removed here, with comments and indentation.

use crate::render::glossary;
use maud::Html;

/// What every picture of a cluster needs.
const PICTURE: &[&str] = &[
    include_str!("assets/dom.js"),
    include_str!("assets/pace.js"),
    include_str!("assets/run.js"),
    include_str!("assets/player.js"),
    include_str!("assets/picture/flights.js"),
    include_str!("assets/picture/scene.js"),
    include_str!("assets/picture/shapes.js"),
    include_str!("assets/picture/layout.js"),
    include_str!("assets/picture/logs.js"),
    include_str!("assets/picture/cards.js"),
    include_str!("assets/picture/signs.js"),
    include_str!("assets/picture/cluster.js"),
    include_str!("assets/display.js"),
    include_str!("assets/stage.js"),
];
const VIEWS: &[&str] = &[
    include_str!("assets/terms.js"),
    include_str!("assets/views/parts.js"),
    include_str!("assets/views/election.js"),
    include_str!("assets/views/shares.js"),
    include_str!("assets/views/groups.js"),
    include_str!("assets/views/records.js"),
    include_str!("assets/views/keys.js"),
    include_str!("assets/views/truncation.js"),
    include_str!("assets/views/racks.js"),
    include_str!("assets/views/views.js"),
];
/// The playground needs the events for its tour.
pub(crate) const EVENTS: &str = include_str!("assets/events.js");
const COMMANDS: &str = include_str!("assets/commands.js");
const REPORT: &[&str] = &[
    EVENTS,
    COMMANDS,
    include_str!("assets/canvas.js"),
    include_str!("assets/services.js"),
    include_str!("assets/node-logs.js"),
    include_str!("assets/lanes.js"),
    include_str!("assets/subjects.js"),
    include_str!("assets/messages.js"),
    include_str!("assets/tables.js"),
    include_str!("assets/plots.js"),
    include_str!("assets/charts.js"),
    include_str!("assets/main.js"),
];

pub fn style() -> Html {
    joined(&[
        include_str!("assets/style.css"),
        include_str!("assets/picture/cluster.css"),
        include_str!("assets/views/views.css"),
    ])
}

pub(super) fn of_report() -> Html {
    with_pictures(REPORT)
}

pub fn of_campaign() -> Html {
    joined(&[include_str!("assets/dom.js"), COMMANDS, "completeCommands();"])
}

pub(crate) fn of_lesson() -> Html {
    with_pictures(&[include_str!("assets/lesson.js")])
}

pub(crate) fn of_live_page() -> Html {
    with_pictures(&[include_str!("assets/live.js")])
}

pub(crate) fn with_pictures(own: &[&str]) -> Html {
    let terms = glossary::terms().filter(|term| term.is_of_kafka);
    let meanings = terms.flat_map(|term| term.names().map(move |name| (name.to_lowercase(), term.meaning)));
    let terms = format!("const TERMS = {};", super::json_in_script(&meanings.collect()).into_string());
    joined(&[&[terms.as_str()], PICTURE, VIEWS, own].concat())
}

fn joined(files: &[&str]) -> Html {
    let (mut text, mut is_in_comment) = (String::new(), false);
    for mut line in files.iter().flat_map(|file| file.lines()).map(str::trim) {
        if is_in_comment || line.starts_with("/*") {
            let rest = line.split_once("*/").map(|(_, rest)| rest.trim());
            (is_in_comment, line) = (rest.is_none(), rest.unwrap_or_default());
        }
        if !line.is_empty() && !line.starts_with("//") && !line.starts_with("import ") {
            text.push_str(line.strip_prefix("export ").unwrap_or(line));
            text.push('\n');
        }
    }
    Html::from_already_escaped(text)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_code_is_left() {
        let file = "/**\n * A.\n */\nimport { a } from './a.js';\n\nexport const b = 'http://c';\n  // D.\n  /** E. */ f(\n    * 2);";
        assert_eq!(super::joined(&[file]).into_string(), "const b = 'http://c';\nf(\n* 2);\n");
    }
}
