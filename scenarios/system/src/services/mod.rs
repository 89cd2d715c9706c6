//! What runs on each host of an application: a command, a service or a container.

pub(crate) mod container;
pub(crate) mod databases;
pub(crate) mod member;
pub(crate) mod mount;
