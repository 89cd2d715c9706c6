//! The files of a log.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| broker_node::storage::fuzz::fuzz_log(bytes));
