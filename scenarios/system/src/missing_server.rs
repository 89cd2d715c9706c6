//! What a broker's container serves besides Kafka's protocol.

use serde::{Deserialize, Serialize};

/// A server in the container of a broker, which the simulated cluster does not replace.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MissingServer {
    pub host: String,
    pub port: u16,
    /// Such as `schema registry`.
    pub what: String,
    pub service: String,
}

impl MissingServer {
    /// The end of a sentence about a client of the server.
    pub(crate) fn need(&self) -> String {
        let MissingServer { host, port, what, service } = self;
        format!(
            "needs the {what} at {host}:{port}, which is missing because the simulated cluster replaces {service}; \
             run the {what} as a service of its own"
        )
    }
}
