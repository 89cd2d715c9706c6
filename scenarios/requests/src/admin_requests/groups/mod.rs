//! Scripts for the members and offsets of each kind of group.

pub(crate) mod classic_group;
pub(crate) mod consumer_group;
pub(crate) mod idle_members;
pub(crate) mod offsets;
pub(crate) mod share_fetches;
pub(crate) mod streams_group;
