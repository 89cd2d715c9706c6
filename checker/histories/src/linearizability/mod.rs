//! Searches for a linearization: an order of operations that explains what each of them returned.

pub mod kv;
pub mod objects;
mod picture;
pub mod register;
pub mod search;
pub mod shrink;
