//! TLS and SASL for outside clients. Both end here, so neither the world nor the recording gets a key or a password.

use broker_env::{SharedEnv, TokioEnv};
use broker_security::{Admitted, Credentials, Gate, Mechanism, Refused, ScramKeys, TestListener, TestUser};
use broker_wire::{Listener, Response, api_versions};
use rand_core::Rng;
use std::path::{Path, PathBuf};
use tokio::net::TcpStream;

/// Kafka's default of `socket.request.max.bytes`.
const MAX_REQUEST_BYTES: usize = 100 << 20;

/// Where clients find their settings.
#[derive(Clone, Debug, serde::Serialize)]
pub(crate) struct ClientFiles {
    pub(super) client_properties: PathBuf,
    pub(super) librdkafka_conf: PathBuf,
    /// Both, for people.
    #[serde(skip)]
    pub(crate) text: String,
}

pub(super) struct Entrance {
    env: SharedEnv,
    gate: Gate,
    keys: Vec<(String, Mechanism, ScramKeys)>,
}

impl Entrance {
    /// Writes the files for clients to `folder`, if they need any.
    pub(super) async fn new(
        tls: bool,
        users: &[TestUser],
        folder: &Path,
    ) -> Result<(Self, Option<ClientFiles>), String> {
        let env: SharedEnv = TokioEnv::new(tokio::runtime::Handle::current());
        let listener = TestListener::new(tls, users, folder)?;
        let settings = listener.settings().map_err(|error| error.to_string())?;
        let gate = Gate::new(env.disk(), Listener::Broker, &settings).await.map_err(|error| error.to_string())?;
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
        for (name, text) in &listener.files {
            std::fs::write(folder.join(name), text).map_err(|error| format!("cannot write {name}: {error}"))?;
        }
        let [client_properties, librdkafka_conf] =
            [TestListener::JAVA, TestListener::LIBRDKAFKA].map(|name| folder.join(name));
        let files = ClientFiles { client_properties, librdkafka_conf, text: listener.describe(folder) };
        Ok((Entrance { env, gate, keys }, (tls || !users.is_empty()).then_some(files)))
    }

    pub(super) async fn admit(&self, stream: TcpStream) -> Option<Admitted> {
        let admitted = self.gate.admit(&*self.env, self, TokioEnv::adopt(stream).ok()?, MAX_REQUEST_BYTES).await;
        if let Err(Refused::Closed(reason, why)) = &admitted {
            eprintln!("note: a client was not admitted ({reason}): {}", why.escape_debug());
        }
        admitted.ok()
    }
}

impl Credentials for Entrance {
    fn scram(&self, user: &str, mechanism: Mechanism) -> Option<ScramKeys> {
        self.keys.iter().find(|(name, of, _)| name == user && *of == mechanism).map(|(.., keys)| keys.clone())
    }

    fn api_versions(&self, _: i16) -> Response {
        Response::ApiVersions(api_versions::response(Listener::Broker))
    }
}
