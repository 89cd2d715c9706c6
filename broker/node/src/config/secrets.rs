//! Which parts of a configuration may be printed or recorded, even if it is malformed.

/// Whether the value of this key may be a secret. It also recognizes keys for one listener, and most misspelled ones.
#[must_use]
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    ["passw", "passphrase", "secret", "jaas"].iter().any(|word| key.contains(word)) || key.ends_with("keystore.key")
}

/// The name of an unknown key for messages. A secret over several lines without backslashes is read as such keys.
#[must_use]
pub fn shown_key<'a>(key: &'a str, value: &str) -> &'a str {
    let is_name = key.chars().all(|one| one.is_ascii_lowercase() || "._-".contains(one))
        || key.contains('.') && key.chars().all(|one| one.is_ascii_alphanumeric() || "._-".contains(one));
    let has_value = !value.trim_matches('=').is_empty();
    if is_name && (has_value || key.matches('.').count() > 1) { key } else { "(a line that may be part of a secret)" }
}

/// Whether a backslash at the end of a line has joined it with one that sets a secret.
pub(super) fn has_swallowed_secret(key: &str, value: &str) -> bool {
    let keys = super::KafkaKey::all().iter().map(|known| known.name);
    let sets = |name: &str| value.split(name).skip(1).any(|rest| rest.trim_start().starts_with('='));
    value.contains('=') && !is_secret(key) && keys.filter(|name| is_secret(name)).any(sets)
}
