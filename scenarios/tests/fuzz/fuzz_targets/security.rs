//! The messages of SASL, JAAS settings, PEM, the subjects of certificates, and their mapping rules.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| broker_security::fuzz(bytes));
