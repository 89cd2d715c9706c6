//! Renders the backticks of a sentence as code in a page.

use maud::{Html, ToHtml, html};

/// Text in which pairs of backticks mark code.
pub fn with_code(text: &str) -> Html {
    code_and_prose(text, |prose| prose.to_html())
}

/// `prose` renders the text outside the backticks.
pub(crate) fn code_and_prose(text: &str, prose: fn(&str) -> Html) -> Html {
    if text.matches('`').count() % 2 == 1 {
        return prose(text);
    }
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index % 2 == 0 { (prose(part)) } @else { code { (part) } }
        }
    }
}
