//! Certificates for a local cluster.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair, KeyUsagePurpose,
};

/// A new authority, and what it has signed. All are PEM. The key of the authority is not kept.
#[derive(Clone)]
pub struct TestCertificates {
    /// The certificate to trust.
    pub authority: String,
    /// A key and a certificate for `localhost` and its addresses, with the subject `CN=broker`.
    pub server: String,
    /// A key and a certificate with the subject `CN=client`.
    pub client: String,
}

impl TestCertificates {
    /// Draws new keys.
    ///
    /// # Errors
    /// The operating system gives no random numbers.
    pub fn new() -> Result<Self, String> {
        Self::sign([(); 3].map(|()| KeyPair::generate()), &[])
    }

    /// Uses these keys, in PKCS #8. If the authority's is Ed25519, the same keys give the same certificates.
    /// The broker's certificate is also valid for `hosts`.
    ///
    /// # Errors
    /// A key is invalid.
    pub fn for_hosts(keys: [&[u8]; 3], hosts: &[&str]) -> Result<Self, String> {
        Self::sign(keys.map(KeyPair::try_from), hosts)
    }

    fn sign(keys: [Result<KeyPair, rcgen::Error>; 3], hosts: &[&str]) -> Result<Self, String> {
        Self::generate(keys, hosts).map_err(|error| format!("cannot make certificates: {error}"))
    }

    fn generate(
        [authority, server, client]: [Result<KeyPair, rcgen::Error>; 3],
        hosts: &[&str],
    ) -> Result<Self, rcgen::Error> {
        let mut own = named("Kafka Trial test authority", &[])?;
        (own.is_ca, own.key_usages) = (IsCa::Ca(BasicConstraints::Unconstrained), vec![KeyUsagePurpose::KeyCertSign]);
        let authority = CertifiedIssuer::self_signed(own, authority?)?;
        let signed = |key: KeyPair, name: &str, hosts: &[&str]| {
            let mut params = named(name, hosts)?;
            params.use_authority_key_identifier_extension = true;
            Ok::<_, rcgen::Error>(key.serialize_pem() + &params.signed_by(&key, &authority)?.pem())
        };
        let (server, client) = (
            signed(server?, "broker", &[&["localhost", "127.0.0.1", "::1"], hosts].concat())?,
            signed(client?, "client", &[])?,
        );
        Ok(TestCertificates { authority: authority.pem(), server, client })
    }
}

fn named(name: &str, hosts: &[&str]) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(hosts.iter().map(ToString::to_string).collect::<Vec<_>>())?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    Ok(params)
}
