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
mod transcript;
mod watch;

use broker_core::coordinator::Batch;
use broker_types::{LeaderEpoch, Offset};

/// A batch of one record, written in epoch 1.
fn batch_of_one<R>(at: Offset, record: R) -> Batch<R> {
    Batch { base: at, last: at, epoch: LeaderEpoch(1), records: vec![record], transaction: None }
}

/// The seeds of a simulation. The variable `NAME_SEED` sets the first one, and `NAME_SEEDS` their number.
#[expect(clippy::disallowed_methods, reason = "the environment can choose the seeds")]
fn seeds(name: &str, count: u64) -> std::ops::Range<u64> {
    let number =
        |end: &str, default| std::env::var(format!("{name}_{end}")).map_or(default, |text| text.parse().unwrap());
    let first = number("SEED", 0);
    first..first + number("SEEDS", count)
}

/// Prints how to repeat a simulation that panics. The assertions of a state machine do not name the seed.
struct NamesSeed(&'static str, u64);

impl Drop for NamesSeed {
    fn drop(&mut self) {
        let NamesSeed(name, seed) = self;
        if std::thread::panicking() {
            eprintln!("repeat it with {name}_SEED={seed} {name}_SEEDS=1");
        }
    }
}
