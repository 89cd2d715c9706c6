//! Suggestions and lists for error messages.

/// The known word that `word` is probably a misspelling of.
pub fn closest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // A long word is not a typing error, and the comparison takes the product of both lengths.
    if word.len() > 80 {
        return None;
    }
    let plain = |text: &str| text.to_lowercase().replace(['_', ' ', '.'], "-");
    let word = plain(word);
    let allowed = (word.chars().count() / 3).max(1);
    known
        .into_iter()
        .map(|candidate| {
            let other = plain(candidate);
            // `replicas` for `replication-factor` is not a typing error, but both start the same.
            let starts = word.len() >= 4 && (other.starts_with(&word) || word.starts_with(&other));
            let distance = strsim::damerau_levenshtein(&word, &other);
            (if starts { distance.min(allowed) } else { distance }, candidate)
        })
        .filter(|(distance, _)| *distance <= allowed && *distance < word.chars().count())
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

/// "did you mean `x`? ", or an empty string.
pub(super) fn did_you_mean<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    closest(word, known).map_or_else(String::new, |near| format!("did you mean `{near}`? "))
}

/// `a`, `b` and `c`.
pub(super) fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| format!("`{}`", item.as_ref())).collect();
    match items.split_last() {
        None => "none".to_string(),
        Some((only, [])) => only.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    }
}

/// "expected one of `a`, `b` and `c`".
pub(super) fn expected<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<T> = items.into_iter().collect();
    match items.as_slice() {
        [only] => format!("expected `{}`", only.as_ref()),
        _ => format!("expected one of {}", list(items)),
    }
}

/// Shortens `text` so that it fits into an error message, and escapes control characters.
pub(super) fn shortened(text: &str) -> String {
    let mut short: String = text
        .chars()
        .take(60)
        .flat_map(|c| if c.is_control() { c.escape_default().collect() } else { vec![c] })
        .collect();
    if text.chars().nth(60).is_some() {
        short.push('…');
    }
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelling_finds_its_word_and_nonsense_finds_none() {
        let known = ["replication-factor", "partitions", "name", "config"];
        assert_eq!(closest("replication_factor", known), Some("replication-factor"));
        assert_eq!(closest("partition", known), Some("partitions"));
        assert_eq!(closest("nmae", known), Some("name"));
        assert_eq!(closest("zebra", known), None);
        assert_eq!(closest(&"n".repeat(1000), known), None);
    }
}
