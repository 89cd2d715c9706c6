//! The order and content of records, as clients saw them.

pub(crate) mod offsets;
pub(crate) mod polls;
pub(crate) mod records;
pub(crate) mod sends;
