//! The interface to the workloads that send single requests. The crate `scenarios-requests` implements them.

use super::Scene;
use broker_env::{SharedEnv, Task};
use scenarios_file::{Requests, Scenario};
use std::sync::Arc;

/// Returns the process of one client of a workload.
pub type RequestClient = fn(SharedEnv, Scene, Requests, Arc<Scenario>) -> Task;

/// The implementation of each workload that sends single requests.
#[derive(Clone, Copy)]
pub struct RequestWorkloads {
    pub query: RequestClient,
    pub admin_requests: RequestClient,
    pub request_sequences: RequestClient,
    pub access: RequestClient,
}

impl RequestWorkloads {
    /// The `client.id` of their clients. These send invalid requests on purpose, so a run does not count their errors.
    pub const CLIENT_ID: &str = "caller";
}
