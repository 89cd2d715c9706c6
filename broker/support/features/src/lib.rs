//! This crate has no code. Both programs depend on it, and its manifest has the features that only one of them, or only the
//! tests, would ask for.
//!
//! Cargo compiles a library again for each set of features, and with it all that depends on it. So without this crate,
//! `cargo broker` and `cargo test` would compile most of what `cargo trial` has just compiled. xtask/tests/features.rs names
//! what is missing here.
