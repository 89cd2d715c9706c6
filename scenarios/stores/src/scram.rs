//! The client's side of SCRAM-SHA-256 (RFC 7677), for PostgreSQL and MongoDB.
//!
//! Client libraries draw the nonce from a thread-local generator, which would make runs differ. A fixed nonce only
//! gives up the proof of the server's identity, which is of no use in a simulation.

use crate::error::{Error, malformed};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac, pbkdf2};

pub(crate) const MECHANISM: &str = "SCRAM-SHA-256";
/// States that the client does not use channel binding.
const HEADER: &str = "n,,";
const NONCE: &str = "KafkaTrialReadsThisStore";

pub(crate) fn first_message(user: &str) -> String {
    format!("{HEADER}n={},r={NONCE}", user.replace('=', "=3D").replace(',', "=2C"))
}

/// The user that another client's first message names.
pub(crate) fn user_of(first_message: &[u8]) -> Option<String> {
    Some(attribute(str::from_utf8(first_message).ok()?, "n=")?.replace("=2C", ",").replace("=3D", "="))
}

/// Answers the server's challenge with the proof that the client knows the password.
pub(crate) fn final_message(user: &str, password: &str, challenge: &[u8]) -> Result<String, Error> {
    let challenge = str::from_utf8(challenge).map_err(malformed)?;
    let field = |prefix| attribute(challenge, prefix).ok_or(Error::Malformed);
    let salt = STANDARD.decode(field("s=")?).map_err(malformed)?;
    let iterations = field("i=")?.parse().map_err(malformed)?;

    // Like PostgreSQL, use a password unchanged if it cannot be normalized.
    let password = stringprep::saslprep(password).unwrap_or(password.into());
    let mut salted = [0; digest::SHA256_OUTPUT_LEN];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &mut salted);
    let sign = |key: &[u8], message: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message.as_bytes());
    let client_key = sign(&salted, "Client Key");
    let stored_key = digest::digest(&digest::SHA256, client_key.as_ref());

    let answer = format!("c={},r={}", STANDARD.encode(HEADER), field("r=")?);
    let exchange = format!("{},{challenge},{answer}", &first_message(user)[HEADER.len()..]);
    let signature = sign(stored_key.as_ref(), &exchange);
    let proof: Vec<u8> = client_key.as_ref().iter().zip(signature.as_ref()).map(|(key, mask)| key ^ mask).collect();
    Ok(format!("{answer},p={}", STANDARD.encode(proof)))
}

fn attribute<'a>(message: &'a str, prefix: &str) -> Option<&'a str> {
    message.split(',').find_map(|attribute| attribute.strip_prefix(prefix))
}
