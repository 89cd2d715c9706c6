//! The name of a client with a certificate: `ssl.principal.mapping.rules` (KIP-371).

use regex_lite::Regex;
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_parser::asn1_rs::{Any, Class, Tag, ToDer};
use x509_parser::prelude::AttributeTypeAndValue;

/// The only attributes that Java prints by name.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The subject of a certificate in the form of RFC 2253, as Java prints it.
pub(crate) fn subject(certificate: &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    for part in crate::limits::parse(certificate)?.subject().iter() {
        parts.push(part.iter().map(attribute).collect::<Option<Vec<_>>>()?.join("+"));
    }
    parts.reverse();
    Some(parts.join(","))
}

/// The subject as release 55cbfc5 printed it. ACLs and mapping rules may still have this spelling.
pub(crate) fn former_subject(certificate: &[u8]) -> Option<String> {
    Some(Certificate::from_der(certificate).ok()?.tbs_certificate().subject().to_string())
}

fn attribute(one: &AttributeTypeAndValue<'_>) -> Option<String> {
    let (oid, value) = (one.attr_type().to_id_string(), one.attr_value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(text_of(value)) {
        return Some(format!("{keyword}={}", escaped(&text)));
    }
    let hex: Vec<_> = value.to_der_vec().ok()?.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{}=#{}", keyword.unwrap_or(&oid), hex.concat()))
}

fn text_of(value: &Any<'_>) -> Option<String> {
    match (value.tag(), value.data.as_chunks()) {
        _ if value.class() != Class::Universal => None,
        (Tag::Utf8String, _) => String::from_utf8(value.data.to_vec()).ok(),
        (Tag::PrintableString | Tag::T61String | Tag::Ia5String | Tag::GeneralString, _) => {
            Some(value.data.iter().copied().map(char::from).collect())
        }
        (Tag::BmpString, (units, [])) => {
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect()
        }
        _ => None,
    }
}

fn escaped(text: &str) -> String {
    const BLANK: [char; 2] = [' ', '\r'];
    let inner = text.len() - text.trim_start_matches(BLANK).len()..text.trim_end_matches(BLANK).len();
    let mut out = String::new();
    for (at, letter) in text.char_indices() {
        match letter {
            '\0' => out += "\\00",
            _ if ",=+<>#;\"\\".contains(letter) || !inner.contains(&at) => out.extend(['\\', letter]),
            _ => out.push(letter),
        }
    }
    out
}

#[derive(Clone, Debug)]
pub(crate) struct Rules(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    Unchanged,
    Replace { pattern: Regex, replacement: String, case: Option<char> },
}

impl Rules {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (mut rules, mut rest) = (Vec::new(), text.trim());
        while !rest.is_empty() {
            if let Some(after) = rest.strip_prefix("DEFAULT") {
                rules.push(Rule::Unchanged);
                rest = after;
            } else {
                let shape = || "expected DEFAULT or RULE:pattern/replacement/, separated by commas".to_owned();
                let (pattern, after) = rest.strip_prefix("RULE:").and_then(until_slash).ok_or_else(shape)?;
                let (replacement, after) = until_slash(after).ok_or_else(shape)?;
                let pattern = Regex::new(&format!("^(?:{})$", pattern.replace("\\/", "/")));
                let pattern = pattern.map_err(|error| format!("invalid pattern: {error}"))?;
                let case = after.chars().next().filter(|letter| "LU".contains(*letter));
                rules.push(Rule::Replace { pattern, replacement: from_java(replacement), case });
                rest = &after[usize::from(case.is_some())..];
            }
            rest = rest.trim_start_matches(|letter: char| letter == ',' || letter.is_whitespace());
        }
        Ok(Rules(if rules.is_empty() { vec![Rule::Unchanged] } else { rules }))
    }

    /// The first rule that matches decides.
    pub(crate) fn name_of(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| {
            let Rule::Replace { pattern, replacement, case } = rule else { return Some(subject.to_owned()) };
            let mut name = String::new();
            pattern.captures(subject)?.expand(replacement, &mut name);
            Some(match case {
                Some('L') => name.to_lowercase(),
                Some(_) => name.to_uppercase(),
                None => name,
            })
        })
    }
}

/// Splits at the first slash without a backslash.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|letter| {
        let was_escaped = std::mem::replace(&mut is_escaped, false);
        is_escaped = letter == '\\' && !was_escaped;
        letter == '/' && !was_escaped
    })
}

/// In Java, `$1x` is a group and a letter, and a backslash protects the next character.
fn from_java(replacement: &str) -> String {
    let (mut out, mut letters) = (String::new(), replacement.chars().peekable());
    while let Some(letter) = letters.next() {
        match letter {
            '\\' if letters.next_if_eq(&'$').is_some() => out += "$$",
            '\\' => out.extend(letters.next()),
            '$' => {
                out += &letters.next_if(char::is_ascii_digit).map_or("$".to_owned(), |group| format!("${{{group}}}"));
            }
            letter => out.push(letter),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_decides() {
        let rules =
            Rules::parse(r"RULE:^CN=(.*?),OU=a\/b$/$1x/U, RULE:CN=([^,]*),O=(.*)/$1@$2/L,RULE:CN=b/no/").unwrap();
        assert_eq!(rules.name_of("CN=bob,OU=a/b").as_deref(), Some("BOBX"));
        assert_eq!(rules.name_of("CN=Bob,O=Shop").as_deref(), Some("bob@shop"));
        assert_eq!(rules.name_of("CN=bob"), None);
        assert_eq!(Rules::parse("RULE:x/y/,DEFAULT").unwrap().name_of("CN=bob").as_deref(), Some("CN=bob"));
        assert!(["RULE:x/y", "RULE:(/y/", "CN=x"].iter().all(|text| Rules::parse(text).is_err()));
    }
}
