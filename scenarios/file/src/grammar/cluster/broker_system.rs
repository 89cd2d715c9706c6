//! A Kafka-compatible broker that a system file or a Compose file describes, as plain data.

use broker_types::NodeId;
use reports::FaultKind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The brokers and their dependencies, what they promise, and what a run without faults has shown about them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct BrokerSystem {
    /// The value of `--kafka`.
    pub given: String,
    /// A hash of the services, and of the files that they read in a run without faults.
    pub digest: String,
    /// In the order of `broker-1`, `broker-2` and so on.
    pub brokers: Vec<SystemHost>,
    pub dependencies: Vec<SystemHost>,
    pub survives: Survives,
    pub replication_factor: u32,
    /// The highest version of each API that both the broker and our client have, by its key.
    pub versions: BTreeMap<i16, i16>,
    pub has_idempotence: bool,
    pub message_rates: Vec<MessageRate>,
    pub services: EncodedServices,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SystemHost {
    pub name: String,
    /// The port for clients. A dependency has 0.
    pub port: u16,
    /// The other names under which the host can be reached.
    pub aliases: Vec<String>,
    /// It runs once, for example to create a bucket.
    pub is_job: bool,
}

/// How many messages one host sends to another while clients write.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MessageRate {
    pub from: String,
    pub to: String,
    pub per_minute: u64,
}

/// The commands and variables of the services. `Debug` hides them, because they can contain passwords.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EncodedServices(pub String);

impl std::fmt::Debug for EncodedServices {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("EncodedServices")
    }
}

/// How many brokers may stop, for any reason, in a run that has each fault.
///
/// Kafka survives the crash of all brokers, and the power loss of one. It does not survive both in one run, because
/// after a crash it cannot tell which replica is complete.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Survives {
    pub crash: u32,
    pub power_loss: u32,
    pub wipe: u32,
}

impl Survives {
    /// The key of `survives` that covers a fault, and its value. `None` if the fault ends no broker's process.
    pub fn of(self, kind: FaultKind) -> Option<(&'static str, u32)> {
        use FaultKind::*;
        match kind {
            Crash | Shutdown | Restart | RollingRestart => Some(("crash", self.crash)),
            PowerLoss => Some(("power-loss", self.power_loss)),
            Wipe => Some(("wipe", self.wipe)),
            _ => None,
        }
    }
}

impl BrokerSystem {
    /// A scenario has at most this many brokers without controllers of their own.
    pub const MAX_BROKERS: usize = crate::Cluster::MAX_CONTROLLERS as usize;

    pub fn broker(&self, node: NodeId) -> &SystemHost {
        &self.brokers[crate::node_number(node) as usize - 1]
    }
}
