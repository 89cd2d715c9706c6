//! The runs of a verification on Apache Kafka. The scenarios that reach a patch come first, and get the most runs.

use super::branch_index::{Index, names};
use crate::plan::Named;
use scenarios_file::Software;

/// This many scenarios that reach a patch get four runs each, one of them with crashes at the changed lines.
pub(crate) const DIRECTED: usize = 6;
/// The `changed-line` events at which those runs crash a node. A rare line has only early events, and a hot line has a
/// few in each second.
pub(crate) const CRASHES: [[u32; 2]; DIRECTED] = [[1, 12], [2, 24], [3, 18], [1, 6], [4, 32], [2, 9]];

/// The scenarios of the set that this Kafka can run.
pub fn kafka_scenarios(software: &Software) -> Vec<Named> {
    let named = |name: &str| {
        let scenario = scenarios_file::find(name).expect("a test finds each").scenario;
        Named::for_broker(name, scenario).on(software)
    };
    names().map(named).filter(|named| scenarios_spec::refusals(software, &named.scenario).is_empty()).collect()
}

#[derive(Default)]
pub(crate) struct Order {
    /// Each scenario, with the events of its crashes.
    runs: Vec<(String, &'static [u32])>,
    /// The number of scenarios that this Kafka cannot run.
    pub(crate) left_out: usize,
}

impl Order {
    pub(crate) fn new(software: &Software, index: &Index) -> Self {
        let scenarios = kafka_scenarios(software);
        let ranked = index.ranked(software.agent().map_or(&[], |agent| &agent.near_changes));
        let order = Order::of(&Vec::from_iter(scenarios.iter().map(|named| named.named.as_str())), ranked);
        Order { left_out: names().count() - scenarios.len(), ..order }
    }

    fn of(all: &[&str], mut ranked: Vec<&str>) -> Self {
        ranked.retain(|name| all.contains(name));
        let best = &ranked[..ranked.len().min(DIRECTED)];
        let others: Vec<&str> = all.iter().copied().filter(|name| !ranked.contains(name)).collect();

        let plain = |names: &[&str]| names.iter().map(|name| ((*name).to_owned(), &[][..])).collect::<Vec<_>>();
        let with_crashes = best.iter().cycle().zip(&CRASHES).map(|(name, events)| ((*name).to_owned(), &events[..]));
        let runs = [plain(best), with_crashes.collect(), plain(&ranked), plain(&others), plain(best)];
        Order { runs: runs.concat(), left_out: 0 }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.runs.iter().map(|(name, _)| name.as_str())
    }

    pub(crate) fn crashes(&self, k: u64) -> &[u32] {
        usize::try_from(k).ok().and_then(|k| self.runs.get(k)).map_or(&[], |(_, events)| events)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scenario_of_the_set_exists_and_is_listed_once() {
        assert!(names().all(|name| scenarios_file::find(name).is_some()));
        assert_eq!(names().collect::<std::collections::BTreeSet<_>>().len(), names().count());
    }

    #[test]
    fn a_scenario_that_reaches_the_patch_runs_first_and_then_with_crashes() {
        let order = Order::of(&["a", "b"], vec!["unknown", "b"]);
        assert_eq!(order.names().collect::<String>(), "bbbbbbbbab");
        assert_eq!([0, 1, 6, 7, 99].map(|k| order.crashes(k).len()), [0, 2, 2, 0, 0]);
    }

    #[test]
    fn without_a_patch_each_scenario_runs_once() {
        assert_eq!(Order::of(&["a", "b"], Vec::new()).names().collect::<String>(), "ab");
    }
}
