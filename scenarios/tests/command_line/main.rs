//! The commands of `trial`, as a user calls them.

mod explain;
mod pipes;
mod schemas;
mod serve;
