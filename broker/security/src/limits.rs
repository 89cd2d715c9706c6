//! Keys and certificates that Java takes, and rustls with ring does not. Each text names the reason and the remedy.

use pkcs8::PrivateKeyInfoRef;
use pkcs8::der::asn1::{AnyRef, BitStringRef};
use pkcs8::der::{Decode, Encode, Tag, TagNumber};
use rustls::pki_types::PrivateKeyDer;
use x509_parser::oid_registry::{OID_NIST_EC_P521, OID_PKCS1_SHA1WITHRSA, OID_SIG_ECDSA_WITH_SHA512};
use x509_parser::prelude::{FromDer, X509Certificate, X509Version};

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().map(|(_, certificate)| certificate)
}

use x509_parser::public_key::PublicKey;

const MIN_RSA_BYTES: usize = 2048 / 8;

/// Why a client or a node cannot have this certificate.
pub(crate) fn of_key_holder(one: &X509Certificate<'_>) -> Option<&'static str> {
    let old = "a certificate of version 1 is not supported; issue it again with an extension, such as subjectAltName";
    (one.version() == X509Version::V1).then_some(old).or_else(|| of_key(one))
}

pub(crate) fn of_key(one: &X509Certificate<'_>) -> Option<&'static str> {
    let key = one.public_key();
    if key.algorithm.parameters.as_ref().is_some_and(|curve| curve.data == OID_NIST_EC_P521.as_bytes()) {
        return Some("the curve P-521 is not supported; use a key with P-256, P-384, Ed25519 or RSA");
    }
    matches!(key.parsed(), Ok(PublicKey::RSA(key)) if key.modulus.len() < MIN_RSA_BYTES)
        .then_some("RSA with fewer than 2048 bits is not supported; use a longer key")
}

pub(crate) fn of_signature(one: &X509Certificate<'_>) -> Option<&'static str> {
    match &one.signature_algorithm.algorithm {
        used if *used == OID_SIG_ECDSA_WITH_SHA512 => {
            Some("ECDSA with SHA-512 is not supported; sign the certificate with SHA-256 or SHA-384")
        }
        used if *used == OID_PKCS1_SHA1WITHRSA => Some("SHA-1 is not supported; sign the certificate with SHA-256"),
        _ => None,
    }
}

/// Adds the certificate's public key to an EC key (RFC 5915). keytool leaves it out. ring needs it, and checks that the two match.
pub(crate) fn with_public_key(key: &PrivateKeyDer<'_>, certificate: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let inner = match key {
        PrivateKeyDer::Pkcs8(_) => PrivateKeyInfoRef::try_from(key.secret_der()).ok()?.private_key.as_bytes(),
        _ => key.secret_der(),
    };
    let public =
        BitStringRef::from_bytes(&parse(certificate)?.public_key().subject_public_key.data).ok()?.to_der().ok()?;
    let wrap = |tag, content: &[u8]| AnyRef::new(tag, content).ok()?.to_der().ok();
    let field = wrap(Tag::ContextSpecific { constructed: true, number: TagNumber(1) }, &public)?;
    let fields = [AnyRef::from_der(inner).ok()?.value(), &field].concat();
    Some(PrivateKeyDer::Sec1(wrap(Tag::Sequence, &fields)?.into()))
}

pub(crate) fn fuzz(bytes: &[u8]) {
    let _ = parse(bytes).map(|one| (of_key_holder(&one), of_signature(&one)));
    with_public_key(&PrivateKeyDer::Sec1(bytes.into()), bytes);
}
