//! Producers without transactions, and the records that they send.

mod contents;
pub(crate) mod produce;
pub(crate) mod producer_ids;
