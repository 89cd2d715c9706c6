//! Kafka's settings as those of rustls.

use crate::settings::{ClientAuth, SettingError, Store, Tls, wrong};
use crate::trust::Trust;
use crate::{limits, stores};
use broker_env::Disk;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion};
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
    pub(crate) trust: Option<Arc<Trust>>,
}

pub(crate) async fn server(
    disk: &dyn Disk,
    tls: &Tls,
    client_auth: ClientAuth,
    given: Option<Arc<CryptoProvider>>,
) -> Result<Loaded<ServerConfig>, SettingError> {
    let provider = given.map_or_else(|| provider(tls), Ok)?;
    let builder = ServerConfig::builder_with_provider(provider).with_protocol_versions(&versions(tls));
    let builder = builder.map_err(|error| wrong(SUITES, error))?;
    let builder = if client_auth == ClientAuth::None {
        builder.with_no_client_auth()
    } else {
        let mut trust = trust(disk, tls).await?;
        trust.needs_certificate = client_auth == ClientAuth::Required;
        builder.with_client_cert_verifier(Arc::new(trust))
    };
    let (chain, key) = identity(disk, tls).await?.ok_or_else(|| wrong(KEYS, "missing"))?;
    let mut config = builder.with_single_cert(chain.clone(), key).map_err(|error| wrong(KEYS, error))?;
    // Connections last long, and a resumed one would not check the client's certificate again.
    (config.send_tls13_tickets, config.session_storage) = (0, Arc::new(rustls::server::NoServerSessionStorage {}));
    Ok(Loaded { config: Arc::new(config), settings: tls.clone(), chain, trust: None })
}

pub(crate) async fn client(disk: &dyn Disk, tls: &Tls) -> Result<Loaded<ClientConfig>, SettingError> {
    let trust = Arc::new(trust(disk, tls).await?);
    let builder = ClientConfig::builder_with_provider(provider(tls)?).with_protocol_versions(&versions(tls));
    let builder =
        builder.map_err(|error| wrong(SUITES, error))?.dangerous().with_custom_certificate_verifier(trust.clone());
    let (config, chain) = match identity(disk, tls).await? {
        Some((chain, key)) => {
            (builder.with_client_auth_cert(chain.clone(), key).map_err(|error| wrong(KEYS, error))?, chain)
        }
        None => (builder.with_no_client_auth(), Vec::new()),
    };
    Ok(Loaded { config: Arc::new(config), settings: tls.clone(), chain, trust: Some(trust) })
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
    let Some(key) = contents.keys.pop().filter(|_| keys == 1 && certificates > 0) else {
        return Err(wrong(
            KEYS,
            format_args!("expected one key with its certificate, but found {keys} and {certificates}"),
        ));
    };
    let own = &contents.certificates[0];
    if let Some(limit) = limits::parse(own).and_then(|own| limits::of_key_holder(&own)) {
        return Err(wrong(KEYS, limit));
    }
    let (loader, completed) = (provider(tls)?.key_provider, limits::with_public_key(&key, own));
    let key = [key].into_iter().chain(completed).find(|key| loader.load_private_key(key.clone_key()).is_ok());
    let problem = "the key does not match the public key of its certificate, or is not supported; expected P-256, P-384, \
        Ed25519, or RSA with 2048 to 4096 bits";
    Ok(Some((contents.certificates, key.ok_or_else(|| wrong(KEYS, problem))?)))
}

async fn trust(disk: &dyn Disk, tls: &Tls) -> Result<Trust, SettingError> {
    let system = Store::File { path: SYSTEM_AUTHORITIES.to_owned(), password: None };
    let contents = stores::read(disk, tls.trusted.as_ref().unwrap_or(&system), tls.key_password.as_ref()).await;
    let mut listed = contents.map_err(|problem| wrong(TRUSTED, problem))?.trusted;
    if tls.trusted.is_none() {
        // The user has not chosen these, and cannot repair them.
        listed.retain(|one| limits::parse(one).is_some() && RootCertStore::empty().add(one.clone()).is_ok());
    }
    let mut trust = Trust::new(listed, provider(tls)?).map_err(|problem| wrong(TRUSTED, problem))?;
    trust.checks_host = tls.checks_host;
    Ok(trust)
}
