//! What a process tells the code that has started it.

use broker_env::{Completion, Connection};
use sim_guest::Failure;
use std::net::SocketAddrV4;

/// An HTTP response, which grows while the server writes it.
pub type ResponseBytes = std::sync::Arc<std::sync::Mutex<Vec<u8>>>;

/// A change of a process that the code which has started it may have to act on.
pub enum Event {
    /// The process listens on this port.
    Listens(u16),
    /// The process has passed its health check, or how that check has failed.
    Health(Result<(), String>),
    /// The process goes on running, but it needs something that the simulation lacks.
    Lacks(Failure),
}

/// The code that has started a process.
pub trait Owner: Send + Sync {
    fn notify(&self, event: Event);

    /// Connects the process to a server that is not a member. Returns `None` if `to` is not the address of one.
    fn connect(&self, _to: SocketAddrV4) -> Option<Completion<Connection>> {
        None
    }

    /// Sees what the process prints, and returns whether to keep it out of the log.
    fn takes_output(&self, _bytes: &[u8]) -> bool {
        false
    }

    /// The process has begun to answer this request with a status of 2xx or 409.
    fn accepted_http_request(&self, _request: Vec<u8>, _response: ResponseBytes) {}
}
