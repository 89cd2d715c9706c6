//! Accepts the scenarios in the links of earlier releases.

use scenarios_file::{Scenario, Workload};

/// Applies the rate and the network of the opening scenario of release 0.4.0, which links to its challenges contain.
pub(crate) fn as_first_released(mut scenario: Scenario) -> Scenario {
    let released = "name = 'a'\ntopic = [{ name = 'a' }]\nworkload = [{ produce = { topic = 'a', rate = '3/s' } }]";
    let released: Scenario = released.parse().expect("a test opens a released link");
    if let (Workload::Produce(producers), Workload::Produce(old)) = (&mut scenario.workloads[0], &released.workloads[0])
    {
        producers.rate = old.rate;
    }
    Scenario { network: released.network, ..scenario }
}
