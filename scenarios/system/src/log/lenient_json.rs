//! JavaScript and Python write halves of surrogate pairs, and Python writes `NaN`. Our parser of JSON refuses both.

const NOT_FINITE: [&str; 3] = ["NaN", "Infinity", "-Infinity"];

/// The code unit of a `\uXXXX` at the start.
fn escape(text: &str) -> Option<u16> {
    u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok()
}

/// Replaces such a half by U+FFFD, and makes such a number a string.
pub(crate) fn repaired(mut rest: &str) -> String {
    let mut text = String::with_capacity(rest.len());
    let mut is_in_string = false;
    while let Some(letter) = rest.chars().next() {
        let (length, replacement) = match letter {
            '\\' => match escape(rest) {
                Some(0xd800..0xdc00) if matches!(escape(&rest[6..]), Some(0xdc00..0xe000)) => (12, None),
                Some(0xd800..0xe000) => (6, Some("\u{fffd}".to_owned())),
                _ => (rest.ceil_char_boundary(2), None),
            },
            _ if !is_in_string && let Some(word) = NOT_FINITE.iter().find(|word| rest.starts_with(**word)) => {
                (word.len(), Some(format!("\"{word}\"")))
            }
            _ => (letter.len_utf8(), None),
        };

        is_in_string ^= letter == '"';
        text.push_str(replacement.as_deref().unwrap_or(&rest[..length]));
        rest = &rest[length..];
    }
    text
}

#[cfg(test)]
mod tests {
    #[test]
    fn valid_json_stays_as_it_is() {
        let valid = r#"["NaN \" Infinity \\ud83d \ud83d\ude00 é\\", -1]"#;
        assert_eq!(super::repaired(valid), valid);
        assert_eq!(super::repaired(r#"["\ude00\ud83d", NaN]"#), "[\"\u{fffd}\u{fffd}\", \"NaN\"]");
    }
}
