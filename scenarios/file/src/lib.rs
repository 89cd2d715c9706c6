//! Scenario files: the grammar, and error messages that point at the exact position.
//!
//! [`Scenario`] and the types in it are the grammar as values. Rust code can build them, too. [`parse`] reads the TOML by
//! hand, so that it can report all errors at once ([`Diagnostics`]). [`Scenario::to_toml`] writes a file that reads back to
//! the same value. [`check_supported`] reports the steps and settings that a run could not carry out or judge.
//!
//! | file | contents |
//! |---|---|
//! | action.rs | the table of all faults and operations |
//! | arguments.rs outside.rs connections.rs input_shapes.rs nemesis_rule.rs | their arguments |
//! | scenario.rs cluster.rs run.rs workload.rs config_value.rs limits.rs | the other types |
//! | quantity.rs units.rs target.rs partition_name.rs predicate.rs marks.rs event.rs api.rs | values that are written as strings |
//! | read.rs read_action.rs body.rs read_workload.rs read_values.rs table.rs references.rs clients.rs words.rs | reading |
//! | kafka_configs.rs | Kafka's configuration keys and their values |
//! | overrides.rs client_keys.rs client_settings.rs size_keys.rs operators/ software.rs | settings and the broker from the command line |
//! | write.rs document.rs schema.rs | writing; changing any field; the JSON schema |
//! | diagnostics.rs not_built.rs supported.rs operations.rs | errors |
//! | catalog.rs | the scenarios that come with the program |

mod action;
mod api;
mod api_errors;
mod arguments;
mod body;
mod catalog;
mod client_keys;
mod client_settings;
mod clients;
mod cluster;
mod config_value;
mod connections;
mod crashes;
mod described;
mod diagnostics;
mod document;
mod event;
mod given;
mod input_shapes;
mod internal_topics;
mod kafka_configs;
mod kept;
mod limits;
mod marks;
mod nemesis_rule;
mod node_edits;
mod not_built;
mod operations;
mod operators;
mod outside;
mod outside_actions;
mod overrides;
mod partition_name;
mod predicate;
mod preset;
mod properties;
mod quantity;
mod read;
mod read_action;
mod read_values;
mod read_workload;
mod references;
mod run;
mod scenario;
mod schema;
mod services;
mod size_keys;
mod software;
mod supported;
mod table;
mod target;
mod thread_delays;
mod timers;
mod units;
mod words;
mod workload;
mod write;
pub use action::{ACTIONS, Action, ActionInfo, Cost, NemesisRule, Pool, Step, Trigger};
pub use action::{STORE_ACTIONS, UPGRADE_ACTIONS};
pub use api::Api;
#[doc(hidden)]
pub use api_errors::{API_ERRORS, ApiErrors};
pub use arguments::*;
pub use catalog::check_for;
pub use catalog::{CatalogEntry, Loaded, check, find, list_catalog, nearest_name, new_template};
pub use clients::ClientKind;
pub use cluster::{Cluster, Config, Omitted, Topic};
pub use config_value::ConfigValue;
pub use connections::{BreakConnection, ConnectionEnd, MessagePoint};
pub use described::is_simulated;
pub use diagnostics::{Diagnostic, DiagnosticKind, Diagnostics};
pub use document::{Field, Node};
pub use event::DISK_POINTS;
pub use event::{Event, EventKind};
pub use given::Given;
pub use input_shapes::{InputShape, ShapeInput};
pub use kafka_configs::is_usable_setting;
pub use kafka_configs::{ConfigKey, ConfigScope, config_keys};
pub use kept::kept_names;
pub use limits::Limit;
pub use marks::NamedMark;
pub use nemesis_rule::*;
pub use node_edits::{DamageFile, FileDamage, LimitFiles, NodeChange, Reconfigure};
pub use not_built::{NOT_BUILT, WordKind};
#[doc(hidden)]
pub use operators::compose;
pub use outside::MessageDelay;
pub use outside::{CommandDelays, CommandDown, CommandPause, HoldRequests, RefuseRequests, SkipTime};
pub use outside::{LONGEST_SKIP, MAX_INSTANCES, OUTSIDE_ACTIONS};
pub use overrides::Overrides;
pub use partition_name::PartitionName;
pub use predicate::{Comparison, PartitionGauge, Predicate, Subject};
pub use preset::{OmittedTimers, Preset};
pub use properties::{check_client_security, read_properties};
pub use quantity::{
    ByteRange, ByteRate, Bytes, DurationRange, Proportion, Rate, SignedDuration, SignedRange, SimDuration,
};
pub use read::parse_for;
pub use read::{MAX_FILE_BYTES, parse, parse_bytes, parse_seed};
pub use run::{Budget, Heal, Run};
pub use scenario::*;
pub use schema::schema;
pub use software::Software;
pub use software::{Agent, Defaults, Formatted, Installation, METADATA_VERSION, NO_MUTANT, Tuning};
pub use supported::check_supported;
pub use supported::{broken_rule, check_supported_for, config_warnings};
pub use target::{FIRST_CONTROLLER_ID, TARGETS, Target, Targets, broker_id};
pub use thread_delays::{NodeDelays, ThreadDelays};
pub use timers::Timer;
#[doc(hidden)]
pub use words::closest as closest_word;
pub use workload::*;

#[cfg(test)]
mod docs_tests;
#[cfg(test)]
mod tests;
