//! Text in pages. Topics, groups, clients and errors can have any name, so HTML is built with `maud`, which escapes it.

use crate::render::html::inline_code::code_and_prose;
use maud::{Html, ToHtml, html};

/// Replaces each `{{name}}` in the fixed frame of a page. The inserted parts are not searched.
pub fn fill(frame: &'static str, parts: &[(&str, &dyn ToHtml)]) -> String {
    let mut page = String::new();
    for (index, piece) in frame.split("{{").enumerate() {
        match piece.split_once("}}") {
            Some((name, rest)) if index > 0 => {
                for (_, part) in parts.iter().filter(|part| part.0 == name) {
                    let text = part.to_html().into_string();
                    page += &if matches!(name, "style" | "scripts") { text } else { without_controls(text) };
                }
                page.push_str(rest);
            }
            _ => page.push_str(piece),
        }
    }
    page
}

/// A whole page as the value of `srcdoc`. Its scripts need their line breaks, which [`fill`] would spell out.
pub(crate) fn embedded(page: &str) -> Html {
    Html::from_already_escaped(page.to_html().into_string().replace('\n', "&#10;"))
}

/// HTML does not allow control characters, and maud leaves them to its caller. A line break in a name could forge a line.
fn without_controls(text: String) -> String {
    if !text.contains(char::is_control) {
        return text;
    }
    text.chars().map(|char| if char.is_control() { char.escape_unicode().to_string() } else { char.into() }).collect()
}

/// Text with inline code, in which every moment, such as `12.345s`, is a link to that moment.
pub(super) fn linked(text: &str) -> Html {
    code_and_prose(text, with_moments)
}

fn with_moments(text: &str) -> Html {
    let (mut parts, mut rest) = (Vec::new(), text);
    while let Some((start, end)) = moment(rest) {
        parts.push((&rest[..start], &rest[start..end]));
        rest = &rest[end..];
    }
    html! { @for (before, moment) in parts { (before) a href={ "#t=" (moment) } { (moment) } } (rest) }
}

/// The first moment in a text: its first byte and its end.
fn moment(text: &str) -> Option<(usize, usize)> {
    let bytes = text.as_bytes();
    let digits = |from: usize| bytes[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    for (point, _) in text.match_indices('.') {
        let before = bytes[..point].iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
        let end = point + 4;
        let is_word = bytes.get(end + 1).is_some_and(u8::is_ascii_alphanumeric);
        if before > 0 && digits(point + 1) == 3 && bytes.get(end) == Some(&b's') && !is_word {
            return Some((point - before, end + 1));
        }
    }
    None
}

/// JSON that can stand in a script element, because it contains no `<` and no control character.
pub(super) fn json_in_script(value: &serde_json::Value) -> Html {
    let mut json = String::new();
    for char in value.to_string().chars() {
        if char == '<' || char.is_control() { json += &format!("\\u{:04x}", char as u32) } else { json.push(char) }
    }
    Html::from_already_escaped(json)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text() {
        let hostile = "</script><img src=x onerror='alert(1)'> & \"\u{1b}\"";
        let expected = "&lt;/script&gt;&lt;img src=x onerror='alert(1)'&gt; &amp; &quot;\\u{1b}&quot;";
        assert_eq!(fill("{{a}}", &[("a", &hostile)]), expected);
        assert_eq!(json_in_script(&serde_json::json!(["</script>"])).into_string(), "[\"\\u003c/script>\"]");
    }

    #[test]
    fn an_embedded_page_keeps_its_lines() {
        assert_eq!(fill("{{a}}", &[("a", &embedded("// <a>\nb"))]), "// &lt;a&gt;&#10;b");
    }

    #[test]
    fn only_paired_backticks_become_code() {
        assert_eq!(linked("set `<a>`").into_string(), "set <code>&lt;a&gt;</code>");
        assert_eq!(linked("a ` b").into_string(), "a ` b");
    }

    #[test]
    fn moments_become_links() {
        assert_eq!(
            linked("sent at 2.817s..2.819s <b>").into_string(),
            "sent at <a href=\"#t=2.817s\">2.817s</a>..<a href=\"#t=2.819s\">2.819s</a> &lt;b&gt;"
        );
        for text in ["version 1.234", "12.34s", "a.123s", "1.234sec", "é.", "1.2345s"] {
            assert_eq!(linked(text).into_string(), text);
        }
    }
}
