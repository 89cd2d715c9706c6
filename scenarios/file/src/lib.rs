//! Scenario files: the grammar, and error messages that point at the exact position.
//!
//! [`Scenario`] and the types in it are the grammar as values. Rust code can build them, too. [`parse`] reads the TOML by
//! hand, so that it can report all errors at once ([`Diagnostics`]). [`Scenario::to_toml`] writes a file that reads back to
//! the same value. [`check_supported`] reports the steps and settings that a run could not carry out or judge.
//!
//! | module | contents |
//! |---|---|
//! | `grammar` | the types of a scenario, with the table of all faults and operations in `grammar/action/mod.rs` |
//! | `read`, `write`, `document` | reading and writing a file, and changing any of its fields |
//! | `layers` | a file together with those that it builds on |
//! | `import` | settings from the command line and from the configuration files of real clusters |
//! | `supported`, `diagnostics`, `suggestions` | errors |
//! | `stored` | the scenarios of earlier releases |
//! | `catalog` | the scenarios that come with the program |

mod catalog;
mod diagnostics;
mod document;
mod grammar;
mod import;
mod layers;
mod read;
mod stored;
mod suggestions;
mod supported;
mod write;
pub use catalog::release_suite::kept_names;
pub use catalog::{
    CatalogEntry, Loaded, check, check_for, check_stored, find, list_catalog, nearest_name, new_template,
};
pub use diagnostics::{Diagnostic, DiagnosticKind, Diagnostics};
pub use document::{Field, Node};
pub use grammar::action::arguments::*;
pub use grammar::action::connections::{BreakConnection, ConnectionEnd, MessagePoint};
pub use grammar::action::event::{DISK_POINTS, Event, EventKind};
pub use grammar::action::external_clients::{
    CommandDelays, CommandDown, CommandPause, HoldRequests, LONGEST_SKIP, MAX_INSTANCES, MessageDelay, OUTSIDE_ACTIONS,
    RefuseRequests, SkipTime,
};
pub use grammar::action::input_shapes::{InputShape, ShapeInput};
pub use grammar::action::nemesis_rule::*;
pub use grammar::action::node_edits::{DamageFile, FileDamage, LimitFiles, NodeChange, Reconfigure};
pub use grammar::action::thread_delays::{NodeDelays, ThreadDelays};
pub use grammar::action::{
    ACTIONS, Action, ActionInfo, Cost, NemesisRule, Pool, STORE_ACTIONS, Step, Trigger, UPGRADE_ACTIONS,
};
pub use grammar::client_kind::ClientKind;
pub use grammar::cluster::broker_system::{BrokerSystem, EncodedServices, MessageRate, Survives, SystemHost};
pub use grammar::cluster::given_settings::{Given, SetEffect, UnknownSetting};
pub use grammar::cluster::kafka_version::KafkaVersion;
pub use grammar::cluster::software::{
    Agent, Defaults, Formatted, Installation, METADATA_VERSION, NO_MUTANT, Software, Tuning,
};
pub use grammar::cluster::{Cluster, Config, Omitted, Topic};
pub use grammar::kafka_configs::{ConfigKey, ConfigScope, config_keys, is_usable_setting};
pub use grammar::limits::{Limit, limited_topic};
pub use grammar::preset::{OmittedTimers, Preset};
pub use grammar::run::{Budget, Heal, Run};
pub use grammar::scenario::*;
pub use grammar::schema::schema;
pub use grammar::timers::Timer;
pub use grammar::values::api::Api;
pub use grammar::values::api_errors::{API_ERRORS, ApiErrors};
pub use grammar::values::config_value::ConfigValue;
pub use grammar::values::marks::NamedMark;
pub use grammar::values::partition_name::PartitionName;
pub use grammar::values::predicate::{Comparison, PartitionGauge, Predicate, Subject};
pub use grammar::values::quantity::{
    ByteRange, ByteRate, Bytes, DurationRange, Proportion, Rate, SignedDuration, SignedRange, SimDuration,
};
pub use grammar::values::target::{
    FIRST_CONTROLLER_ID, TARGETS, Target, Targets, broker_id, is_controller_id, node_number,
};
pub use grammar::workload::*;
pub use import::broker_configs::compose_roles::{BrokerService, SCHEMA_REGISTRY, ServiceRole, service_roles};
pub use import::compose;
pub use import::created_topics::CreatedTopic;
pub use import::key_effects::is_simulated;
pub use import::overrides::Overrides;
pub use import::properties::{check_client_security, read_properties};
pub use read::{MAX_FILE_BYTES, parse, parse_bytes, parse_for, parse_seed};
pub use stored::{obsolete_key, with_former_defaults};
pub use suggestions::closest as closest_word;
pub use supported::{broken_rule, check_supported, check_supported_for, config_warnings};

#[cfg(test)]
mod docs_tests;
#[cfg(test)]
mod tests;
