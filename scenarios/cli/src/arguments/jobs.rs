//! `--jobs`.

use reports::text::counted;
use scenarios_apache::{MAX_NODES, NODE_BYTES};
use scenarios_campaign::swarm;
use scenarios_file::{Scenario, Software};
use std::num::NonZeroUsize;

/// The requested number of jobs, or the number of cores that this process may use.
pub(crate) fn jobs(requested: Option<NonZeroUsize>) -> usize {
    requested.or_else(|| std::thread::available_parallelism().ok()).map_or(1, NonZeroUsize::get)
}

/// Like [`jobs`], but no more than have room in the free memory with their nodes of Apache Kafka.
pub(crate) fn jobs_for<'a>(requested: Option<NonZeroUsize>, scenarios: impl Iterator<Item = &'a Scenario>) -> usize {
    let nodes = |scenario: &Scenario| {
        if scenario.is_generated && scenario.name == swarm::NAME {
            MAX_NODES
        } else {
            scenario.cluster.node_ids().count()
        }
    };
    let jvms_of = |scenario: &Scenario| match scenario.cluster.software {
        Software::Apache(_) => nodes(scenario),
        Software::BuiltIn { .. } | Software::Described(_) => 0,
    };
    let jvms = scenarios.map(jvms_of).max().unwrap_or(0);
    let wanted = jobs(requested);
    let room = scenarios_apache::free_memory().and_then(|free| free.checked_div(jvms as u64 * NODE_BYTES));
    let Some(room) = room else { return wanted };

    let room = usize::try_from(room).unwrap_or(usize::MAX).max(1);
    if room < wanted {
        eprintln!("note: the free memory is enough for {} of Apache Kafka at a time", counted(room as u64, "run"));
    }
    room.min(wanted)
}
