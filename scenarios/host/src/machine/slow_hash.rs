//! A hash that shows whether two secrets are equal, and that may be published.
//!
//! Whatever lets two machines compare a secret also lets a reader test a guess. So each guess costs many milliseconds,
//! and the hash is so short that a large search finds many wrong values too.

use super::local::lock;
use ring::pbkdf2;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Mutex;

const ITERATIONS: NonZeroU32 = NonZeroU32::new(200_000).unwrap();

/// The results so far, by a fast hash of their input. A worker reads the same files in each run.
static KNOWN: Mutex<BTreeMap<(String, u128), String>> = Mutex::new(BTreeMap::new());

/// `name` is the salt, and says what the value is.
pub(crate) fn slow_hash(name: &str, value: &[u8]) -> String {
    let derive = || {
        let mut hash = [0; 4];
        let salt = format!("kafka-trial {name}");
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ITERATIONS, salt.as_bytes(), value, &mut hash[1..]);
        format!("{:06x}", u32::from_be_bytes(hash))
    };
    lock(&KNOWN).entry((name.to_owned(), xxhash_rust::xxh3::xxh3_128(value))).or_insert_with(derive).clone()
}

/// A hash of a text that may contain known secrets. Only the slow hash covers those.
pub fn publishable_hash(text: &str) -> String {
    let hidden = scenarios_program::secrets::known().hide(text);
    let fast = format!("{:016x}", xxhash_rust::xxh3::xxh3_64(hidden.as_bytes()));
    if hidden == text { fast } else { slow_hash(&fast, text.as_bytes()) + &fast }
}
