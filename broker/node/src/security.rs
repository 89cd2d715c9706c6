//! What a running node keeps for security: its logins, who calls it, and what they have used of their quotas.

use crate::config::Config;
use crate::early_logins::EarlyLogins;
use crate::listeners::Listeners;
use crate::storage::{StorageError, read_whole, write_whole};
use base64::prelude::{BASE64_STANDARD as BASE64, Engine};
use broker_core::metadata::SecurityImage;
use broker_core::quota::{Meters, Quota, USER};
use broker_env::SharedEnv;
use broker_security::Connector;
use broker_types::MonoTime;
use broker_types::lean::LeanSet;
use broker_wire::records::metadata::{MetadataRecord, UserScramCredentialRecord};
use bytes::BytesMut;
use std::net::IpAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// In the metadata log's directory. After its first line, each line is one metadata record in base64.
const CREDENTIALS_FILE: &str = "initial-credentials";
const CREDENTIALS_VERSION: &str = "version=1";

pub(crate) struct Security {
    pub(crate) to_brokers: Connector,
    pub(crate) to_controllers: Connector,
    listeners: Mutex<Arc<Listeners>>,
    pub(crate) early: EarlyLogins,
    /// They count while the node has no metadata.
    pub(crate) initial_credentials: Vec<UserScramCredentialRecord>,
    /// The node has read all ACLs and credentials that existed when it started.
    pub(crate) is_loaded: AtomicBool,
    meters: Mutex<Meters>,
    /// The former spellings of principals that the log has a warning for.
    pub(crate) warned: Mutex<LeanSet<Arc<str>>>,
}

impl Security {
    pub(crate) fn new(listeners: Listeners, initial_credentials: Vec<UserScramCredentialRecord>) -> Self {
        Security {
            to_brokers: listeners.to_brokers.clone(),
            to_controllers: listeners.to_controllers.clone(),
            listeners: Mutex::new(Arc::new(listeners)),
            early: EarlyLogins::default(),
            initial_credentials,
            is_loaded: AtomicBool::new(false),
            meters: Mutex::default(),
            warned: Mutex::default(),
        }
    }

    /// Those in use.
    pub(crate) fn listeners(&self) -> Arc<Listeners> {
        self.listeners.lock().expect("never held across a panic").clone()
    }

    pub(crate) fn set_listeners(&self, listeners: Listeners) {
        self.to_brokers.take_stores_of(&listeners.to_brokers);
        self.to_controllers.take_stores_of(&listeners.to_controllers);
        *self.listeners.lock().expect("never held across a panic") = Arc::new(listeners);
    }

    /// See [`Meters::charge`].
    pub(crate) fn charge(&self, quota: &Quota, now: MonoTime, amount: f64) -> Duration {
        self.meters.lock().expect("never held across a panic").charge(quota, now, amount)
    }
}

/// Who has sent a request.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    /// `User:name`.
    pub(crate) principal: Arc<str>,
    /// See [`broker_security::Session::former_principal`].
    pub(crate) former_principal: Option<Arc<str>>,
    pub(crate) address: IpAddr,
    /// The address as Java prints it, which is what ACLs have.
    pub(crate) host: Arc<str>,
    /// Only a claim.
    pub(crate) client_id: Arc<str>,
}

impl Caller {
    pub(crate) fn new(principal: Arc<str>, address: IpAddr) -> Self {
        let host = match address.to_canonical() {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => address.segments().map(|segment| format!("{segment:x}")).join(":"),
        };
        Caller { principal, former_principal: None, address, host: host.into(), client_id: "".into() }
    }

    /// The former spelling of [`Caller::user`], if a quota has it.
    pub(crate) fn former_user_with_quota(&self, image: &SecurityImage) -> Option<&str> {
        let former = self.former_principal.as_ref()?.strip_prefix("User:")?;
        image
            .quota_entities()
            .flatten()
            .any(|part| &*part.kind == USER && part.name.as_deref() == Some(former))
            .then_some(former)
    }

    /// The principal without its type.
    pub(crate) fn user(&self) -> &str {
        self.principal.split_once(':').map_or("", |(_, name)| name)
    }
}

pub(crate) async fn store_credentials(env: &SharedEnv, config: &Config) -> Result<(), StorageError> {
    if config.security.initial_credentials.is_empty() {
        return Ok(());
    }
    let mut text = format!("{CREDENTIALS_VERSION}\n");
    for credential in &config.security.initial_credentials {
        let mut bytes = BytesMut::new();
        MetadataRecord::UserScramCredential(credential.clone()).encode(&mut bytes);
        BASE64.encode_string(bytes, &mut text);
        text.push('\n');
    }
    write_whole(env.disk(), &config.metadata_log_dir.join(CREDENTIALS_FILE), text.into()).await
}

pub(crate) async fn load_credentials(
    env: &SharedEnv,
    config: &Config,
) -> Result<Vec<UserScramCredentialRecord>, StorageError> {
    let path = config.metadata_log_dir.join(CREDENTIALS_FILE);
    let Some(bytes) = read_whole(env.disk(), &path).await? else { return Ok(Vec::new()) };
    let credential = |line: &str| match MetadataRecord::decode(&BASE64.decode(line).ok()?.into()) {
        Ok(MetadataRecord::UserScramCredential(credential)) => Some(credential),
        _ => None,
    };
    let text = String::from_utf8_lossy(&bytes);
    let mut lines = text.lines();
    let all = (lines.next() == Some(CREDENTIALS_VERSION)).then(|| lines.map(credential).collect()).flatten();
    all.ok_or_else(|| StorageError::corrupt(&path, "expected version 1 and SCRAM credentials; restore the file"))
}
