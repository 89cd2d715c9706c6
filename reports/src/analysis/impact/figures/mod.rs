//! Computes the [`Impact`] of a run.

mod availability;
mod blocked;
mod clocks;
mod doubts;
mod errors;
mod implied;
mod lag;
mod latency;
pub(crate) mod outages;
mod readers;
mod records;
mod sends;
mod severity;
mod shares;
mod transactions;

pub(crate) use lag::backlogs;
pub use transactions::ended_without_answer;

use super::causes::Causes;
use super::cluster::Cluster;
use super::spans::{self, NOTABLE};
use super::{BrokerState, Cause, Entry, Facts, Fix, Impact, Kind};
use crate::analysis::RunReport;
use crate::model::RunRecord;
use checker::{Harmed, OpId};
use std::borrow::Cow;
use std::cmp::Reverse;

impl Impact {
    /// `entries` has what only the caller can know.
    #[must_use]
    pub fn new(run: &RunRecord, facts: &Facts, harmed: &[Harmed], mut entries: Vec<Entry>) -> Self {
        if run.system.is_some() {
            return Impact::of_records(run, harmed);
        }
        let sends = sends::by_topic(run);
        entries.extend(records::entries(run, harmed));
        entries.extend(errors::entries(run, facts));
        entries.extend(facts.deliveries.entries(run));
        entries.extend(sends::entries(run, &sends));
        entries.extend(clocks::entries(run, facts, &sends));

        let mut impact =
            Impact { entries, has_clients: true, has_reads: true, traffic_end: facts.traffic_end, ..Impact::default() };
        impact.lost_sends = lost_sends(harmed);
        let cluster = Cluster::new(run, facts);
        let causes = Causes::new(&cluster);
        availability::add(&mut impact, &cluster, &causes);
        blocked::add(&mut impact, &cluster, &causes, &sends);
        let lost = records::lost(run, harmed, &sends);
        readers::add(&mut impact, &cluster, &causes, &sends, &lost);
        lag::add(&mut impact, run, facts, &sends, &lost);
        latency::add(&mut impact, run, &sends);
        for entries in [&mut impact.entries, &mut impact.ordinary] {
            entries.sort_by_key(|entry| (entry.kind, Reverse(entry.amount)));
        }

        implied::mark(&mut impact.entries);
        severity::sort(&mut impact.entries);
        doubts::add(&mut impact, run, facts, &sends);
        impact
    }

    /// For a broker whose inside is unknown. It has only the harm that the history shows, and no cause or fix.
    fn of_records(run: &RunRecord, harmed: &[Harmed]) -> Self {
        let is_counted = |kind: Kind| matches!(kind, Kind::Lost | Kind::WrittenTwice);
        let entries = records::entries(run, harmed).into_iter().filter(|entry| is_counted(entry.kind));
        let entries = entries.map(|entry| Entry { causes: Vec::new(), ..entry });
        let mut impact = Impact { entries: entries.collect(), lost_sends: lost_sends(harmed), ..Impact::default() };
        severity::sort(&mut impact.entries);

        let is_complete = run.context.incomplete.is_none();
        let unmeasured = Kind::ALL.iter().filter(|kind| !is_complete || !is_counted(**kind));
        unmeasured.for_each(|kind| impact.mark_unmeasured(*kind));
        impact
    }

    fn add(&mut self, mut entry: Entry, is_notable: bool) {
        entry.moment_ms = entry.span.map(|(from, to)| (from + to).as_millis() as u64 / 2);
        if is_notable { self.entries.push(entry) } else { self.ordinary.push(Entry { causes: Vec::new(), ..entry }) }
    }

    /// Adds an entry that is notable if its time is long.
    fn add_time(&mut self, entry: Entry) {
        let is_notable = entry.longest() > NOTABLE;
        self.add(entry, is_notable);
    }

    /// For a run that has none, because an earlier release has stored it.
    fn from_record(run: &RunRecord) -> Self {
        let mut facts = Facts::default();
        run.observed.iter().for_each(|one| facts.observe(one.at, one.node, &one.fact));
        let (_, harmed) = checker::check_history_and_count(&run.history, &run.context);
        let mut impact = Impact::new(run, &facts, &harmed, Vec::new());
        // Its producers skipped records without counting them, and it lacks the errors of clocks.
        impact.unmeasured.extend([Kind::NeverSent, Kind::DeletedEarly]);
        impact
    }
}

fn lost_sends(harmed: &[Harmed]) -> Vec<OpId> {
    harmed.iter().flat_map(|harmed| &harmed.sends).copied().collect()
}

impl RunReport {
    /// The sends of the records that the checks of the history have counted as lost.
    pub(crate) fn lost_sends(&self) -> Vec<OpId> {
        let impact = self.impact();
        if impact.lost_sends.is_empty() && impact.worst(Kind::Lost).is_some() {
            return lost_sends(&checker::check_history_and_count(&self.run.history, &self.run.context).1);
        }
        impact.lost_sends.clone()
    }

    /// What happened to the user's data.
    #[must_use]
    pub fn impact(&self) -> Cow<'_, Impact> {
        self.impact.as_ref().map_or_else(|| Cow::Owned(Impact::from_record(&self.run)), Cow::Borrowed)
    }
}
