//! The commands of `trial`, as a user calls them.

mod account;
mod apache;
mod assumptions;
mod clients;
// A build with planted bugs has more flags.
#[cfg(not(feature = "planted-bugs"))]
mod commands_page;
mod containers;
mod copies;
mod corpus;
mod crash_points;
mod cures;
mod defaults;
mod descriptions;
mod endings;
mod ends;
mod explain;
mod gates;
mod guests;
mod hints;
mod hunts;
mod incidents;
mod losses;
mod omissions;
mod operator;
mod overtime;
mod own_checks;
mod pipes;
mod real_cluster;
mod replays;
mod schemas;
mod secrets;
mod serve;
mod specs;
mod spellings;
mod storms;
mod systems;
mod user;
mod verdicts;
mod waits;
mod waivers;
mod what_if;
