//! Tests of `broker-client` against a scripted broker.

mod connection;
mod scripted;
mod transactions;
