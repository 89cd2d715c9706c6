//! A Kafka node as a library. [`Broker::start`] starts one.
//!
//! The code is in `broker-node`, so that the features of the program `broker` do not make Cargo compile it a second time.

pub use broker_node::*;
