//! What runs on each host: a command, a service or a container.

pub mod container;
pub mod member;
pub mod mount;
