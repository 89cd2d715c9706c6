//! The notes beside a verdict on a page.

use maud::{Html, html};

use super::inline_code::with_code;
use crate::analysis::verdict::notes::{Note, SHOWN};
use crate::text::counted;

pub fn section(all: &[Note]) -> Html {
    let prominent = all.iter().take(SHOWN).take_while(|note| !note.is_detail()).count();
    let (shown, rest) = all.split_at(prominent);
    let noun = if shown.is_empty() { "note" } else { "more note" };
    html! {
        @for note in shown { p.notice.allowed { strong { "Note: " } (with_code(&note.text)) } }
        @if !rest.is_empty() {
            details.question {
                summary { (counted(rest.len() as u64, noun)) }
                ul { @for note in rest { li { (with_code(&note.text)) } } }
            }
        }
    }
}
