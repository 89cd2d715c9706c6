//! `trial learn --play`, and the hidden commands behind it.

use crate::lessons;
use crate::lessons::{Lesson, lesson};
use scenarios_application::real_time::serve_playground;
use scenarios_program::{Error, Result};
use std::io;
use std::io::IsTerminal;
use std::path::Path;

/// They are included here, so that a change of the page does not compile the WebAssembly again.
const SCRIPTS: [&str; 12] = [
    include_str!("../../../../playground/page/engine.js"),
    include_str!("../../../../playground/page/link.js"),
    include_str!("../../../../playground/page/menu.js"),
    include_str!("../../../../playground/page/settings.js"),
    include_str!("../../../../playground/page/outcome.js"),
    include_str!("../../../../playground/page/narrator.js"),
    include_str!("../../../../playground/page/playback.js"),
    include_str!("../../../../playground/page/bars.js"),
    include_str!("../../../../playground/page/timeline.js"),
    include_str!("../../../../playground/page/screen.js"),
    include_str!("../../../../playground/page/tour.js"),
    include_str!("../../../../playground/page/playground.js"),
];

/// `engine` is `server` or `worker`. `lessons` is the URL to which the tour leads.
fn files(engine: &str, lessons: Option<&str>) -> Vec<(&'static str, String)> {
    let index = include_str!("../../../../playground/page/index.html");
    vec![
        ("index.html", reports::playground::index(index, engine, lessons.unwrap_or_default())),
        ("playground.css", reports::playground::style() + include_str!("../../../../playground/page/playground.css")),
        ("playground.js", reports::playground::script(&SCRIPTS)),
        ("worker.js", include_str!("../../../../playground/page/worker.js").to_owned()),
    ]
}

pub(crate) fn serve(lesson: Option<&Lesson>) -> Result<()> {
    lesson
        .map(Lesson::fragment)
        .transpose()
        .and_then(|fragment| {
            let ready = |folder: String| {
                let page = folder + fragment.as_deref().unwrap_or_default();
                outln!("The playground is at {page}\nCtrl+C ends it.");
                if io::stdout().is_terminal() {
                    crate::commands::runs::serve::open(page);
                }
            };
            serve_playground(files("server", Some("lessons/index.html")), &ready).map_err(io::Error::other)
        })
        .map_err(Error::machine)
}

pub(crate) fn run() -> Result<()> {
    io::read_to_string(io::stdin())
        .map(|request| outln!("{}", scenarios_playground::play(&request)))
        .map_err(Error::machine)
}

pub(crate) fn lesson_page() -> Result<()> {
    let page = |name: String| match name.strip_suffix(".html") {
        Some("index") => Ok(lessons::index_page()),
        number => match number.and_then(|number| lesson(number.parse().ok()?)) {
            Some(lesson) => lesson.site_page(&lesson.run(|_| {}), Some("../index.html")),
            None => Ok(String::new()),
        },
    };
    io::read_to_string(io::stdin()).and_then(page).map(|page| out!("{page}")).map_err(Error::machine)
}

/// Replaces an earlier playground, but no other site.
pub(crate) fn write_files(folder: &Path, lessons: Option<&str>) -> Result<()> {
    if folder.join("index.html").exists() && !folder.join("playground.js").exists() {
        return Err(Error::Usage(format!("{} has another index.html; choose another folder", folder.display())));
    }
    let write = |(name, text)| std::fs::write(folder.join(name), text);
    std::fs::create_dir_all(folder)
        .and_then(|()| files("worker", lessons).into_iter().try_for_each(write))
        .map_err(Error::machine)
}
