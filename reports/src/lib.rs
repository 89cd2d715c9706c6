//! Renders a finished run or a judged history as text and JSON.
//!
//! [`RunReport`] holds everything about a run, [`Checked`] everything about a history. What happened in a run is data, its
//! [`Timeline`]; every text is generated from there.

pub mod account;
pub mod accounting;
mod allowed;
mod answer;
mod assumptions;
pub mod campaign;
mod campaign_page;
mod cause;
pub mod changes;
mod checked;
mod coverage;
pub mod diff;
pub mod experiments;
pub mod export;
mod fault;
pub mod glossary;
mod groups;
pub mod guests;
mod harms;
mod hex;
pub mod hit;
mod html;
mod inline_code;
mod json;
pub mod kafka;
pub mod kinds;
pub mod lessons;
mod life;
pub mod live;
mod not_judged;
mod observations;
mod outages;
pub mod playground;
mod printable;
pub mod reach;
mod recorded_run;
mod recovery;
mod requirements;
mod run_report;
pub mod scenery;
mod slow;
pub mod stored;
mod story;
pub mod terminal;
pub mod text;
mod timeline;
mod traffic;
pub mod verify;

pub use allowed::advice;
pub use assumptions::{Assumption, AssumptionKind};
pub use campaign::{AllowedRuns, CampaignReport, FailureReport, Guarantee, ScenarioRuns};
pub use campaign_page::campaign_page;
pub use cause::{
    AT_MOST, NO_DEADLOCK, NO_EXCEPTION, NO_NODE_FAILURE, OWN_CHECK, documented_reason, documented_rule, failure,
    first_check, first_group, first_record, group_of, known_limit, life_in,
};
pub use checked::{Checked, check_json};
pub use hex::{Fingerprint, Seed};
pub use html::page;
pub use json::run_json;
pub use life::{Step, life};
pub use observations::Observations;
pub use printable::printable;
pub use recorded_run::add_recorded_run;
pub use requirements::{guarantees_without_case, verdict_word};
pub use run_report::{CheckLine, RunReport};
pub use slow::Slow;
pub use story::is_general;
pub use timeline::{ClientResults, Event, FaultLine, Lag, Observed, Outcomes, ProcessChange, Remark, Timeline, What};
pub use traffic::{Flow, Message, MessageKind, Route, Traffic};
