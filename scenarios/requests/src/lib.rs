//! The workloads that send single requests to brokers of their choice, and check each response.
//!
//! They contain much code, in which runs spend little time. They have their own crate so that the `dev` profile can
//! leave them unoptimized.

mod access;
mod admin_requests;
mod client;
mod query;
mod request_sequences;
mod restricted_user;

use client::Caller;
use scenarios_runner::workloads::RequestWorkloads;

/// The implementations that the runner needs for each run.
pub const WORKLOADS: RequestWorkloads = RequestWorkloads {
    query: |env, scene, workload, scenario| query::run(Caller::new(env, scene, workload, scenario)),
    admin_requests: |env, scene, workload, scenario| admin_requests::run(Caller::new(env, scene, workload, scenario)),
    request_sequences: |env, scene, workload, scenario| {
        request_sequences::run(Caller::new(env, scene, workload, scenario))
    },
    access: |env, scene, workload, scenario| access::run(Caller::new(env, scene, workload, scenario)),
};
