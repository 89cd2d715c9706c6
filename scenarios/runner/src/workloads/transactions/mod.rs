//! Clients that write in transactions.

pub(crate) mod list_append;
pub(crate) mod transactional;
pub(crate) mod transfer;
pub(crate) mod transform;
