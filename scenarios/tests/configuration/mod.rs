//! Kafka's broker keys: each one works, is reported as having no effect, or is refused.

mod boundaries;
mod changing_listeners;
mod cleanup;
mod cluster;
mod credentials;
mod directories;
mod effects;
mod internal_topics;
mod limits;
mod listeners;
mod requests;
mod run_time;
mod shares;
mod store_identity;
mod streams;
mod table;
mod tiers;

pub use requests::new_member;
