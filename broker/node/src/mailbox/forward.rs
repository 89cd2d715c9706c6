//! Requests that a broker forwards to the active controller.

use crate::security::Caller;
use broker_types::MonoTime;
use broker_wire::{Request, Response};
use tokio::sync::oneshot;

/// The largest number of queued requests; connections wait beyond it.
pub(crate) const INBOX: usize = 128;

/// A client's request that only the active controller can answer.
pub(crate) struct Forward {
    pub(crate) request: Request,
    pub(crate) version: i16,
    /// For whom the controller acts, if not for this broker.
    pub(crate) caller: Option<Caller>,
    pub(crate) deadline: MonoTime,
    /// Do not send the request again once the controller may have received it.
    pub(crate) once: bool,
    pub(crate) reply: oneshot::Sender<Response>,
}
