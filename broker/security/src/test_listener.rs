//! A secured listener for tests, with the settings of its clients.

use crate::certificates::TestCertificates;
use crate::settings::{ListenerSettings, Protocol, SettingError};
use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

/// A user from a command line: `NAME:PASSWORD`.
#[derive(Clone)]
pub struct TestUser {
    /// Letters, digits, and `._-@`.
    pub name: String,
    /// Not empty.
    pub password: String,
}

impl std::fmt::Debug for TestUser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

impl FromStr for TestUser {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, password) = text.split_once(':').unwrap_or_default();
        let is_name = !name.is_empty() && name.chars().all(|one| one.is_ascii_alphanumeric() || "._-@".contains(one));
        // The files of librdkafka have no escapes, and Java reads its own as Latin-1.
        let is_password = !password.is_empty() && password.chars().all(|one| one.is_ascii_graphic());
        let expected =
            "expected NAME:PASSWORD: a name of letters, digits and ._-@, and a password of ASCII without spaces";
        (is_name && is_password)
            .then(|| TestUser { name: name.to_owned(), password: password.to_owned() })
            .ok_or(expected)
    }
}

/// The settings of both ends.
pub struct TestListener {
    /// Of the listener.
    pub protocol: Protocol,
    /// Kafka's keys for the listener.
    pub properties: BTreeMap<String, String>,
    /// The names and contents of the files for clients.
    pub files: BTreeMap<&'static str, String>,
}

impl TestListener {
    /// The file with the settings of Java clients and Kafka's tools.
    pub const JAVA: &'static str = "client.properties";
    /// The file with those of librdkafka.
    pub const LIBRDKAFKA: &'static str = "librdkafka.conf";

    /// The files are meant for `dir`. Clients log in as the first user; without users, they show a certificate.
    ///
    /// # Errors
    /// A user comes twice, or the operating system gives no random numbers.
    pub fn new(tls: bool, users: &[TestUser], dir: &Path) -> Result<Self, String> {
        Self::with_certificates(tls.then(TestCertificates::new).transpose()?, users, dir)
    }

    /// Like [`Self::new`]. The listener has TLS if there are certificates.
    ///
    /// # Errors
    /// A user comes twice.
    pub fn with_certificates(
        certificates: Option<TestCertificates>,
        users: &[TestUser],
        dir: &Path,
    ) -> Result<Self, String> {
        let protocol = Protocol::with(certificates.is_some(), !users.is_empty());
        let (mut own, mut files) = (Vec::new(), BTreeMap::new());
        let mut java = vec![("security.protocol", protocol.name().to_owned())];
        let mut librdkafka = java.clone();
        if let Some(TestCertificates { authority, server, client }) = certificates {
            let [authority_path, client_path] =
                ["ca.pem", "client.pem"].map(|name| dir.join(name).display().to_string());
            let (key, chain) = server.split_at(server.find("-----BEGIN CERTIFICATE").unwrap_or(0));
            own.extend([("ssl.keystore.key", key.to_owned()), ("ssl.keystore.certificate.chain", chain.to_owned())]);
            java.extend([
                ("ssl.truststore.type", "PEM".to_owned()),
                ("ssl.truststore.location", authority_path.clone()),
            ]);
            librdkafka.push(("ssl.ca.location", authority_path));
            if users.is_empty() {
                own.extend([
                    ("ssl.client.auth", "requested".to_owned()),
                    ("ssl.truststore.certificates", authority.clone()),
                ]);
                java.extend([("ssl.keystore.type", "PEM".to_owned()), ("ssl.keystore.location", client_path.clone())]);
                librdkafka
                    .extend([("ssl.certificate.location", client_path.clone()), ("ssl.key.location", client_path)]);
                files.insert("client.pem", client);
            }
            files.insert("ca.pem", authority);
        }
        if let Some(TestUser { name, password }) = users.first() {
            let mut options = BTreeMap::new();
            for user in users {
                if options.insert(&user.name, format!("\"user_{}\"={}", user.name, quoted(&user.password))).is_some() {
                    return Err(format!("the user {} comes twice", user.name));
                }
            }
            own.push(("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512".to_owned()));
            own.push(("sasl.jaas.config", plain_login(&options.into_values().collect::<Vec<_>>().join(" "))));
            let login = plain_login(&format!("username={} password={}", quoted(name), quoted(password)));
            java.extend([("sasl.mechanism", "PLAIN".to_owned()), ("sasl.jaas.config", login)]);
            librdkafka.extend([("sasl.mechanism", "PLAIN".to_owned()), ("sasl.username", name.clone())]);
            librdkafka.push(("sasl.password", password.clone()));
        }
        let lines = |all: Vec<(&str, String)>| {
            all.into_iter().map(|(key, value)| [key, "=", &value, "\n"].concat()).collect::<String>()
        };
        files.extend([(Self::JAVA, for_java(&lines(java))), (Self::LIBRDKAFKA, lines(librdkafka))]);
        Ok(TestListener {
            protocol,
            properties: own.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
            files,
        })
    }

    /// Its properties, as a gate needs them.
    ///
    /// # Errors
    /// None that [`Self::new`] would not have had.
    pub fn settings(&self) -> Result<ListenerSettings, SettingError> {
        ListenerSettings::read(self.protocol, &|key| self.properties.get(key).map(String::as_str))
    }

    /// The settings of clients, for people.
    #[must_use]
    pub fn describe(&self, dir: &Path) -> String {
        let section =
            |(title, file): (&str, &str)| format!("\n# {title}: {}\n{}", dir.join(file).display(), self.files[file]);
        [("Java", Self::JAVA), ("librdkafka", Self::LIBRDKAFKA)].map(section).concat()
    }
}

fn plain_login(options: &str) -> String {
    format!("org.apache.kafka.common.security.plain.PlainLoginModule required {options};")
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Escapes the lines of a properties file.
fn for_java(text: &str) -> String {
    let escaped = |unit: u16| match u8::try_from(unit) {
        Ok(b'\\') => "\\\\".to_owned(),
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escaped).collect()
}
