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
        if let Some(after) = rest.trim_start().strip_prefix(';') {
            return if after.trim().is_empty() { Ok(options) } else { Err("expected only one module") };
        }
        let key = word(&mut rest)?;
        rest = rest.trim_start().strip_prefix('=').ok_or("expected options of the form key=\"value\"")?;
        options.insert(key, word(&mut rest)?);
    }
}

/// Takes a plain or quoted word from the front.
fn word(rest: &mut &str) -> Result<String, &'static str> {
    let text = rest.trim_start();
    let mut letters = text.chars();
    let Some(quote @ ('"' | '\'')) = letters.next() else {
        let end = text.find(|letter: char| letter.is_whitespace() || "=;".contains(letter)).unwrap_or(text.len());
        *rest = &text[end..];
        return if end > 0 { Ok(text[..end].to_owned()) } else { Err("expected more, and a `;` at the end") };
    };
    let mut word = String::new();
    while let Some(letter) = letters.next() {
        if letter == quote {
            *rest = letters.as_str();
            return Ok(word);
        }
        word.extend(if letter == '\\' { letters.next() } else { Some(letter) });
    }
    Err("a quotation is not closed")
}

#[cfg(test)]
mod tests {
    use super::*;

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
