//! The SCRAM credentials with which a new cluster begins.

use anyhow::{Context, bail, ensure};
use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use broker_env::SharedEnv;
use broker_security::{Mechanism, ScramKeys};
use bytes::Bytes;
use rand_core::Rng;
use std::collections::BTreeMap;

const EXAMPLE: &str = "SCRAM-SHA-256=[name=alice,password=secret]";

pub(super) fn new_salt(env: &SharedEnv) -> Bytes {
    let mut salt = vec![0; 24];
    env.entropy("salt").fill_bytes(&mut salt);
    salt.into()
}

/// Reads a value of `--add-scram`. No error repeats a part of it, which may be a password.
pub(super) fn parse(env: &SharedEnv, text: &str) -> anyhow::Result<(String, Mechanism, ScramKeys)> {
    let parts =
        text.split_once('=').and_then(|(name, rest)| Some((name, rest.trim().strip_prefix('[')?.strip_suffix(']')?)));
    let (mechanism, list) = parts.with_context(|| format!("expected for example {EXAMPLE}"))?;
    let mechanism = Mechanism::named(mechanism.trim()).filter(|one| *one != Mechanism::Plain);
    let mechanism = mechanism.context("expected SCRAM-SHA-256 or SCRAM-SHA-512")?;
    let mut fields = BTreeMap::new();
    for field in list.split(',') {
        let (key, value) = field.split_once('=').unwrap_or_default();
        let value = value.strip_prefix('"').and_then(|inner| inner.strip_suffix('"')).unwrap_or(value);
        let is_known = ["name", "password", "saltedpassword", "salt", "iterations"].contains(&key.trim());
        ensure!(
            is_known && !value.is_empty() && fields.insert(key.trim(), value).is_none(),
            "expected name, password, saltedpassword, salt and iterations, each with a value and at most once"
        );
    }
    let decoded = |key: &str| {
        fields
            .get(key)
            .map(|value| BASE64.decode(value).ok().with_context(|| format!("{key} is not base64")))
            .transpose()
    };
    let iterations = fields.get("iterations").map_or(Some(*Mechanism::ITERATIONS.start()), |value| value.parse().ok());
    let iterations =
        iterations.filter(|one| Mechanism::ITERATIONS.contains(one)).context("expected 4096 to 16384 iterations")?;
    let keys = match (fields.get("password"), decoded("saltedpassword")?, decoded("salt")?.map(Bytes::from)) {
        (Some(password), None, salt) => {
            ScramKeys::of_password(mechanism, password, salt.unwrap_or_else(|| new_salt(env)), iterations)
        }
        (None, Some(salted), Some(salt)) => ScramKeys::of_salted(mechanism, &salted, salt, iterations),
        _ => bail!("expected either password, or saltedpassword and salt"),
    };
    Ok(((*fields.get("name").context("name is missing")?).to_owned(), mechanism, keys))
}
