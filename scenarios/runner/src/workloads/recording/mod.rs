//! Records the requests and responses of clients for the checker and for reports.

pub(crate) mod calls;
mod client_waits;
mod error_codes;
pub(crate) mod exchanges;
pub(crate) mod repeated_requests;
pub(crate) mod request_watcher;
mod routes;
mod share_calls;
