//! A hash that shows whether two secrets are equal, and that may be published.
//!
//! Whatever lets two machines compare a secret also lets a reader test a guess. So the hash is that of a password
//! store, which makes each guess expensive. It is not truncated, because equal hashes must mean equal values.

use super::local::lock;
use ring::pbkdf2;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Mutex;

/// How likely a value is to contain a secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Secrecy {
    Secret,
    /// No pattern has found a secret, but patterns miss some. An application can have thousands of such files.
    Private,
}

impl Secrecy {
    fn iterations(self) -> NonZeroU32 {
        match self {
            Secrecy::Secret => const { NonZeroU32::new(200_000).unwrap() },
            Secrecy::Private => const { NonZeroU32::new(2_000).unwrap() },
        }
    }
}

/// The results so far, by a fast hash of their input. A worker reads the same files in each run.
static KNOWN: Mutex<BTreeMap<(Secrecy, String, u128), String>> = Mutex::new(BTreeMap::new());

/// `name` is the salt, and says what the value is.
pub(crate) fn slow_hash(secrecy: Secrecy, name: &str, value: &[u8]) -> String {
    let derive = || {
        let mut hash = [0; ring::digest::SHA256_OUTPUT_LEN];
        let salt = format!("kafka-trial {name}");
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, secrecy.iterations(), salt.as_bytes(), value, &mut hash);
        hash.iter().map(|byte| format!("{byte:02x}")).collect()
    };
    let key = (secrecy, name.to_owned(), xxhash_rust::xxh3::xxh3_128(value));
    lock(&KNOWN).entry(key).or_insert_with(derive).clone()
}

/// A hash of a text that may contain known secrets. Only the slow hash covers those.
pub fn publishable_hash(text: &str) -> String {
    let hidden = scenarios_program::secrets::known().hide(text);
    let fast = format!("{:016x}", xxhash_rust::xxh3::xxh3_64(hidden.as_bytes()));
    if hidden == text { fast } else { slow_hash(Secrecy::Secret, &fast, text.as_bytes()) + &fast }
}
