//! The server's end: admits a connection after TLS and SASL, and renews its session (KIP-43, KIP-152, KIP-368).

use crate::connector::nonce;
use crate::mechanism::Mechanism;
use crate::principal::{self, Rules};
use crate::sasl::{Server, Turn};
use crate::scram::ScramKeys;
use crate::settings::{ListenerSettings, Sasl, SettingError, wrong};
use crate::tls::Loaded;
use crate::{stream, tls};
use broker_env::{Connection, Disk, Env};
use broker_types::{ErrorCode, MonoTime};
use broker_wire::frame::FrameReader;
use broker_wire::messages::convert::text;
use broker_wire::messages::{
    SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse, encode_unsupported_version,
};
use broker_wire::{Listener, Request, RequestHeader, Response, decode_request, encode_response};
use bytes::Bytes;
use rustls::crypto::CryptoProvider;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The time for the handshake of TLS and a login together.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The shortest time between two renewals of a session, as in Kafka.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
const ANONYMOUS: &str = "User:ANONYMOUS";

/// What a gate needs from its node.
pub trait Credentials: Sync {
    /// The keys of a user for one of the SCRAM mechanisms.
    fn scram(&self, user: &str, mechanism: Mechanism) -> Option<ScramKeys>;
    /// The answer to ApiVersions, which needs no login.
    fn api_versions(&self, version: i16) -> Response;
}

/// Why a connection has ended without a session.
#[derive(Debug)]
pub enum Refused {
    /// The peer has gone.
    Gone(io::Error),
    /// The gate closes it: a word for metrics, and a sentence without secrets.
    Closed(&'static str, String),
}

impl From<io::Error> for Refused {
    fn from(error: io::Error) -> Self {
        Refused::Gone(error)
    }
}

/// For whom a connection speaks.
#[derive(Clone, Debug)]
pub struct Session {
    /// `User:name`.
    pub principal: Arc<str>,
    /// The principal that release 55cbfc5 gave the same certificate, if that was another one.
    pub former_principal: Option<Arc<str>>,
    /// From then on, the only request that it may send is SaslHandshake.
    pub ends: MonoTime,
    mechanism: Option<Mechanism>,
    renewable_from: MonoTime,
}

impl Session {
    fn without_login(principal: Arc<str>) -> Self {
        Session {
            principal,
            former_principal: None,
            ends: MonoTime::NEVER,
            mechanism: None,
            renewable_from: MonoTime::NEVER,
        }
    }

    /// Whether a SaslHandshake at this time begins a new login.
    #[must_use]
    pub fn is_renewable(&self, now: MonoTime) -> bool {
        self.ends < MonoTime::NEVER && self.renewable_from <= now
    }
}

/// A connection that is ready for requests.
pub struct Admitted {
    /// It decrypts and encrypts, if the listener has TLS.
    pub connection: Connection,
    /// It may have the start of the first request.
    pub frames: FrameReader,
    /// For whom it speaks.
    pub session: Session,
}

/// Admits the connections of one listener.
pub struct Gate {
    kind: Listener,
    tls: Option<Loaded<rustls::ServerConfig>>,
    rules: Rules,
    sasl: Option<Sasl>,
}

impl Gate {
    /// Reads the stores that the settings name.
    ///
    /// # Errors
    /// A store cannot be read, or lacks what is needed.
    pub async fn new(disk: &dyn Disk, kind: Listener, settings: &ListenerSettings) -> Result<Self, SettingError> {
        Self::open(disk, kind, settings, None).await
    }

    /// Like [`Self::new`], but the handshakes of TLS use this cryptography and all of its cipher suites.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub async fn with_provider(
        disk: &dyn Disk,
        kind: Listener,
        settings: &ListenerSettings,
        provider: CryptoProvider,
    ) -> Result<Self, SettingError> {
        Self::open(disk, kind, settings, Some(Arc::new(provider))).await
    }

    async fn open(
        disk: &dyn Disk,
        kind: Listener,
        settings: &ListenerSettings,
        provider: Option<Arc<CryptoProvider>>,
    ) -> Result<Self, SettingError> {
        let tls = match &settings.tls {
            Some(wanted) => Some(tls::server(disk, wanted, settings.client_auth, provider).await?),
            None => None,
        };
        let rules =
            Rules::parse(&settings.mapping_rules).map_err(|problem| wrong("ssl.principal.mapping.rules", problem))?;
        Ok(Gate { kind, tls, rules, sasl: settings.sasl.clone() })
    }

    /// Checks that this gate may take the place of one that is in use.
    ///
    /// # Errors
    /// Its certificate has another subject, or lacks a name.
    pub fn check_replaces(&self, former: &Gate) -> Result<(), SettingError> {
        self.tls.as_ref().zip(former.tls.as_ref()).map_or(Ok(()), |(new, former)| new.check_names(former))
    }

    /// Completes TLS and SASL within `LOGIN_TIMEOUT`. Later requests may have `max_frame_bytes`.
    ///
    /// # Errors
    /// See [`Refused`].
    pub async fn admit(
        &self,
        env: &dyn Env,
        node: &dyn Credentials,
        connection: Connection,
        max_frame_bytes: usize,
    ) -> Result<Admitted, Refused> {
        let mut admitted = Admitted {
            connection,
            frames: FrameReader::new(max_frame_bytes),
            session: Session::without_login(ANONYMOUS.into()),
        };
        if self.tls.is_none() && self.sasl.is_none() {
            return Ok(admitted);
        }
        let admitting = async move {
            if let Some(Loaded { config, .. }) = &self.tls {
                let tls = rustls::ServerConnection::new(config.clone()).map_err(io::Error::other)?;
                let (connection, certificate) =
                    stream::secure(tls.into(), admitted.connection).await.map_err(|error| match error.kind() {
                        io::ErrorKind::InvalidData => Refused::Closed("tls-failed", error.to_string()),
                        _ => Refused::Gone(error),
                    })?;
                admitted.connection = connection;
                if let Some(certificate) = certificate.filter(|_| self.sasl.is_none()) {
                    admitted.session =
                        self.session_of(&certificate).map_err(|why| Refused::Closed("tls-failed", why))?;
                }
            }
            if let Some(sasl) = &self.sasl {
                admitted.frames.set_max(sasl.max_frame_bytes.min(max_frame_bytes));
                let mut login = Login { env, node, sasl, kind: self.kind, peer: &mut admitted };
                let (header, handshake) = login.until_handshake().await?;
                login.run(&header, &handshake).await?;
                admitted.frames.set_max(max_frame_bytes);
            }
            Ok(admitted)
        };
        in_time(env, Box::pin(admitting)).await
    }

    fn session_of(&self, certificate: &[u8]) -> Result<Session, String> {
        let subject = principal::subject(certificate).ok_or("cannot read the subject of the certificate")?;
        let user = |subject: &str| self.rules.name_of(subject).map(|name| Arc::<str>::from(format!("User:{name}")));
        let former = principal::former_subject(certificate).and_then(|subject| user(&subject));
        let principal = user(&subject).or(former.clone()).ok_or_else(|| format!("no mapping rule for {subject:?}"))?;
        Ok(Session {
            former_principal: former.filter(|former| *former != principal),
            ..Session::without_login(principal)
        })
    }

    /// Answers a SaslHandshake of a session that [is renewable](Session::is_renewable), and the login after it.
    ///
    /// # Errors
    /// See [`Refused`]. The user and the mechanism must stay the same.
    pub async fn renew(
        &self,
        env: &dyn Env,
        node: &dyn Credentials,
        peer: &mut Admitted,
        header: &RequestHeader,
        handshake: &SaslHandshakeRequest,
    ) -> Result<(), Refused> {
        let sasl = self.sasl.as_ref().ok_or_else(|| unexpected("a login without SASL"))?;
        in_time(env, Login { env, node, sasl, kind: self.kind, peer }.run(header, handshake)).await
    }
}

async fn in_time<T>(env: &dyn Env, work: impl Future<Output = Result<T, Refused>>) -> Result<T, Refused> {
    let late = || Err(Refused::Closed("login-too-slow", format!("not complete after {} s", LOGIN_TIMEOUT.as_secs())));
    env.until(env.mono() + LOGIN_TIMEOUT, work).await.unwrap_or_else(late)
}

fn unexpected(what: impl ToString) -> Refused {
    Refused::Closed("not-logged-in", what.to_string())
}

struct Login<'a> {
    env: &'a dyn Env,
    node: &'a dyn Credentials,
    sasl: &'a Sasl,
    kind: Listener,
    peer: &'a mut Admitted,
}

impl Login<'_> {
    /// Answers ApiVersions, once.
    async fn until_handshake(&mut self) -> Result<(RequestHeader, SaslHandshakeRequest), Refused> {
        let mut has_versions = false;
        loop {
            match decode_request(self.kind, self.frame().await?) {
                Ok((header, Request::SaslHandshake(handshake))) => return Ok((header, handshake)),
                Ok((header, Request::ApiVersions(_))) if !std::mem::replace(&mut has_versions, true) => {
                    self.respond(&header, &self.node.api_versions(header.api_version)).await?;
                }
                Ok((header, _)) => return Err(unexpected(format_args!("{} before a login", header.api_key))),
                Err(error) => {
                    let fallback = error.api_versions_fallback().and_then(|id| encode_unsupported_version(id).ok());
                    self.peer.connection.writer.write(fallback.ok_or_else(|| unexpected(error.reason()))?).await?;
                }
            }
        }
    }

    async fn run(mut self, header: &RequestHeader, handshake: &SaslHandshakeRequest) -> Result<(), Refused> {
        let former = self.peer.session.mechanism;
        let asked = Mechanism::named(&handshake.mechanism);
        let mechanism =
            asked.filter(|one| self.sasl.mechanisms.contains(one) && former.is_none_or(|former| former == *one));
        let error = if mechanism.is_some() { ErrorCode::None } else { ErrorCode::UnsupportedSaslMechanism };
        let offered = self.sasl.mechanisms.iter().map(|one| text(one.name())).collect();
        let response = SaslHandshakeResponse::default().with_error_code(error.code()).with_mechanisms(offered);
        self.respond(header, &Response::SaslHandshake(response)).await?;
        let mechanism =
            mechanism.ok_or_else(|| Refused::Closed("login-failed", "the mechanism is not enabled".to_owned()))?;
        let mut server = Server::new(mechanism, nonce(self.env));
        loop {
            let (header, message) = self.message(header.api_version == 0).await?;
            let turn = server.answer(&message, &self.sasl.passwords, |user| self.node.scram(user, mechanism));
            let body = SaslAuthenticateResponse::default().with_error_message(None);
            match turn {
                Some(Turn::Challenge(bytes)) => {
                    self.answer(header.as_ref(), body.with_auth_bytes(bytes.into())).await?;
                }
                Some(Turn::Accept { user, last })
                    if former.is_none() || *self.peer.session.principal == format!("User:{user}") =>
                {
                    let (now, lifetime) = (self.env.mono(), self.sasl.lifetime);
                    self.peer.session = Session {
                        principal: format!("User:{user}").into(),
                        former_principal: None,
                        ends: lifetime.map_or(MonoTime::NEVER, |lifetime| now + lifetime),
                        mechanism: Some(mechanism),
                        renewable_from: if former.is_some() { now + RENEWAL_INTERVAL } else { now },
                    };
                    let lifetime = lifetime.filter(|_| header.as_ref().is_some_and(|header| header.api_version >= 1));
                    let body =
                        body.with_session_lifetime_ms(lifetime.map_or(0, |lifetime| lifetime.as_millis() as i64));
                    return self.answer(header.as_ref(), body.with_auth_bytes(last.into())).await;
                }
                _ => return self.refuse(header.as_ref(), mechanism).await,
            }
        }
    }

    /// One text for unknown users and wrong passwords, after a delay that slows guessing down.
    async fn refuse(&mut self, header: Option<&RequestHeader>, mechanism: Mechanism) -> Result<(), Refused> {
        self.env.sleep(self.sasl.failure_delay).await;
        let why = format!("Authentication failed: invalid credentials for {}", mechanism.name());
        if header.is_some() {
            let body = SaslAuthenticateResponse::default().with_error_code(ErrorCode::SaslAuthenticationFailed.code());
            let _ = self.answer(header, body.with_error_message(Some(text(&why)))).await;
        }
        Err(Refused::Closed("login-failed", why))
    }

    /// After version 0 of the handshake, messages are `bare`: they have no header.
    async fn message(&mut self, bare: bool) -> Result<(Option<RequestHeader>, Bytes), Refused> {
        let frame = self.frame().await?;
        if bare {
            return Ok((None, frame));
        }
        match decode_request(self.kind, frame).map_err(|error| unexpected(error.reason()))? {
            (header, Request::SaslAuthenticate(body)) => Ok((Some(header), body.auth_bytes)),
            (header, _) => Err(unexpected(format_args!("{} during a login", header.api_key))),
        }
    }

    async fn answer(&mut self, header: Option<&RequestHeader>, body: SaslAuthenticateResponse) -> Result<(), Refused> {
        if let Some(header) = header {
            return self.respond(header, &Response::SaslAuthenticate(body)).await;
        }
        let bare = [&(body.auth_bytes.len() as u32).to_be_bytes()[..], &body.auth_bytes].concat();
        Ok(self.peer.connection.writer.write(bare.into()).await?)
    }

    async fn respond(&mut self, header: &RequestHeader, response: &Response) -> Result<(), Refused> {
        let frame = encode_response(header.api_version, header.correlation_id, response).map_err(io::Error::other)?;
        Ok(self.peer.connection.writer.write(frame).await?)
    }

    async fn frame(&mut self) -> Result<Bytes, Refused> {
        let Admitted { connection, frames, .. } = &mut *self.peer;
        loop {
            if let Some(frame) = frames.next_frame().map_err(|error| unexpected(error.reason()))? {
                return Ok(frame);
            }
            if connection.reader.read(frames.room()).await? == 0 {
                return Err(Refused::Gone(io::ErrorKind::UnexpectedEof.into()));
            }
        }
    }
}
