//! The scripts and styles of all pages.
//!
//! A page has one script, so its files share one scope. `import` and `export` are only for the linter and the type checker: each
//! must be on one line, and no string may span lines. They are removed here, with comments and indentation.

/// What every picture of a cluster needs.
const PICTURE: [&str; 8] = [
    include_str!("assets/data.js"),
    include_str!("assets/canvas.js"),
    include_str!("assets/pace.js"),
    include_str!("assets/player.js"),
    include_str!("assets/scene.js"),
    include_str!("assets/cards.js"),
    include_str!("assets/cluster.js"),
    include_str!("assets/stage.js"),
];
/// What turns the events of a run into states.
const EVENTS: [&str; 2] = [include_str!("assets/state.js"), include_str!("assets/subjects.js")];
const REPORT: [&str; 7] = [
    include_str!("assets/node-logs.js"),
    include_str!("assets/logs.js"),
    include_str!("assets/lanes.js"),
    include_str!("assets/messages.js"),
    include_str!("assets/tables.js"),
    include_str!("assets/plots.js"),
    include_str!("assets/main.js"),
];

pub(crate) fn style() -> String {
    joined(&[include_str!("assets/style.css"), include_str!("assets/cluster.css")])
}

pub(super) fn of_report() -> String {
    joined(&[&PICTURE[..], &EVENTS, &REPORT].concat())
}

pub(crate) fn of_lesson() -> String {
    joined(&[&PICTURE[..], &EVENTS, &[include_str!("assets/lesson.js")]].concat())
}

pub(crate) fn of_live_page() -> String {
    joined(&[&PICTURE[..], &[include_str!("assets/live.js")]].concat())
}

fn joined(files: &[&str]) -> String {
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
    text
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_code_is_left() {
        let file = "/**\n * A.\n */\nimport { a } from './a.js';\n\nexport const b = 'http://c';\n  // D.\n  /** E. */ f(\n    * 2);";
        assert_eq!(super::joined(&[file]), "const b = 'http://c';\nf(\n* 2);\n");
    }
}
