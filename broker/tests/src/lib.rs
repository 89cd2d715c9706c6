//! Tests of the state machines of `broker-core`, and of the client.
//!
//! They are a package of their own, so that they are compiled without optimization and link the optimized libraries.

#![cfg(test)]

mod authorizer;
mod client;
mod compaction;
mod consumer_group;
mod controller;
mod coordinator;
mod group;
mod leader_epoch_cache;
mod lean_maps;
mod metadata_delta;
mod metadata_image;
mod partition;
mod producer_state;
mod quota;
mod raft;
mod remote_log;
mod transaction;
#[path = "../../env/tests/watchdog/mod.rs"]
mod watchdog;

use broker_core::coordinator::Batch;
use broker_types::{LeaderEpoch, Offset};

/// A batch of one record, written in epoch 1.
fn batch_of_one<R>(at: Offset, record: R) -> Batch<R> {
    Batch { base: at, last: at, epoch: LeaderEpoch(1), records: vec![record], transaction: None }
}
