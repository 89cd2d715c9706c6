//! Faults that lose acknowledged records only with unsafe settings.
//!
//! Three replicas, `acks=all`, a minimum ISR of 2 and clean elections survive them even without eligible leader
//! replicas (KIP-966), which Kafka 3.9 lacks. Each sequence has two stages, and the second stage must begin after the
//! controller has fenced the brokers of the first.

use crate::steps::node_down;
use scenarios_file::{Action, Scenario, SimDuration, Target};

/// The longest that a written page stays dirty. It is shorter than the time between the stages.
const WRITE_BACK: SimDuration = SimDuration::from_secs(3);

/// The unsafe setting that a sequence exposes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Weakness {
    /// Two brokers crash, and the third loses power. With a minimum ISR of 1, it has acknowledged records alone. With
    /// 2, nothing was committed since the crashes, so its disk has all acknowledged records.
    LowMinimum,
    /// A broker misses some records, and returns after the two others have crashed.
    UncleanElection,
}

impl Weakness {
    /// The actions of both stages. Each broker stays `down` for longer than the time between the stages.
    pub(crate) fn stages(self, down: SimDuration) -> [Vec<Action>; 2] {
        let crash = |broker| Action::Crash(node_down(Target::Broker(broker), down));
        match self {
            Weakness::LowMinimum => {
                [vec![crash(1), crash(2)], vec![Action::PowerLoss(node_down(Target::Broker(3), down))]]
            }
            Weakness::UncleanElection => [vec![crash(1)], vec![crash(2), crash(3)]],
        }
    }
}

/// Lets each disk write the records that were committed before the first stage until the second stage begins.
pub(crate) fn shorten_write_back(scenario: &mut Scenario) {
    let range = &mut scenario.disk.write_back;
    range.min = range.min.min(WRITE_BACK);
    range.max = range.max.min(WRITE_BACK);
}
