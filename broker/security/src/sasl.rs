//! The messages of PLAIN (RFC 4616) and SCRAM (RFC 5802), without I/O.

use crate::mechanism::Mechanism;
use crate::scram::{self, ScramKeys};
use crate::settings::Secret;
use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use std::collections::BTreeMap;
use subtle::ConstantTimeEq;

/// The next move of the server.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Turn {
    Challenge(Vec<u8>),
    Accept { user: String, last: Vec<u8> },
}

/// One login at the server.
pub(crate) struct Server {
    mechanism: Mechanism,
    nonce: String,
    challenged: Option<Challenged>,
}

struct Challenged {
    user: String,
    keys: ScramKeys,
    /// The start of the client's first message.
    header: String,
    nonce: String,
    messages: String,
}

impl Server {
    pub(crate) fn new(mechanism: Mechanism, nonce: String) -> Self {
        Server { mechanism, nonce, challenged: None }
    }

    /// `None` refuses the client, for whatever reason.
    pub(crate) fn answer(
        &mut self,
        message: &[u8],
        passwords: &BTreeMap<String, Secret>,
        keys_of: impl FnOnce(&str) -> Option<ScramKeys>,
    ) -> Option<Turn> {
        let message = str::from_utf8(message).ok()?;
        match self.challenged.take() {
            _ if self.mechanism == Mechanism::Plain => plain(message, passwords),
            None => self.challenge(message, keys_of),
            Some(challenged) => challenged.conclude(self.mechanism, message),
        }
    }

    fn challenge(&mut self, message: &str, keys_of: impl FnOnce(&str) -> Option<ScramKeys>) -> Option<Turn> {
        let (acts_as, bare) = message.strip_prefix("n,").or(message.strip_prefix("y,"))?.split_once(',')?;
        let mut fields = bare.split(',');
        let (user, theirs) = (fields.next()?.strip_prefix("n=")?, fields.next()?.strip_prefix("r=")?);
        // Nobody may act as another user (CVE-2017-12610), and there are no delegation tokens.
        if !(acts_as.is_empty() || acts_as.strip_prefix("a=") == Some(user))
            || fields.any(|one| one == "tokenauth=true")
        {
            return None;
        }
        let is_escaped = user.split('=').skip(1).all(|rest| rest.starts_with("2C") || rest.starts_with("3D"));
        if !is_escaped
            || user.contains('\0')
            || theirs.is_empty()
            || !theirs.bytes().all(|byte| byte.is_ascii_graphic())
        {
            return None;
        }
        let user = user.replace("=2C", ",").replace("=3D", "=");
        let (keys, nonce) = (keys_of(&user)?, format!("{theirs}{}", self.nonce));
        let challenge = format!("r={nonce},s={},i={}", BASE64.encode(&keys.salt), keys.iterations);
        let (header, messages) = (message[..message.len() - bare.len()].to_owned(), format!("{bare},{challenge}"));
        self.challenged = Some(Challenged { user, keys, header, nonce, messages });
        Some(Turn::Challenge(challenge.into_bytes()))
    }
}

impl Challenged {
    fn conclude(self, mechanism: Mechanism, message: &str) -> Option<Turn> {
        let (signed, proof) = message.rsplit_once(",p=")?;
        let mut fields = signed.split(',');
        let (binding, nonce) = (fields.next()?.strip_prefix("c=")?, fields.next()?.strip_prefix("r=")?);
        let messages = format!("{},{signed}", self.messages);
        // Without the nonce, a login could be replayed (CVE-2024-56128). Older versions of librdkafka put their own in front of it.
        let is_fresh = nonce.ends_with(&self.nonce) && binding == BASE64.encode(&self.header);
        (is_fresh && self.keys.accepts(mechanism, &messages, &BASE64.decode(proof).ok()?)).then(|| {
            let last = format!("v={}", BASE64.encode(self.keys.signature(mechanism, &messages)));
            Turn::Accept { user: self.user, last: last.into_bytes() }
        })
    }
}

fn plain(message: &str, passwords: &BTreeMap<String, Secret>) -> Option<Turn> {
    let [acts_as, user, password] = message.splitn(4, '\0').collect::<Vec<_>>()[..] else { return None };
    // The hashes have equal lengths, so the time of the comparison says nothing about the password.
    let hash = |text: &str| scram::hash(Mechanism::ScramSha256, text.as_bytes());
    let known = passwords.get(user).map_or("", |known| &known.0);
    let is_right = bool::from(hash(known).ct_eq(&hash(password))) && !known.is_empty();
    (is_right && (acts_as.is_empty() || acts_as == user))
        .then(|| Turn::Accept { user: user.to_owned(), last: Vec::new() })
}

/// The first message of a SCRAM client, without its header `n,,`.
pub(crate) fn client_first(user: &str, nonce: &str) -> String {
    format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"))
}

/// Returns the client's second message, and the answer that proves the server. `salted` gets the salt and the iterations.
pub(crate) fn client_final(
    mechanism: Mechanism,
    first: &str,
    challenge: &[u8],
    salted: impl FnOnce(Vec<u8>, u32) -> Vec<u8>,
) -> Option<(String, String)> {
    let challenge = str::from_utf8(challenge).ok()?;
    let mut fields = challenge.split(',');
    let mut field = |name: &str| fields.next()?.strip_prefix(name);
    let (nonce, salt, iterations) = (field("r=")?, BASE64.decode(field("s=")?).ok()?, field("i=")?.parse().ok()?);
    if !nonce.starts_with(first.rsplit_once(",r=")?.1) || !Mechanism::ITERATIONS.contains(&iterations) {
        return None;
    }
    let (salted, signed) = (salted(salt, iterations), format!("c=biws,r={nonce}"));
    let messages = format!("{first},{challenge},{signed}");
    let signature =
        ScramKeys::of_salted(mechanism, &salted, bytes::Bytes::new(), iterations).signature(mechanism, &messages);
    let proof = BASE64.encode(scram::proof(mechanism, &salted, &messages));
    Some((format!("{signed},p={proof}"), format!("v={}", BASE64.encode(signature))))
}

pub(crate) fn fuzz(bytes: &[u8]) {
    let keys = |_: &str| Some(ScramKeys::of_salted(Mechanism::ScramSha256, b"salted", "salt".into(), 4096));
    for mechanism in Mechanism::ALL {
        let mut server = Server::new(mechanism, "nonce".to_owned());
        for message in bytes.split(|byte| *byte == b'\n') {
            let turn = server.answer(message, &BTreeMap::new(), keys);
            assert!(!matches!(turn, Some(Turn::Accept { .. })), "a login without the password");
        }
        client_final(mechanism, "n=a,r=b", bytes, |salt, _| salt);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA256: Mechanism = Mechanism::ScramSha256;

    /// Returns the user, if the server accepts a client that answers the challenge of the nonce `one`.
    fn log_in(header: &str, password: &str, nonce: &str) -> Option<String> {
        let keys = |user: &str| (user == "a,b=").then(|| ScramKeys::of_password(SHA256, "right", "salt".into(), 4096));
        let first = client_first("a,b=", "mine");
        let mut server = Server::new(SHA256, nonce.to_owned());
        server.answer(format!("{header}{first}").as_bytes(), &BTreeMap::new(), keys)?;
        let salted = |salt: Vec<u8>, rounds| scram::salted(SHA256, password, &salt, rounds);
        let (second, expected) = client_final(SHA256, &first, b"r=mineone,s=c2FsdA==,i=4096", salted).unwrap();
        let Turn::Accept { user, last } = server.answer(second.as_bytes(), &BTreeMap::new(), keys)? else {
            return None;
        };
        assert_eq!(last, expected.as_bytes());
        Some(user)
    }

    #[test]
    fn scram_needs_an_escaped_name_and_a_nonce() {
        let keys = |_: &str| Some(ScramKeys::of_salted(SHA256, b"salted", "salt".into(), 4096));
        let goes_on = |first: &str| {
            Server::new(SHA256, "n".to_owned()).answer(first.as_bytes(), &BTreeMap::new(), keys).is_some()
        };
        assert_eq!(
            ["n,,n=a=3Db,r=x", "n,,n=a=b,r=x", "n,,n=a,r=", "n,,n=a,r=x y"].map(goes_on),
            [true, false, false, false]
        );
    }

    #[test]
    fn scram_needs_the_password_and_the_new_nonce() {
        assert_eq!(log_in("n,,", "right", "one").as_deref(), Some("a,b="));
        assert_eq!(log_in("n,,", "wrong", "one"), None);
        assert_eq!(log_in("n,,", "right", "two"), None);
        assert_eq!(log_in("n,a=admin,", "right", "one"), None);
    }

    #[test]
    fn plain_needs_the_password_of_the_same_user() {
        let passwords = BTreeMap::from([("a".to_owned(), Secret("right".to_owned()))]);
        let accepts = |message: &str| plain(message, &passwords).is_some();
        assert!(accepts("\0a\0right") && accepts("a\0a\0right"));
        assert!(!["\0a\0wrong", "admin\0a\0right", "\0b\0", "\0a\0right\0", "a\0right"].into_iter().any(accepts));
    }
}
