//! Reads the user's properties files. Nearly any text is valid in their syntax, so other formats are recognized first.

use crate::suggestions;
use std::collections::BTreeMap;

/// # Errors
/// Why these bytes are not a properties file.
pub fn read_properties(bytes: &[u8]) -> Result<BTreeMap<String, String>, String> {
    match other_format(&user_text::decode_or_latin1(bytes).map_err(|error| error.to_string())?) {
        Some(format) => {
            Err(format!("it looks like {format}, and is not a properties file; write one KEY=VALUE in each line"))
        }
        None => broker_node::decode_properties(bytes).map_err(|error| error.to_string()),
    }
}

pub(crate) fn other_format(text: &str) -> Option<&'static str> {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let lines =
        text.split(['\n', '\r']).filter(|line| !line.trim().is_empty() && !line.trim_start().starts_with(['#', '!']));
    [""].into_iter().chain(lines.clone()).zip(lines).filter(|(last, _)| !last.ends_with('\\')).find_map(
        |(last, whole)| {
            let (line, is_nested) = (whole.trim(), indent(whole) > indent(last) && !last.contains('='));
            let opens_block = [":", ": |", ": |-", ": >"].iter().any(|end| last.trim_end().ends_with(end));
            Some(match line.chars().next()? {
                '[' if line.ends_with(']') && !line.contains('{') => "TOML or INI",
                '{' | '[' => "JSON",
                '<' => "XML",
                _ if line == "---" || line.starts_with("- ") || is_nested && opens_block => "YAML",
                _ if line.ends_with('{') && !line.contains('=') || line.ends_with("= {") => "Terraform or HOCON",
                _ if line.contains(" sensitive=") && line.contains(" synonyms=") => "the output of kafka-configs",
                _ if line.trim_start_matches("export ").starts_with("KAFKA_") => "a list of environment variables",
                _ => return None,
            })
        },
    )
}

/// Refuses the settings of a client whose keys for security would be without effect.
pub fn check_client_security(properties: &BTreeMap<String, String>) -> Result<(), String> {
    const PROTOCOL: &str = "security.protocol";
    let mut known: Vec<&str> = broker_node::KafkaKey::all().iter().map(|key| key.name).collect();
    known.retain(|name| name.starts_with("ssl.") || name.starts_with("sasl."));
    known.extend([PROTOCOL, "sasl.mechanism"]);
    for key in properties.keys().filter(|key| !known.contains(&key.as_str())) {
        if let Some(near) =
            known.iter().find(|name| strsim::damerau_levenshtein(key, name) <= 2 && !properties.contains_key(**name))
        {
            return Err(format!("unknown key `{}`; did you mean `{near}`?", suggestions::shortened(key)));
        }
    }
    match properties.keys().find(|key| known.contains(&key.as_str())) {
        Some(key) if !properties.contains_key(PROTOCOL) => {
            Err(format!("it has {key}, but no {PROTOCOL}; set SSL, SASL_SSL, SASL_PLAINTEXT or PLAINTEXT"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_format_is_refused_by_its_name() {
        for (text, name) in [
            ("spec:\r\n  min.insync.replicas: 2", "YAML"),
            ("\u{feff}{\"num.partitions\": 2}", "JSON"),
            ("[topic]\nmin.insync.replicas = 2", "TOML"),
            ("<properties/>", "XML"),
            ("resource \"topic\" \"a\" {", "Terraform"),
            ("  num.partitions=1 sensitive=false synonyms={}", "kafka-configs"),
            ("export KAFKA_NUM_PARTITIONS=2", "environment"),
        ] {
            assert!(read_properties(text.as_bytes()).unwrap_err().contains(name), "{text}");
        }
        assert_eq!(read_properties(b"broker.rack:\nnum.partitions: 2\n# [a]\n  b=\\\n  [c]\n").unwrap().len(), 3);
    }

    #[test]
    fn a_misspelled_or_missing_protocol_is_named() {
        let check = |text: &str| check_client_security(&read_properties(text.as_bytes()).unwrap());
        assert!(check("security.protocl=SSL").unwrap_err().contains("`security.protocl`; did you mean"));
        assert!(check("sasl.mechanism=PLAIN").unwrap_err().contains("no security.protocol"));
        assert_eq!(check("security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nacks=1"), Ok(()));
    }
}
