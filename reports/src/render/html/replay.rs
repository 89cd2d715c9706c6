//! The command that replays a run from its folder. A page can be moved, so `commands.js` inserts the present path.

use crate::analysis::Replay;
use maud::{Html, html};

/// `folder` is the path of the run's folder, relative to the page.
pub fn command(Replay { before, after, needs_project }: &Replay, folder: &str) -> Html {
    html! {
        .command { pre { (before) " " (path(folder)) (after) } }
        p.soft {
            span.placeholder {
                "FOLDER is the folder " @if folder == "." { "of this page" } @else { (folder) " beside this page" } ". "
            }
            @if *needs_project { "Run it in your project's folder, with the files of the same commit." }
        }
    }
}

/// The place for the path of a folder in a command.
pub fn path(folder: &str) -> Html {
    html! { span data-folder=(folder) { "FOLDER" } }
}
