//! A stream of frames that arrives in pieces.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| broker_wire::fuzz::fuzz_frame(bytes));
