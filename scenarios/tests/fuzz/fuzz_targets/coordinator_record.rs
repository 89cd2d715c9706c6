//! A record of `__consumer_offsets` or `__transaction_state`.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| broker_wire::fuzz::fuzz_coordinator_record(bytes));
