//! Kafka's settings as those of rustls.

use crate::settings::{ClientAuth, SettingError, Store, Tls, wrong};
use crate::stores;
use broker_env::Disk;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme, SupportedProtocolVersion,
};
use std::sync::Arc;

pub(crate) const KEYS: &str = "ssl.keystore.location";
pub(crate) const TRUSTED: &str = "ssl.truststore.location";
const SUITES: &str = "ssl.cipher.suites";
/// What a client without a trust store trusts.
const SYSTEM_AUTHORITIES: &str =
    if cfg!(target_os = "macos") { "/etc/ssl/cert.pem" } else { "/etc/ssl/certs/ca-certificates.crt" };

/// The settings of rustls for one end, and what they were made of.
pub(crate) struct Loaded<C> {
    pub(crate) config: Arc<C>,
    pub(crate) settings: Tls,
    /// Empty for a client without a certificate.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    /// What a client trusts.
    pub(crate) roots: Option<Arc<RootCertStore>>,
}

pub(crate) async fn server(
    disk: &dyn Disk,
    tls: &Tls,
    client_auth: ClientAuth,
) -> Result<Loaded<ServerConfig>, SettingError> {
    let provider = provider(tls)?;
    let builder = ServerConfig::builder_with_provider(provider.clone()).with_protocol_versions(&versions(tls));
    let builder = builder.map_err(|error| wrong(SUITES, error))?;
    let builder = if client_auth == ClientAuth::None {
        builder.with_no_client_auth()
    } else {
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(authorities(disk, tls).await?), provider);
        let clients = if client_auth == ClientAuth::Requested { clients.allow_unauthenticated() } else { clients };
        builder.with_client_cert_verifier(clients.build().map_err(|error| wrong(TRUSTED, error))?)
    };
    let (chain, key) = identity(disk, tls).await?.ok_or_else(|| wrong(KEYS, "missing"))?;
    let mut config = builder.with_single_cert(chain.clone(), key).map_err(|error| wrong(KEYS, error))?;
    // Connections last long, and a resumed one would not check the client's certificate again.
    (config.send_tls13_tickets, config.session_storage) = (0, Arc::new(rustls::server::NoServerSessionStorage {}));
    Ok(Loaded { config: Arc::new(config), settings: tls.clone(), chain, roots: None })
}

pub(crate) async fn client(disk: &dyn Disk, tls: &Tls) -> Result<Loaded<ClientConfig>, SettingError> {
    let (provider, roots) = (provider(tls)?, Arc::new(authorities(disk, tls).await?));
    let algorithms = provider.signature_verification_algorithms;
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&versions(tls));
    let builder = builder.map_err(|error| wrong(SUITES, error))?;
    let builder = match tls.checks_host {
        true => builder.with_root_certificates(roots.clone()),
        false => {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyHost { roots: roots.clone(), algorithms }))
        }
    };
    let (config, chain) = match identity(disk, tls).await? {
        Some((chain, key)) => {
            (builder.with_client_auth_cert(chain.clone(), key).map_err(|error| wrong(KEYS, error))?, chain)
        }
        None => (builder.with_no_client_auth(), Vec::new()),
    };
    Ok(Loaded { config: Arc::new(config), settings: tls.clone(), chain, roots: Some(roots) })
}

/// Checks that a client with these settings and authorities would accept the chain from a server, whatever its names.
pub(crate) fn verify(
    client: &ClientConfig,
    roots: &Arc<RootCertStore>,
    chain: &[CertificateDer<'_>],
) -> Result<(), rustls::Error> {
    let (own, intermediates) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
    let algorithms = client.crypto_provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&own.try_into()?, roots, intermediates, UnixTime::now(), algorithms)
}

fn versions(tls: &Tls) -> Vec<&'static SupportedProtocolVersion> {
    let all = [&rustls::version::TLS12, &rustls::version::TLS13];
    all.into_iter().zip(tls.versions).filter_map(|(version, is_on)| is_on.then_some(version)).collect()
}

/// Suites that rustls does not have are left out.
#[allow(deprecated, reason = "the other provider needs a C++ compiler and CMake")]
fn provider(tls: &Tls) -> Result<Arc<CryptoProvider>, SettingError> {
    let mut provider = rustls::crypto::ring::default_provider();
    let name =
        |suite: &rustls::SupportedCipherSuite| suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
    let known: Vec<String> = provider.cipher_suites.iter().map(name).collect();
    provider.cipher_suites.retain(|suite| tls.cipher_suites.is_empty() || tls.cipher_suites.contains(&name(suite)));
    if provider.cipher_suites.is_empty() {
        return Err(wrong(SUITES, format_args!("none is supported; expected some of {}", known.join(", "))));
    }
    Ok(Arc::new(provider))
}

async fn identity(
    disk: &dyn Disk,
    tls: &Tls,
) -> Result<Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>, SettingError> {
    let Some(store) = &tls.keys else { return Ok(None) };
    let mut contents =
        stores::read(disk, store, tls.key_password.as_ref()).await.map_err(|problem| wrong(KEYS, problem))?;
    let (keys, certificates) = (contents.keys.len(), contents.certificates.len());
    match contents.keys.pop().filter(|_| keys == 1 && certificates > 0) {
        Some(key) => Ok(Some((contents.certificates, key))),
        None => {
            Err(wrong(KEYS, format_args!("expected one key with its certificate, but found {keys} and {certificates}")))
        }
    }
}

async fn authorities(disk: &dyn Disk, tls: &Tls) -> Result<RootCertStore, SettingError> {
    let system = Store::File { path: SYSTEM_AUTHORITIES.to_owned(), password: None };
    let contents = stores::read(disk, tls.trusted.as_ref().unwrap_or(&system), tls.key_password.as_ref()).await;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(contents.map_err(|problem| wrong(TRUSTED, problem))?.certificates);
    if roots.is_empty() { Err(wrong(TRUSTED, "it has no certificate")) } else { Ok(roots) }
}

/// Checks a server's certificate, except for its names.
#[derive(Debug)]
struct AnyHost {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyHost {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let own = ParsedCertificate::try_from(own)?;
        verify_server_cert_signed_by_trust_anchor(&own, &self.roots, intermediates, now, self.algorithms.all)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, own, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, own, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
