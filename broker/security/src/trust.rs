//! Whom a trust store admits, by Java's rules.
//!
//! rustls builds and verifies chains. It leaves two things to its caller: it takes every anchor for an authority, and it ignores
//! the key usage. So it gets only the certificates that may sign others.

use crate::limits::{self, parse};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore, SignatureScheme,
};
use std::sync::Arc;
use x509_parser::prelude::{KeyUsage, X509Certificate, X509Version};

/// The verifier for either end.
#[derive(Debug)]
pub(crate) struct Trust {
    /// Each of them is admitted itself.
    listed: Vec<CertificateDer<'static>>,
    authorities: Arc<RootCertStore>,
    /// `None` without an authority.
    of_clients: Option<Arc<dyn ClientCertVerifier>>,
    /// A Java client sends only a certificate from one of these issuers.
    issuers: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    pub(crate) checks_host: bool,
    pub(crate) needs_certificate: bool,
}

impl Trust {
    pub(crate) fn new(listed: Vec<CertificateDer<'static>>, provider: Arc<CryptoProvider>) -> Result<Self, String> {
        if listed.is_empty() {
            return Err("it has no certificate".to_owned());
        }
        let (mut authorities, mut issuers) = (RootCertStore::empty(), Vec::new());
        for (number, der) in (1..).zip(&listed) {
            let unreadable = || format!("cannot read its certificate number {number}; replace or remove that one");
            let one = parse(der).ok_or_else(unreadable)?;
            let name = if is_authority(&one) {
                authorities.add(der.clone()).map_err(|_| unreadable())?;
                one.subject()
            } else {
                one.issuer()
            };
            issuers.push(name.as_raw().to_vec().into());
        }
        let (authorities, algorithms) = (Arc::new(authorities), provider.signature_verification_algorithms);
        let of_clients = WebPkiClientVerifier::builder_with_provider(authorities.clone(), provider).build().ok();
        Ok(Trust { listed, authorities, of_clients, issuers, algorithms, checks_host: true, needs_certificate: true })
    }

    /// Checks the certificate of a server, except for its names.
    pub(crate) fn check_server(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        self.check(own, others, now, &|signers| {
            verify_server_cert_signed_by_trust_anchor(
                &own.try_into()?,
                &self.authorities,
                signers,
                now,
                self.algorithms.all,
            )
        })
    }

    fn check(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
        verify_chain: &VerifyChain<'_>,
    ) -> Result<(), Error> {
        let parsed = parse(own).ok_or(CertificateError::BadEncoding)?;
        if let Some(limit) = limits::of_key_holder(&parsed) {
            return Err(refusal(limit));
        }
        if self.listed.iter().any(|one| one == own) {
            let (validity, now) = (parsed.validity(), now.as_secs().cast_signed());
            return match () {
                () if now < validity.not_before.timestamp() => Err(CertificateError::NotValidYet.into()),
                () if now > validity.not_after.timestamp() => Err(CertificateError::Expired.into()),
                () => Ok(()),
            };
        }
        if !allows(&parsed, KeyUsage::digital_signature) {
            return Err(refusal("its key usage lacks digitalSignature; issue the certificate again"));
        }
        let signers: Vec<_> =
            others.iter().filter(|der| parse(der).is_some_and(|one| is_authority(&one))).cloned().collect();
        verify_chain(&signers).map_err(|error| self.explain(&parsed, others).map_or(error, refusal))
    }

    /// What is wrong with a refused chain, where the error of rustls does not show it.
    fn explain(&self, own: &X509Certificate<'_>, others: &[CertificateDer<'_>]) -> Option<&'static str> {
        let sent: Vec<_> = others.iter().filter_map(|der| parse(der)).collect();
        let listed: Vec<_> = self.listed.iter().filter_map(|der| parse(der)).collect();
        let signed = || [own].into_iter().chain(&sent).filter(|one| !is_self_issued(one));
        let mut issuers =
            sent.iter().chain(&listed).filter(|issuer| signed().any(|one| one.issuer() == issuer.subject()));
        let unfit = "one of its issuers is not an authority: that needs CA:TRUE, and keyCertSign if it has a key usage";
        let of_issuer = |one| if is_authority(one) { limits::of_key(one) } else { Some(unfit) };
        issuers.find_map(of_issuer).or_else(|| signed().find_map(limits::of_signature))
    }
}

/// Gets the intermediate certificates.
type VerifyChain<'a> = dyn Fn(&[CertificateDer<'_>]) -> Result<(), Error> + 'a;

/// Version 1 has no extensions, and some old authorities have it.
fn is_authority(one: &X509Certificate<'_>) -> bool {
    if one.version() == X509Version::V1 {
        is_self_issued(one)
    } else {
        one.is_ca() && allows(one, KeyUsage::key_cert_sign)
    }
}

fn is_self_issued(one: &X509Certificate<'_>) -> bool {
    one.subject() == one.issuer()
}

fn allows(one: &X509Certificate<'_>, usage: fn(&KeyUsage) -> bool) -> bool {
    one.key_usage().is_ok_and(|found| found.is_none_or(|found| usage(found.value)))
}

fn refusal(reason: &'static str) -> Error {
    CertificateError::Other(OtherError(Box::<dyn std::error::Error + Send + Sync>::from(reason).into())).into()
}

/// The methods that both of rustls' traits have. They prove that the peer has the key of its certificate.
macro_rules! signatures {
    () => {
        signatures!(verify_tls12_signature);
        signatures!(verify_tls13_signature);

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
    ($verify:ident) => {
        fn $verify(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            $verify(message, own, signed, &self.algorithms)
        }
    };
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_server(own, others, now)?;
        if self.checks_host {
            verify_server_name(&own.try_into()?, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for Trust {
    fn client_auth_mandatory(&self) -> bool {
        self.needs_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(own, others, now, &|signers| {
            self.of_clients
                .as_ref()
                .ok_or(CertificateError::UnknownIssuer)?
                .verify_client_cert(own, signers, now)
                .map(drop)
        })?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!();
}

pub(crate) fn fuzz(bytes: &[u8]) {
    let _ = parse(bytes).map(|one| is_authority(&one));
}
