//! What consumers exchange through the coordinator of their group.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| broker_wire::fuzz::fuzz_consumer_protocol(bytes));
