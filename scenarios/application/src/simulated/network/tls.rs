//! TLS without random numbers, so that a guest gets the same bytes in each run.
//!
//! All keys are constants, so this protects nothing. Only connections inside the simulated world use it.
#![allow(deprecated, reason = "ring has no other way to make a key from given bytes")]

use broker_security::TestCertificates;
use ring::agreement::{self, EphemeralPrivateKey, PublicKey, UnparsedPublicKey};
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, Ed25519KeyPair};
use ring::test::rand::FixedByteRandom;
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, GetRandomFailed, SecureRandom, SharedSecret, SupportedKxGroup,
};
use rustls::{NamedGroup, PeerMisbehaved};

/// The authority and the broker sign with Ed25519, because ECDSA needs random numbers. Kafka's Java client cannot read such a key.
pub(crate) fn certificates(hosts: &[&str]) -> Result<TestCertificates, String> {
    let [authority, server] = [1, 2].map(|byte| Ed25519KeyPair::generate_pkcs8(&FixedByteRandom { byte }));
    let client = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &FixedByteRandom { byte: 3 });
    let [authority, server, client] = [authority, server, client].map(|key| key.expect("the bytes are a valid key"));
    TestCertificates::for_hosts([authority.as_ref(), server.as_ref(), client.as_ref()], hosts)
}

pub(crate) fn provider() -> CryptoProvider {
    static GROUPS: [Group; 2] =
        [Group(NamedGroup::X25519, &agreement::X25519), Group(NamedGroup::secp256r1, &agreement::ECDH_P256)];
    let kx_groups = GROUPS.iter().map(|group| group as &dyn SupportedKxGroup).collect();
    CryptoProvider { kx_groups, secure_random: &Constant, ..rustls::crypto::ring::default_provider() }
}

#[derive(Debug)]
struct Constant;

impl SecureRandom for Constant {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        bytes.fill(4);
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
struct Group(NamedGroup, &'static agreement::Algorithm);

struct Exchange(Group, EphemeralPrivateKey, PublicKey);

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, rustls::Error> {
        let key = EphemeralPrivateKey::generate(self.1, &FixedByteRandom { byte: 5 }).map_err(|_| GetRandomFailed)?;
        let public = key.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(Exchange(*self, key, public)))
    }

    fn name(&self) -> NamedGroup {
        self.0
    }
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, rustls::Error> {
        let Exchange(Group(_, algorithm), key, _) = *self;
        agreement::agree_ephemeral(key, &UnparsedPublicKey::new(algorithm, peer), |secret| secret.into())
            .map_err(|_| PeerMisbehaved::InvalidKeyShare.into())
    }

    fn pub_key(&self) -> &[u8] {
        self.2.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.0.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_and_key_shares_repeat() {
        let made = || {
            let TestCertificates { authority, server, client, .. } = certificates(&[]).unwrap();
            let shares = provider().kx_groups.into_iter().map(|group| group.start().unwrap().pub_key().to_vec());
            (authority, server, client, shares.collect::<Vec<_>>())
        };
        assert_eq!(made(), made());
    }
}
