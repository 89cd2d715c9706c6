//! The words that `trial explain` knows besides checks and marks. Each comes from the table that defines it.

use broker_types::ErrorCode;
use checker::Reason;
use scenarios_runner::planted_bugs::PLANTED_BUGS;

/// A word, its kind and its meaning.
pub(super) type Meaning = (String, &'static str, String);

pub(super) fn all() -> Vec<Meaning> {
    let mut all = Vec::new();
    let mut add = |word: &str, kind, meaning: String| all.push((word.to_owned(), kind, meaning));
    for term in reports::glossary::terms() {
        term.names().for_each(|name| add(name, "term", term.meaning.to_owned()));
    }
    for reason in Reason::ALL {
        let cure = reason.prevention().map(|cure| format!(" To prevent it: {cure}.")).unwrap_or_default();
        add(&reason.to_string(), "reason for allowed findings", format!("{}{cure}", reason.rule()));
    }
    let schema = scenarios_file::schema();
    for (kind, choice) in
        [("step", &schema["definitions"]["Step"]["allOf"][1]), ("workload", &schema["definitions"]["Workload"])]
    {
        for one in choice["oneOf"].as_array().into_iter().flatten() {
            for (word, _) in one["properties"].as_object().into_iter().flatten() {
                add(word, kind, one["description"].as_str().unwrap_or_default().to_owned());
            }
        }
    }
    for error in (-1..=i16::from(u8::MAX)).filter_map(ErrorCode::from_code) {
        let retry = if error.is_retriable() { "retriable" } else { "not retriable" };
        add(error.name(), "error", format!("Code {} of Kafka's protocol. It is {retry}.", error.code()));
    }
    for planted in PLANTED_BUGS {
        add(planted.bug.id(), "planted bug", format!("{}. {}", planted.title, planted.story));
    }
    scenarios_runner::run::NODE_CHECKS
        .into_iter()
        .chain([scenarios_runner::cluster::threads::NO_DEADLOCK])
        .for_each(|(name, guarantee)| add(name, "check", guarantee.to_owned()));
    scenarios_apache::known_bugs().for_each(|(name, title)| add(name, "bug of Apache Kafka", title.to_owned()));
    all
}

/// Case, separators and a plural do not matter.
pub(super) fn meanings(word: &str) -> Vec<Meaning> {
    let plain = |word: &str| word.trim().to_lowercase().replace(['-', '_'], " ").trim_end_matches('s').to_owned();
    all().into_iter().filter(|(known, ..)| plain(known) == plain(word)).collect()
}

#[cfg(test)]
mod tests {
    use super::meanings;

    #[test]
    fn the_words_of_reports_have_a_meaning() {
        let causes =
            ["acks-1-power-loss", "power-loss", "NOT_ENOUGH_REPLICAS", "KAFKA-20734", "R01", "request.timeout.ms"];
        let labels =
            ["PASS", "FAIL", "INCONCLUSIVE", "Fingerprint", "Known", "Not judged", "events", "isr", "high-watermark"];
        for word in causes.iter().chain(&labels) {
            assert!(meanings(word).first().is_some_and(|(.., meaning)| meaning.len() > 20), "{word}");
        }
        assert_eq!((meanings("partition").len(), meanings("").len()), (2, 0));
    }

    #[test]
    fn each_setting_that_prevents_a_loss_has_a_meaning() {
        let cures = checker::Reason::ALL.iter().filter_map(|reason| reason.prevention());
        for key in cures.flat_map(|cure| cure.split([' ', '=', ','])).filter(|word| word.contains('.')) {
            assert!(!meanings(key).is_empty(), "{key}");
        }
    }
}
