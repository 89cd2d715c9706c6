//! One fault of a storm, for the cluster of an application.

use super::super::safety::Safety;
use super::{Kind, Storm};
use crate::swarm::random::Dice;
use broker_wire::ApiKey;
use scenarios_file::{Action, Scenario, Target};
use std::time::Duration;

/// The longest fault of a link or a process, and the longest delay of a message, in units.
const LONGEST_OUTAGE: u64 = 4;
const LONGEST_DELAY: u64 = 8;

pub(crate) struct Aimed<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) has_event_node: bool,
    pub(crate) apis: Vec<ApiKey>,
    pub(crate) longest: Duration,
    pub(crate) may_delay_requests: bool,
}

impl Aimed<'_> {
    pub(crate) fn draw(&self, dice: &mut Dice) -> Action {
        let longest = self.longest.as_millis() as u64;
        let topics = dice.pick(&self.scenario.topics).cloned().into_iter().collect();
        let mut storm = Storm {
            kind: Kind::Replication,
            safety: Safety::KeptPages,
            unit_ms: longest / LONGEST_OUTAGE,
            changes_minimum: false,
            is_wide: false,
            dice: Dice::new(dice.between(1, u64::MAX), "aimed"),
            scenario: Scenario { topics, ..self.scenario.clone() },
        };

        let node = if self.has_event_node && dice.percent(70) { Target::EventNode } else { storm.node() };
        match dice.between(1, 3) {
            1 if self.scenario.cluster.brokers > 1 => storm.link(node),
            2 => {
                storm.unit_ms = longest / LONGEST_DELAY;
                storm.message(&self.apis, self.may_delay_requests)
            }
            _ => storm.process(node),
        }
    }
}
