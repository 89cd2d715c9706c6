//! The commands of `trial`, as a user calls them.

mod account;
mod apache;
mod crash_points;
mod cures;
mod explain;
mod guests;
mod omissions;
mod pipes;
mod schemas;
mod serve;
mod user;
#[path = "../../../broker/env/tests/watchdog/mod.rs"]
mod watchdog;
mod what_if;
