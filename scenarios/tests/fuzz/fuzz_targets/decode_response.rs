//! Two bytes that select an API and a version, followed by a response frame.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| broker_wire::fuzz::fuzz_decode_response(bytes));
