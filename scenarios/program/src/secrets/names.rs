//! Decides by its words whether a name stands for a secret. `PGPASSWORD` does, and `PASSENGER_TOPIC` does not.

/// A word counts if it ends with one of these, because names such as `APIKEY` have no separator.
const SECRETS: [&str; 10] =
    ["password", "passwd", "passphrase", "passcode", "pass", "pwd", "secret", "token", "authorization", "userinfo"];
/// Words that mark a secret only in a variable's name. In a text, they mostly mean the key of a record or an option.
const OF_VARIABLES: [&str; 4] = ["key", "keytab", "keystore", "credential"];
/// Suffixes of a secret word in a variable's name, as in `SECRETS` or `PASSWORDHASH`.
const ENDINGS: [&str; 7] = ["", "s", "id", "hash", "value", "data", "string"];
/// In a text, a key is a secret only after one of these words.
const KINDS_OF_KEYS: [&str; 7] = ["api", "access", "account", "secret", "private", "signing", "encryption"];
/// Ordinary words that end like a secret.
const ORDINARY: [&str; 10] =
    ["bypass", "compass", "overpass", "surpass", "donkey", "hockey", "hotkey", "monkey", "turkey", "whiskey"];
/// A variable whose name ends with one of these holds another name, as `PASSWORD_RESET_TOPIC` and `KEY_SERIALIZER` do.
const OF_NAMES: [&str; 11] = [
    "algorithm",
    "class",
    "converter",
    "deserializer",
    "group",
    "queue",
    "serde",
    "serializer",
    "table",
    "topic",
    "type",
];

/// Splits a name at separators, at digits, and where a capital follows a small letter. The words are in small letters.
fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut previous = ' ';
    for letter in name.chars() {
        if !letter.is_ascii_alphabetic() || previous.is_ascii_lowercase() && letter.is_ascii_uppercase() {
            spaced.push(' ');
        }
        if letter.is_ascii_alphabetic() {
            spaced.push(letter.to_ascii_lowercase());
        }
        previous = letter;
    }
    spaced.replace("user info", "userinfo").split_whitespace().map(str::to_owned).collect()
}

fn ends_with_any(word: &str, endings: &[&str]) -> bool {
    !ORDINARY.contains(&word) && endings.iter().any(|ending| word.ends_with(ending))
}

fn ends_with_secret(words: &[String]) -> bool {
    let Some(last) = words.last() else { return false };
    let joined = words.concat();
    // Kafka's `ssl.client.auth` is a mode.
    let is_login = last == "auth" && !joined.ends_with("clientauth");
    let is_key = joined.strip_suffix("key").is_some_and(|kind| ends_with_any(kind, &KINDS_OF_KEYS));
    ends_with_any(last, &SECRETS) || is_login || is_key
}

/// For a setting in a file or inside a value. Only the end of its name counts, because texts have many other names.
pub(super) fn is_secret_setting(name: &str) -> bool {
    ends_with_secret(&words(name))
}

pub(super) fn is_secret_variable(name: &str) -> bool {
    let words = words(name);
    if words.last().is_some_and(|last| OF_NAMES.contains(&last.trim_end_matches('s')) || OF_NAMES.contains(&&**last)) {
        return false;
    }

    let mut stems = words.iter().flat_map(|word| ENDINGS.iter().filter_map(|ending| word.strip_suffix(ending)));
    ends_with_secret(&words) || stems.any(|stem| ends_with_any(stem, &SECRETS) || ends_with_any(stem, &OF_VARIABLES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_matched_by_its_words() {
        let secrets = "PGPASSWORD APIKEY SSHPASS DB_PASS MYSQL_PWD KEY AWS_SECRET_ACCESS_KEY SECRET_KEY_BASE apiToken \
            PASSWORD2 KAFKA_CLIENT_PASSWORDS GOOGLE_CREDENTIALS BASIC_AUTH_USER_INFO REDISCLI_AUTH PASSWORDHASH";
        for name in secrets.split(' ') {
            assert!(is_secret_variable(name), "{name}");
        }

        let others = "PASSENGER_TOPIC PASSENGERS KEYSPACE KEYCLOAK_REALM TOKENIZER SECRETARY BYPASS MONKEY_MODE AUTHOR \
            PASSWORD_RESET_TOPIC TOKEN_TOPICS KEY_SERIALIZER KEY_CLASS SSL_KEYSTORE_TYPE SSL_CLIENT_AUTH AUTH_MODE";
        for name in others.split(' ') {
            assert!(!is_secret_variable(name), "{name}");
        }
    }
}
