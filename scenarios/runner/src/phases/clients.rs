//! The interface to the clients of a run: the scenario's workloads, guests, or programs in real time.

use super::setup::Setup;
use crate::faults::Faults;
use crate::faults::nemesis::Schedule;
use crate::history::wire::{Details, Payload, Shadowed};
use crate::workloads::Scene;
use checker::{CheckResult, Context, History};
use futures_util::future::LocalBoxFuture;
use reports::impact::{Entry, Kind};
use reports::text::counted;
use sim::{HostId, World};
use std::sync::Arc;

/// The methods are in the order in which a run calls them.
pub trait Clients: Send + Sync {
    /// Whether the scenario says all that they do. Otherwise they can use any topic in any way, and their history is built from
    /// requests and responses.
    fn follow_scenario(&self) -> bool;

    /// Changes the limits and the date of the world.
    fn adapt(&self, _config: &mut sim::Config) {}

    /// The port that each broker advertises to them on a listener of their own. Empty if they need none.
    fn ports(&self) -> &[u16] {
        &[]
    }

    /// Adds their hosts to those of the workloads, without starting them. Returns those that the end of the traffic waits for.
    fn add_hosts(self: Arc<Self>, _world: &World, _scene: &Scene) -> Vec<HostId> {
        Vec::new()
    }

    /// Starts them, and executes the schedule until they are done.
    ///
    /// # Errors
    /// Why they could not begin.
    fn work<'a>(&'a self, setup: &'a Setup, schedule: Schedule) -> LocalBoxFuture<'a, Result<Faults<'a>, String>>;

    /// The world has ended, perhaps before they began.
    fn close(&self) {}

    /// Judges them by their history.
    fn judge(&self, _seen: &Seen<'_>, _cluster_failed: bool) -> Judged {
        Judged::default()
    }
}

/// What the requests and responses of a run have shown.
pub struct Seen<'a> {
    pub history: &'a History,
    pub(crate) details: &'a Details,
    pub ctx: &'a Context,
}

impl Seen<'_> {
    pub fn payload(&self, value: checker::ValueId) -> Option<Payload> {
        let all = &self.details.payloads;
        all.binary_search_by_key(&value, |(value, _)| *value).ok().map(|index| all[index].1)
    }

    /// The beginning of the key or value with this id, or else that id.
    pub fn text(&self, id: u64) -> String {
        self.details.texts.get(&id).cloned().unwrap_or_else(|| format!("bytes with the hash {id:016x}"))
    }

    /// The record of a value, if the wire has kept it.
    pub fn record(&self, value: checker::ValueId) -> Option<&broker_wire::record_batch::Record> {
        self.details.contents.of(&self.payload(value)?)
    }

    pub fn shadowed(&self) -> &[Shadowed] {
        &self.details.shadowed
    }

    pub fn replaced_records(&self) -> Vec<Entry> {
        let entries = self.details.replaced.iter().map(|(topic, count)| {
            let sentence = format!("The log of {topic} lacks {}.", counted(*count, "acknowledged record"));
            let why = "The client used a sequence number again for other records, so the broker took them for retries.";
            Entry::new(Kind::Lost, Some(topic), *count, sentence).because(why, None)
        });
        entries.collect()
    }
}

/// The part of a verdict that is about the clients themselves.
#[derive(Default)]
pub struct Judged {
    pub checks: Vec<CheckResult>,
    /// What the user has asked of the application, with the results of `checks`.
    pub requirements: checker::Requirements,
    /// The kinds of harm that the application can cause, and that no check has counted.
    pub uncounted: Vec<Kind>,
    /// Why the run cannot pass, whatever its checks find.
    pub gaps: Vec<String>,
    /// Sentences for the report.
    pub lines: Vec<String>,
    /// See [`reports::RunRecord::caveats`].
    pub caveats: Vec<String>,
    pub entries: Vec<Entry>,
    pub notes: Vec<reports::Note>,
    /// The longest time for which the application left work undone without a fault, and then went on.
    pub stall: Option<reports::Slow>,
    /// The application's own marks, also those that it has not reached.
    pub marks: Vec<(String, u64)>,
}
