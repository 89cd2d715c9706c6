//! The client's end: opens a connection, and logs in.

use crate::mechanism::Mechanism;
use crate::sasl;
use crate::settings::{ClientSettings, Login, Protocol, SettingError};
use crate::tls::Loaded;
use crate::{scram, stream, tls};
use broker_env::{Connection, Disk, Env};
use broker_types::MonoTime;
use broker_wire::frame::next_frame;
use broker_wire::messages::convert::{from_error_code, text};
use broker_wire::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest};
use broker_wire::{Request, Response, decode_response, encode_request};
use bytes::{Bytes, BytesMut};
use rand_core::Rng;
use rustls::pki_types::ServerName;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

const MAX_RESPONSE_BYTES: usize = 512 << 10;

/// A salt, its iterations, and the password after them.
type Salted = (Vec<u8>, u32, Vec<u8>);

/// Opens connections. The default has neither TLS nor SASL.
#[derive(Clone, Default)]
pub struct Connector {
    settings: Arc<ClientSettings>,
    /// Clones share it, so that all of them get new certificates.
    tls: Arc<Mutex<Option<Arc<Loaded<rustls::ClientConfig>>>>>,
    /// All brokers have the same salt, and salting is slow on purpose.
    salted: Arc<Mutex<Option<Salted>>>,
}

impl PartialEq for Connector {
    fn eq(&self, other: &Self) -> bool {
        self.settings == other.settings
    }
}

impl Eq for Connector {}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

impl Connector {
    /// Reads the stores that the settings name.
    ///
    /// # Errors
    /// A store cannot be read, or lacks what is needed.
    pub async fn new(disk: &dyn Disk, settings: ClientSettings) -> Result<Self, SettingError> {
        let tls = match &settings.tls {
            Some(wanted) => Some(Arc::new(tls::client(disk, wanted).await?)),
            None => None,
        };
        Ok(Connector { settings: Arc::new(settings), tls: Arc::new(Mutex::new(tls)), salted: Arc::default() })
    }

    fn tls(&self) -> Option<Arc<Loaded<rustls::ClientConfig>>> {
        self.tls.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Checks that the stores of this connector may take the place of those that a node uses.
    ///
    /// # Errors
    /// Its certificate has another subject or lacks a name, or nodes with the former stores could not talk to it.
    pub fn check_replaces(&self, former: &Connector) -> Result<(), SettingError> {
        let Some((new, former)) = self.tls().zip(former.tls()) else { return Ok(()) };
        new.check_names(&former).and_then(|()| new.check_trust(&former))
    }

    /// Makes this connector and its clones open further connections with the stores of `newer`, which has the same protocol.
    pub fn take_stores_of(&self, newer: &Connector) {
        if let Some(newer) = newer.tls() {
            *self.tls.lock().unwrap_or_else(PoisonError::into_inner) = Some(newer);
        }
    }

    /// One with SASL, but without TLS.
    #[must_use]
    pub fn with_login(mechanism: Mechanism, user: &str, password: &str) -> Self {
        let login = Login { mechanism, user: user.to_owned(), password: crate::settings::Secret(password.to_owned()) };
        Connector { settings: Arc::new(ClientSettings { tls: None, login: Some(login) }), ..Connector::default() }
    }

    /// The protocol of its connections.
    #[must_use]
    pub fn protocol(&self) -> Protocol {
        Protocol::with(self.settings.tls.is_some(), self.settings.login.is_some())
    }

    /// The most round trips until a connection is ready.
    #[must_use]
    pub fn round_trips(&self) -> u32 {
        1 + 2 * u32::from(self.settings.tls.is_some()) + 3 * u32::from(self.settings.login.is_some())
    }

    /// Returns a connection that is ready for requests, and the time at which to replace it, because its session will soon end
    /// (KIP-368). The caller sets the deadline.
    ///
    /// # Errors
    /// Those of the network. `InvalidData` if TLS fails, and `PermissionDenied` if the login does.
    pub async fn connect(&self, env: &dyn Env, host: &str, port: u16) -> io::Result<(Connection, MonoTime)> {
        let mut connection = env.network().connect(host, port).await?;
        if let Some(loaded) = self.tls() {
            let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
            let tls = rustls::ClientConnection::new(loaded.config.clone(), name).map_err(io::Error::other)?;
            (connection, _) = Box::pin(stream::secure(tls.into(), connection)).await?;
        }
        let Some(login) = &self.settings.login else { return Ok((connection, MonoTime::NEVER)) };
        let began = env.mono();
        let last = Box::pin(self.log_in(env, login, &mut connection)).await?;
        let lifetime = u32::try_from(last.session_lifetime_ms).ok().filter(|ms| *ms > 0);
        Ok((connection, lifetime.map_or(MonoTime::NEVER, |ms| began + Duration::from_millis(u64::from(ms) * 85 / 100))))
    }

    async fn log_in(
        &self,
        env: &dyn Env,
        login: &Login,
        connection: &mut Connection,
    ) -> io::Result<SaslAuthenticateResponse> {
        let &Login { mechanism, ref user, ref password } = login;
        let handshake = SaslHandshakeRequest::default().with_mechanism(text(mechanism.name()));
        if !matches!(ask(connection, Request::SaslHandshake(handshake)).await?, Response::SaslHandshake(body) if body.error_code == 0)
        {
            return Err(denied(format!("the listener does not offer {}", mechanism.name())));
        }
        if mechanism == Mechanism::Plain {
            return send(connection, format!("\0{user}\0{}", password.0)).await;
        }
        let first = sasl::client_first(user, &nonce(env));
        let challenge = send(connection, format!("n,,{first}")).await?.auth_bytes;
        let salted = |salt: Vec<u8>, rounds: u32| {
            let mut last = self.salted.lock().unwrap_or_else(PoisonError::into_inner);
            last.take_if(|last| (&last.0, last.1) != (&salt, rounds));
            last.get_or_insert_with(|| (salt.clone(), rounds, scram::salted(mechanism, &password.0, &salt, rounds)))
                .2
                .clone()
        };
        let (second, expected) =
            sasl::client_final(mechanism, &first, &challenge, salted).ok_or_else(|| denied("invalid challenge"))?;
        let last = send(connection, second).await?;
        if last.auth_bytes == expected { Ok(last) } else { Err(denied("the server does not know the password")) }
    }
}

/// On a real node, its generator has a seed from the operating system.
pub(crate) fn nonce(env: &dyn Env) -> String {
    let mut rng = env.entropy("sasl/nonce");
    format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64())
}

fn denied(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why.into())
}

async fn send(connection: &mut Connection, message: String) -> io::Result<SaslAuthenticateResponse> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from(message));
    match ask(connection, Request::SaslAuthenticate(request)).await? {
        Response::SaslAuthenticate(body) if body.error_code == 0 => Ok(body),
        Response::SaslAuthenticate(body) => Err(denied(from_error_code(body.error_code).name())),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Every broker since Kafka 2.2 has version 1 of both requests.
async fn ask(connection: &mut Connection, request: Request) -> io::Result<Response> {
    connection.writer.write(encode_request(1, 0, None, &request).map_err(io::Error::other)?).await?;
    let mut arrived = BytesMut::new();
    loop {
        if let Some(frame) = next_frame(&mut arrived, MAX_RESPONSE_BYTES).map_err(io::Error::other)? {
            return decode_response(request.api_key(), 1, frame)
                .map(|(_, response)| response)
                .map_err(io::Error::other);
        }
        if connection.reader.read(&mut arrived).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}
