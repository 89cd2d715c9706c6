//! Everything that is reported about a run, a judged history or a campaign.
//!
//! The crate has three layers, and each imports only from those before it:
//!
//! 1. `model`: what happened in a run, as typed facts in a [`RunRecord`].
//! 2. `analysis`: what that means. A [`RunReport`] has the verdict, the impact on clients and its causes.
//! 3. `render`: the terminal, JSON and pages. The crate `reports-tools` renders campaigns and exports.
//!
//! [`stored`] reads and writes the first two, and [`text`] formats numbers and times for all.

mod analysis;
mod model;
mod render;
pub mod stored;
pub mod text;

pub use analysis::campaign::{
    AllowedRuns, CampaignReport, FailureReport, Guarantee, Reach, ScenarioRuns, experiments, guarantees_without_case,
    kinds,
};
pub use analysis::failure::{
    NO_DEADLOCK, NO_EXCEPTION, NO_NODE_FAILURE, OWN_CHECK, documented_reason, documented_rule, evidence, failure,
    first_check, first_group, first_record, group_of, known_limit, life_in,
};
pub use analysis::timeline::faults::phrase as fault_phrase;
pub use analysis::timeline::life::{Step, life};
pub use analysis::timeline::{is_general, whole_timeline};
pub use analysis::verdict::allowed::{Allowance, advice, explained_rule, rule};
pub use analysis::verdict::checked::Checked;
pub use analysis::verdict::coverage::{names as coverage_names, subjects_of_checks};
pub use analysis::verdict::notes::{Note, NoteKind, notes_json, notes_text};
pub use analysis::verdict::requirements::verdict_word;
pub use analysis::verdict::slow::Slow;
pub use analysis::verdict::waivers::{Unverified, Waiver};
pub use analysis::{AT_MOST, CheckLine, Notes, Remark, Replay, RunReport, campaign, impact, listed};
pub use model::{
    ClientResults, Effect, Event, FaultKind, FaultLine, Flow, Lag, Message, MessageKind, Observations, Observed,
    Outcomes, ProcessChange, Route, RunRecord, Traffic, What, changes, guests, hit, kafka, scenery, signals, waits,
};
pub use render::html::page;
pub use render::json::{check_json, run_json};
pub use render::origin::{KafkaOrigin, RunOrigin};
pub use render::{glossary, html, lessons, live, playground, terminal};
pub use stored::recorded_run::add_recorded_run;
pub use text::hex::{Fingerprint, Seed};
pub use text::printable::printable;
