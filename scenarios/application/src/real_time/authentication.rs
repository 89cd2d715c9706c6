//! The authenticator of real connections, and the files with the settings of their clients.

use crate::connection::authentication::Authenticator;
use broker_env::{SharedEnv, TokioEnv};
use broker_security::{Gate, TestListener, TestUser};
use broker_wire::Listener;
use std::path::{Path, PathBuf};

/// Where clients find their settings.
#[derive(Clone, Debug, serde::Serialize)]
pub struct ClientFiles {
    pub(super) client_properties: PathBuf,
    pub(super) librdkafka_conf: PathBuf,
    /// Both, for people.
    #[serde(skip)]
    pub text: String,
}

/// Writes the files for clients to `folder`, if they need any.
pub(super) async fn open(
    tls: bool,
    users: &[TestUser],
    folder: &Path,
) -> Result<(Authenticator, Option<ClientFiles>), String> {
    let env: SharedEnv = TokioEnv::new(tokio::runtime::Handle::current());
    let listener = TestListener::new(tls, users, folder)?;
    let settings = listener.settings().map_err(|error| error.to_string())?;
    let gate = Gate::new(env.disk(), Listener::Broker, &settings).await.map_err(|error| error.to_string())?;
    for (name, text) in &listener.files {
        std::fs::write(folder.join(name), text).map_err(|error| format!("cannot write {name}: {error}"))?;
    }
    let [client_properties, librdkafka_conf] =
        [TestListener::JAVA, TestListener::LIBRDKAFKA].map(|name| folder.join(name));
    let files = ClientFiles { client_properties, librdkafka_conf, text: listener.describe(folder) };
    Ok((Authenticator::new(env, gate, users), (tls || !users.is_empty()).then_some(files)))
}
