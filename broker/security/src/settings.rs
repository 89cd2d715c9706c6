//! Kafka's keys for TLS and SASL. They are checked here; files are read when a gate or connector is made.

use crate::jaas;
use crate::mechanism::Mechanism;
use crate::principal::Rules;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// Returns the value of a key, if it is set.
type Get<'a> = &'a dyn Fn(&str) -> Option<&'a str>;

/// An invalid value. The problem never contains a secret.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{key}: {problem}")]
pub struct SettingError {
    /// Without the prefix of a listener.
    pub key: &'static str,
    /// For people.
    pub problem: String,
}

pub(crate) fn wrong(key: &'static str, problem: impl fmt::Display) -> SettingError {
    SettingError { key, problem: problem.to_string() }
}

/// Text that `Debug` does not show.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(pub(crate) String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// A security protocol, with Kafka's number.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Protocol {
    /// Neither TLS nor SASL.
    #[default]
    Plaintext = 0,
    /// TLS.
    Ssl = 1,
    /// SASL.
    SaslPlaintext = 2,
    /// Both.
    SaslSsl = 3,
}

impl Protocol {
    /// All of them.
    pub const ALL: [Protocol; 4] = [Protocol::Plaintext, Protocol::Ssl, Protocol::SaslPlaintext, Protocol::SaslSsl];

    /// The one with these parts.
    #[must_use]
    pub fn with(tls: bool, sasl: bool) -> Self {
        Self::ALL[usize::from(tls) + 2 * usize::from(sasl)]
    }

    /// Kafka's name.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"][self as usize]
    }

    /// Finds it by its name, in any case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name().eq_ignore_ascii_case(name.trim()))
    }

    fn has_tls(self) -> bool {
        matches!(self, Protocol::Ssl | Protocol::SaslSsl)
    }

    fn has_sasl(self) -> bool {
        matches!(self, Protocol::SaslPlaintext | Protocol::SaslSsl)
    }
}

/// Where keys or certificates are.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Store {
    /// PEM in the settings themselves.
    Text(Secret),
    /// Its content shows its type.
    File { path: String, password: Option<Secret> },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Tls {
    pub(crate) keys: Option<Store>,
    pub(crate) key_password: Option<Secret>,
    pub(crate) trusted: Option<Store>,
    /// Whether TLS 1.2 and 1.3 are allowed.
    pub(crate) versions: [bool; 2],
    /// All if it is empty.
    pub(crate) cipher_suites: Vec<String>,
    pub(crate) checks_host: bool,
    /// `ssl.allow.dn.changes`.
    pub(crate) allows_other_subject: bool,
    /// `ssl.allow.san.changes`.
    pub(crate) allows_fewer_names: bool,
}

impl Tls {
    fn read(get: Get<'_>) -> Result<Self, SettingError> {
        let set = |key: &str| get(key).filter(|value| !value.trim().is_empty());
        let secret = |key: &str| set(key).map(|value| Secret(value.to_owned()));
        let file = |kind: &str| {
            let path = set(&format!("ssl.{kind}.location"))?.trim().to_owned();
            Some(Store::File { path, password: secret(&format!("ssl.{kind}.password")) })
        };
        for key in ["ssl.keystore.type", "ssl.truststore.type"] {
            if let Some(other) =
                set(key).filter(|kind| !["JKS", "PKCS12", "PEM"].contains(&&*kind.trim().to_ascii_uppercase()))
            {
                return Err(wrong(key, format_args!("invalid value {other:?}; expected PEM or PKCS12")));
            }
        }
        let keys = match (set("ssl.keystore.key"), set("ssl.keystore.certificate.chain"), file("keystore")) {
            (Some(key), Some(chain), None) => Some(Store::Text(Secret(format!("{key}\n{chain}")))),
            (None, None, file) => file,
            _ => {
                return Err(wrong(
                    "ssl.keystore.key",
                    "set it with ssl.keystore.certificate.chain, or set only ssl.keystore.location",
                ));
            }
        };
        let trusted = match (secret("ssl.truststore.certificates"), file("truststore")) {
            (Some(_), Some(_)) => {
                return Err(wrong("ssl.truststore.certificates", "set either it or ssl.truststore.location"));
            }
            (text, file) => text.map(Store::Text).or(file),
        };
        let enabled = list(set("ssl.enabled.protocols").unwrap_or("TLSv1.2,TLSv1.3"));
        // As in Java, this is the newest version.
        let is_old = set("ssl.protocol").is_some_and(|newest| newest.trim() == "TLSv1.2");
        let versions = [enabled.contains(&"TLSv1.2"), enabled.contains(&"TLSv1.3") && !is_old];
        if versions == [false; 2] {
            return Err(wrong("ssl.enabled.protocols", "expected TLSv1.2 or TLSv1.3, and no older ssl.protocol"));
        }
        let checks_host = get("ssl.endpoint.identification.algorithm").is_none_or(|value| !value.trim().is_empty());
        let cipher_suites = list(set("ssl.cipher.suites").unwrap_or_default()).into_iter().map(str::to_owned).collect();
        let is_on = |key: &'static str| {
            let value = set(key).unwrap_or("false").trim().to_ascii_lowercase();
            value.parse::<bool>().map_err(|_| wrong(key, "expected true or false"))
        };
        Ok(Tls {
            keys,
            key_password: secret("ssl.key.password"),
            trusted,
            versions,
            cipher_suites,
            checks_host,
            allows_other_subject: is_on("ssl.allow.dn.changes")?,
            allows_fewer_names: is_on("ssl.allow.san.changes")?,
        })
    }
}

fn list(text: &str) -> Vec<&str> {
    text.split(',').map(str::trim).filter(|entry| !entry.is_empty()).collect()
}

fn mechanism(key: &'static str, name: &str) -> Result<Mechanism, SettingError> {
    let problem =
        || wrong(key, format_args!("{name:?} is not supported; expected PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"));
    Mechanism::named(&name.trim().to_ascii_uppercase()).ok_or_else(problem)
}

/// The options of `MECHANISM.sasl.jaas.config`, or else of `sasl.jaas.config`.
fn login_options(get: Get<'_>, mechanism: Mechanism) -> Result<BTreeMap<String, String>, SettingError> {
    const KEY: &str = "sasl.jaas.config";
    let text = get(&format!("{}.{KEY}", mechanism.name().to_ascii_lowercase())).or(get(KEY));
    let text =
        text.ok_or_else(|| wrong(KEY, format_args!("missing for {}; JAAS files are not read", mechanism.name())))?;
    jaas::options(text).map_err(|problem| wrong(KEY, problem))
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Login {
    pub(crate) mechanism: Mechanism,
    pub(crate) user: String,
    pub(crate) password: Secret,
}

/// How a client, or a node as the client of another, connects. The default has neither TLS nor SASL.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClientSettings {
    pub(crate) tls: Option<Tls>,
    pub(crate) login: Option<Login>,
}

impl ClientSettings {
    /// Reads the keys of a Java client's properties.
    ///
    /// # Errors
    /// A key is missing, invalid or not supported.
    pub fn from_properties(properties: &BTreeMap<String, String>) -> Result<Self, SettingError> {
        let get = |key: &str| properties.get(key).map(String::as_str);
        let protocol = Protocol::named(get("security.protocol").unwrap_or("PLAINTEXT"));
        let protocol = protocol
            .ok_or_else(|| wrong("security.protocol", "expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"))?;
        Self::read(protocol, "sasl.mechanism", &get)
    }

    /// Reads the keys of a protocol. `mechanism_key` names the key with the SASL mechanism.
    ///
    /// # Errors
    /// A key is missing, invalid or not supported.
    pub fn read(protocol: Protocol, mechanism_key: &'static str, get: Get<'_>) -> Result<Self, SettingError> {
        let login = || {
            let mechanism = mechanism(mechanism_key, get(mechanism_key).unwrap_or("GSSAPI"))?;
            let mut options = login_options(get, mechanism)?;
            let given = options.remove("username").zip(options.remove("password"));
            let (user, password) =
                given.ok_or_else(|| wrong("sasl.jaas.config", "expected `username` and `password`"))?;
            Ok(Login { mechanism, user, password: Secret(password) })
        };
        let tls = protocol.has_tls().then(|| Tls::read(get)).transpose()?;
        Ok(ClientSettings { tls, login: protocol.has_sasl().then(login).transpose()? })
    }
}

/// `ssl.client.auth`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum ClientAuth {
    #[default]
    None,
    Requested,
    Required,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Sasl {
    pub(crate) mechanisms: Vec<Mechanism>,
    /// The users of PLAIN.
    pub(crate) passwords: BTreeMap<String, Secret>,
    /// `None` for sessions without an end.
    pub(crate) lifetime: Option<Duration>,
    pub(crate) failure_delay: Duration,
    pub(crate) max_frame_bytes: usize,
}

/// How a listener admits connections. The default has neither TLS nor SASL.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ListenerSettings {
    pub(crate) tls: Option<Tls>,
    pub(crate) client_auth: ClientAuth,
    pub(crate) mapping_rules: String,
    pub(crate) sasl: Option<Sasl>,
}

impl ListenerSettings {
    /// Reads the keys of a protocol.
    ///
    /// # Errors
    /// A key is missing, invalid or not supported.
    pub fn read(protocol: Protocol, get: Get<'_>) -> Result<Self, SettingError> {
        let sasl = protocol.has_sasl().then(|| Sasl::read(get)).transpose()?;
        // In Java, this key limits only the client's end.
        let of_server = |key: &str| get(key).filter(|_| key != "ssl.protocol");
        let Some(tls) = protocol.has_tls().then(|| Tls::read(&of_server)).transpose()? else {
            return Ok(ListenerSettings { sasl, ..ListenerSettings::default() });
        };
        let client_auth = match &*get("ssl.client.auth").unwrap_or("none").trim().to_ascii_lowercase() {
            "none" | "" => ClientAuth::None,
            "requested" => ClientAuth::Requested,
            "required" => ClientAuth::Required,
            other => {
                return Err(wrong(
                    "ssl.client.auth",
                    format_args!("invalid value {other:?}; expected none, requested or required"),
                ));
            }
        };
        if tls.keys.is_none() {
            return Err(wrong("ssl.keystore.location", "missing; a listener with TLS needs a key and a certificate"));
        }
        if tls.trusted.is_none() && client_auth != ClientAuth::None {
            return Err(wrong(
                "ssl.truststore.location",
                "missing; ssl.client.auth needs the authorities of the clients",
            ));
        }
        let mapping_rules = get("ssl.principal.mapping.rules").unwrap_or_default().to_owned();
        Rules::parse(&mapping_rules).map_err(|problem| wrong("ssl.principal.mapping.rules", problem))?;
        Ok(ListenerSettings { tls: Some(tls), client_auth, mapping_rules, sasl })
    }

    /// The protocol that they were read for.
    #[must_use]
    pub fn protocol(&self) -> Protocol {
        Protocol::with(self.tls.is_some(), self.sasl.is_some())
    }
}

impl Sasl {
    fn read(get: Get<'_>) -> Result<Self, SettingError> {
        const ENABLED: &str = "sasl.enabled.mechanisms";
        let names = list(get(ENABLED).filter(|names| !list(names).is_empty()).unwrap_or("GSSAPI"));
        let mechanisms: Vec<_> = names.into_iter().map(|name| mechanism(ENABLED, name)).collect::<Result<_, _>>()?;
        let options =
            mechanisms.contains(&Mechanism::Plain).then(|| login_options(get, Mechanism::Plain)).transpose()?;
        let users = options.into_iter().flatten();
        let passwords = users.filter_map(|(key, value)| Some((key.strip_prefix("user_")?.to_owned(), Secret(value))));
        let number = |key: &'static str, default: u32| {
            let parsed = get(key).map_or(Ok(default.into()), |value| value.trim().parse::<u64>());
            parsed.map(|number| number.min(1 << 40)).map_err(|_| wrong(key, "expected a whole number, 0 or more"))
        };
        // Kafka also takes this one for a single mechanism. The shortest time counts for all.
        let mut lifetimes = vec![number("connections.max.reauth.ms", 0)?];
        for one in &mechanisms {
            let own = get(&format!("{}.connections.max.reauth.ms", one.name().to_ascii_lowercase()))
                .map(|ms| ms.trim().parse::<u32>());
            lifetimes
                .extend(own.transpose().map_err(|error| wrong("connections.max.reauth.ms", error))?.map(u64::from));
        }
        Ok(Sasl {
            mechanisms,
            passwords: passwords.collect(),
            lifetime: lifetimes.into_iter().filter(|ms| *ms > 0).min().map(Duration::from_millis),
            failure_delay: Duration::from_millis(number("connection.failed.authentication.delay.ms", 100)?),
            max_frame_bytes: usize::try_from(number("sasl.server.max.receive.size", 512 << 10)?).unwrap_or(usize::MAX),
        })
    }
}
