//! Reads keys and certificates from PEM and PKCS#12. The content decides, because Java's default type JKS reads PKCS#12, too.

use crate::settings::{Secret, Store};
use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use broker_env::{Disk, OpenMode};
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::Path;

const MAX_FILE_BYTES: u64 = 16 << 20;
/// The starts of JKS and JCEKS files.
const JAVA_STORES: [[u8; 4]; 2] = [[0xfe, 0xed, 0xfe, 0xed], [0xce; 4]];

#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) keys: Vec<PrivateKeyDer<'static>>,
    /// That of a key comes first.
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    /// Those that count in a trust store. As in Java, the issuers in a key's chain do not.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
}

pub(crate) async fn read(disk: &dyn Disk, store: &Store, key_password: Option<&Secret>) -> Result<Contents, String> {
    let (path, password) = match store {
        Store::Text(text) => return pem(&text.0, key_password),
        Store::File { path, password } => (path, password.as_ref()),
    };
    let unreadable = |error| format!("cannot read {path:?}: {error}");
    let file = disk.open(Path::new(path), OpenMode::Read).await.map_err(unreadable)?;
    if file.len() > MAX_FILE_BYTES {
        return Err(format!("{path:?} has more than {MAX_FILE_BYTES} bytes"));
    }
    let bytes = file.read_at(0, file.len() as usize).await.map_err(unreadable)?;
    if JAVA_STORES.iter().any(|start| bytes.starts_with(start)) {
        return Err(format!(
            "{path:?} is a JKS store, which is not supported; convert it: keytool -importkeystore -srckeystore {path:?} \
             -destkeystore store.p12 -deststoretype PKCS12"
        ));
    }
    // OpenSSL writes the attributes before a PEM block in Latin-1.
    let contents = match user_text::decode_or_latin1(&bytes) {
        Ok(text) if text.contains("-----BEGIN ") => pem(&text, key_password),
        _ => pkcs12(&bytes, password),
    };
    contents.map_err(|problem| format!("{path:?}: {problem}"))
}

/// In a properties file, PEM loses its line breaks. So they are not required.
fn pem(text: &str, key_password: Option<&Secret>) -> Result<Contents, String> {
    let mut contents = Contents::default();
    for block in text.split("-----BEGIN ").skip(1) {
        let parts = block.split_once("-----").and_then(|(label, rest)| Some((label, rest.split_once("-----END ")?.0)));
        let (label, body) = parts.ok_or("a PEM block has no end")?;
        let der = BASE64.decode(body.split_whitespace().collect::<String>());
        let der = der.map_err(|_| "a PEM block is not base64; an encrypted key must be in PKCS#8")?;
        match label {
            "CERTIFICATE" => contents.certificates.push(der.into()),
            "PRIVATE KEY" => contents.keys.push(PrivateKeyDer::Pkcs8(der.into())),
            "RSA PRIVATE KEY" => contents.keys.push(PrivateKeyDer::Pkcs1(der.into())),
            "EC PRIVATE KEY" => contents.keys.push(PrivateKeyDer::Sec1(der.into())),
            "ENCRYPTED PRIVATE KEY" => {
                let password = key_password.ok_or("the key is encrypted; set ssl.key.password")?;
                let encrypted = pkcs8::EncryptedPrivateKeyInfoRef::try_from(&der[..]);
                let key = encrypted.and_then(|key| key.decrypt(&password.0));
                let key = key.map_err(
                    |_| "cannot decrypt the key: ssl.key.password is wrong, or it is not encrypted with PBES2",
                )?;
                contents.keys.push(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()));
            }
            _ => {}
        }
    }
    contents.trusted.clone_from(&contents.certificates);
    Ok(contents)
}

fn pkcs12(bytes: &[u8], password: Option<&Secret>) -> Result<Contents, String> {
    let store = KeyStore::from_pkcs12(bytes, password.map_or("", |password| &password.0), Pkcs12ImportPolicy::Relaxed);
    let store = store.map_err(|error| format!("neither PEM nor a PKCS#12 store with this password ({error})"))?;
    let (mut contents, mut others) = (Contents::default(), Vec::new());
    for (_, entry) in store.entries() {
        match entry {
            KeyStoreEntry::PrivateKeyChain(chain) => {
                contents.keys.push(PrivateKeyDer::Pkcs8(chain.key().as_der().to_vec().into()));
                contents.trusted.extend(chain.certs().first().map(|one| one.as_der().to_vec().into()));
                contents.certificates.extend(chain.certs().iter().map(|one| one.as_der().to_vec().into()));
            }
            KeyStoreEntry::Certificate(one) => others.push(CertificateDer::from(one.as_der().to_vec())),
            KeyStoreEntry::Secret(_) => {}
        }
    }
    contents.trusted.extend(others.iter().cloned());
    others.retain(|one| !contents.certificates.contains(one));
    contents.certificates.append(&mut others);
    Ok(contents)
}

/// Without passwords, because a file may ask for any number of rounds.
pub(crate) fn fuzz(bytes: &[u8]) {
    let _ = pem(&String::from_utf8_lossy(bytes), None);
}
