//! TLS and SASL for outside clients. Both end here, so neither the brokers nor a recording get a key or a password.

use broker_env::{Connection, SharedEnv};
use broker_security::{Admitted, Credentials, Gate, Mechanism, Refused, ScramKeys, TestUser};
use broker_wire::{Listener, Response, api_versions};
use rand_core::Rng;

/// Kafka's default of `socket.request.max.bytes`.
const MAX_REQUEST_BYTES: usize = 100 << 20;

/// Further connections are closed at once.
pub(crate) const MAX_CONNECTIONS: usize = 1000;
/// A connection is not read while the bridge has this much of it.
pub(crate) const WAITING_BYTES: usize = 8 << 20;
/// What a request or a response counts at least, so that their number has a limit, too.
pub(crate) const LEAST_BYTES: usize = 1 << 10;
/// A client that leaves this much of its responses unread loses its connection.
pub(crate) const UNREAD_BYTES: usize = 256 << 20;

/// What a request of this size counts against [`WAITING_BYTES`].
pub(crate) fn weight(bytes: usize) -> usize {
    bytes.clamp(LEAST_BYTES, WAITING_BYTES)
}

pub(crate) struct Authenticator {
    env: SharedEnv,
    gate: Gate,
    keys: Vec<(String, Mechanism, ScramKeys)>,
}

impl Authenticator {
    pub(crate) fn new(env: SharedEnv, gate: Gate, users: &[TestUser]) -> Self {
        let mut keys = Vec::new();
        for (user, mechanism) in
            users.iter().flat_map(|user| [(user, Mechanism::ScramSha256), (user, Mechanism::ScramSha512)])
        {
            let (mut salt, iterations) = (vec![0; 24], *Mechanism::ITERATIONS.start());
            env.entropy("salt").fill_bytes(&mut salt);
            keys.push((
                user.name.clone(),
                mechanism,
                ScramKeys::of_password(mechanism, &user.password, salt.into(), iterations),
            ));
        }
        Authenticator { env, gate, keys }
    }

    /// # Errors
    /// A phrase about a client that was refused; `None` if it has gone by itself.
    pub(crate) async fn admit(&self, connection: Connection) -> Result<Admitted, Option<String>> {
        self.gate.admit(&*self.env, self, connection, MAX_REQUEST_BYTES).await.map_err(|refused| match refused {
            Refused::Closed(reason, why) => Some(format!("was not admitted ({reason}): {}", why.escape_debug())),
            _ => None,
        })
    }
}

impl Credentials for Authenticator {
    fn scram(&self, user: &str, mechanism: Mechanism) -> Option<ScramKeys> {
        self.keys.iter().find(|(name, of, _)| name == user && *of == mechanism).map(|(.., keys)| keys.clone())
    }

    fn api_versions(&self, _: i16) -> Response {
        Response::ApiVersions(api_versions::response(Listener::Broker))
    }
}
