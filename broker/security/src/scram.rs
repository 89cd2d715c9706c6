//! The keys and proofs of SCRAM (RFC 5802). As in Kafka, passwords are plain UTF-8.

use crate::mechanism::Mechanism;
use bytes::Bytes;
use ring::{digest, hmac, pbkdf2};
use std::num::NonZeroU32;
use subtle::ConstantTimeEq;

/// What a server keeps of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramKeys {
    /// Random bytes.
    pub salt: Bytes,
    /// The rounds of PBKDF2.
    pub iterations: u32,
    /// Checks the proof of a client.
    pub stored_key: Bytes,
    /// Proves the server to a client.
    pub server_key: Bytes,
}

impl ScramKeys {
    /// From a password.
    #[must_use]
    pub fn of_password(mechanism: Mechanism, password: &str, salt: Bytes, iterations: u32) -> Self {
        Self::of_salted(mechanism, &salted(mechanism, password, &salt, iterations), salt, iterations)
    }

    /// What AlterUserScramCredentials has of a password.
    #[must_use]
    pub fn salted_password(mechanism: Mechanism, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        salted(mechanism, password, salt, iterations)
    }

    /// From what AlterUserScramCredentials has of a password.
    #[must_use]
    pub fn of_salted(mechanism: Mechanism, salted: &[u8], salt: Bytes, iterations: u32) -> Self {
        let stored_key = hash(mechanism, &sign(mechanism, salted, b"Client Key")).into();
        ScramKeys { salt, iterations, stored_key, server_key: sign(mechanism, salted, b"Server Key").into() }
    }

    /// Whether a client that sends this proof after these messages knows the password.
    pub(crate) fn accepts(&self, mechanism: Mechanism, messages: &str, proof: &[u8]) -> bool {
        let signature = sign(mechanism, &self.stored_key, messages.as_bytes());
        proof.len() == signature.len() && bool::from(hash(mechanism, &xor(proof, &signature)).ct_eq(&self.stored_key))
    }

    pub(crate) fn signature(&self, mechanism: Mechanism, messages: &str) -> Vec<u8> {
        sign(mechanism, &self.server_key, messages.as_bytes())
    }
}

pub(crate) fn salted(mechanism: Mechanism, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
    let algorithm =
        if mechanism == Mechanism::ScramSha512 { pbkdf2::PBKDF2_HMAC_SHA512 } else { pbkdf2::PBKDF2_HMAC_SHA256 };
    let mut out = vec![0; keyed(mechanism).digest_algorithm().output_len()];
    pbkdf2::derive(
        algorithm,
        NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN),
        salt,
        password.as_bytes(),
        &mut out,
    );
    out
}

pub(crate) fn proof(mechanism: Mechanism, salted: &[u8], messages: &str) -> Vec<u8> {
    let client_key = sign(mechanism, salted, b"Client Key");
    xor(&client_key, &sign(mechanism, &hash(mechanism, &client_key), messages.as_bytes()))
}

fn keyed(mechanism: Mechanism) -> hmac::Algorithm {
    if mechanism == Mechanism::ScramSha512 { hmac::HMAC_SHA512 } else { hmac::HMAC_SHA256 }
}

fn sign(mechanism: Mechanism, key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(keyed(mechanism), key), message).as_ref().to_vec()
}

pub(crate) fn hash(mechanism: Mechanism, bytes: &[u8]) -> Vec<u8> {
    digest::digest(keyed(mechanism).digest_algorithm(), bytes).as_ref().to_vec()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(a, b)| a ^ b).collect()
}
