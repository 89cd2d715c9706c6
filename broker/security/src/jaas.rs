//! The value of `sasl.jaas.config`: `MODULE required key="value" ...;`.

use std::collections::BTreeMap;

/// Only the options are read. No class is ever loaded.
const MODULES: [&str; 2] = [
    "org.apache.kafka.common.security.plain.PlainLoginModule",
    "org.apache.kafka.common.security.scram.ScramLoginModule",
];

/// Returns the options. An error never contains a part of the text, which has passwords.
pub(crate) fn options(text: &str) -> Result<BTreeMap<String, String>, &'static str> {
    let mut rest = text;
    if !MODULES.contains(&word(&mut rest)?.as_str()) {
        return Err("expected Kafka's PlainLoginModule or ScramLoginModule");
    }
    if !["required", "requisite", "sufficient", "optional"].contains(&word(&mut rest)?.to_ascii_lowercase().as_str()) {
        return Err("expected `required` after the module");
    }
    let mut options = BTreeMap::new();
    loop {
        if let Some(after) = skip(rest)?.strip_prefix(';') {
            return if skip(after)?.is_empty() { Ok(options) } else { Err("expected only one module") };
        }
        let key = word(&mut rest)?;
        rest = skip(rest)?.strip_prefix('=').ok_or("expected options of the form key=\"value\"")?;
        options.insert(key, word(&mut rest)?);
    }
}

/// Skips blanks and comments.
fn skip(mut rest: &str) -> Result<&str, &'static str> {
    loop {
        rest = rest.trim_start();
        rest = match rest.split_at_checked(2) {
            Some(("/*", comment)) => comment.split_once("*/").ok_or("a comment is not closed")?.1,
            Some(("//", comment)) => comment.split_once(['\n', '\r']).map_or("", |(_, after)| after),
            _ => return Ok(rest),
        };
    }
}

/// Takes what follows a backslash, like Java's StreamTokenizer.
fn escape(letters: &mut std::str::Chars<'_>) -> Option<char> {
    let first = letters.next()?;
    let Some(mut code) = first.to_digit(8) else {
        return Some("abfnrtv".find(first).map_or(first, |at| char::from(b"\x07\x08\x0c\n\r\t\x0b"[at])));
    };
    for _ in 0..if code < 4 { 2 } else { 1 } {
        let Some(digit) = letters.clone().next().and_then(|next| next.to_digit(8)) else { break };
        code = code * 8 + digit;
        letters.next();
    }
    char::from_u32(code)
}

/// Takes a plain or quoted word from the front.
fn word(rest: &mut &str) -> Result<String, &'static str> {
    let text = skip(rest)?;
    let mut letters = text.chars();
    let Some(quote @ ('"' | '\'')) = letters.next() else {
        let end = text.find(|letter: char| letter.is_whitespace() || "=;".contains(letter)).unwrap_or(text.len());
        let end = text[..end].find("/*").unwrap_or(end);
        *rest = &text[end..];
        return if end > 0 { Ok(text[..end].to_owned()) } else { Err("expected more, and a `;` at the end") };
    };
    let mut word = String::new();
    while let Some(letter) = letters.next() {
        if letter == quote {
            *rest = letters.as_str();
            return Ok(word);
        }
        word.extend(if letter == '\\' { escape(&mut letters) } else { Some(letter) });
    }
    Err("a quotation is not closed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_escapes_are_those_of_java() {
        let text = format!("/* a */ {} required/* b */ // c\n {} ; // d", MODULES[0], r#"p="\t\101\477\q\\/*e*/""#);
        assert_eq!(options(&text).unwrap()["p"], "\tA'7q\\/*e*/");
    }

    #[test]
    fn options_may_be_quoted_in_any_way() {
        let text = format!(r#"{} required a="x;\"y" b = 'z z' user_c=d ;"#, MODULES[0]);
        let found: Vec<_> = options(&text).unwrap().into_iter().map(|(key, value)| format!("{key}:{value}")).collect();
        assert_eq!(found, ["a:x;\"y", "b:z z", "user_c:d"]);
        for end in 0..text.len() {
            assert!(options(&text[..end]).is_err(), "{}", &text[..end]);
        }
        assert!(options("com.sun.security.auth.module.JndiLoginModule required;").is_err());
    }
}
