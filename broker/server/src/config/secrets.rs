//! Which parts of a configuration may be printed or recorded, even if it is malformed.

/// Whether the value of this key may be a secret. It also recognizes keys for one listener, and most misspelled ones.
#[must_use]
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    ["passw", "passphrase", "secret", "jaas"].iter().any(|word| key.contains(word)) || key.ends_with("keystore.key")
}
