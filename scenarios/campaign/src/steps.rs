//! Constructors for the steps that generators build.

use broker_wire::ApiKey;
use scenarios_file::{Action, Api, CommandDown, CommandPause, Event, EventKind, NodeDown, NodeFault, Partition};
use scenarios_file::{PartitionGroups, SimDuration, Step, Target, Trigger};

pub(crate) fn api(key: ApiKey) -> Api {
    Api { key: key.code(), name: key.name() }
}

pub(crate) fn at(time: SimDuration, action: Action) -> Step {
    Step { trigger: Trigger::At(time), action, required: true }
}

pub(crate) fn on(event: Event, action: Action) -> Step {
    Step { trigger: Trigger::On(event), action, required: true }
}

/// Generators count in `u64`, but never beyond the grammar's limit of a million.
pub(crate) fn event(kind: EventKind, nth: u64) -> Event {
    Event::nth(kind, u32::try_from(nth).unwrap_or(u32::MAX))
}

pub(crate) fn node_down(node: Target, down: SimDuration) -> NodeDown {
    NodeDown { node, directory: None, down: Some(down) }
}

pub(crate) fn node_fault(node: Target, lasts: SimDuration) -> NodeFault {
    NodeFault { node, directory: None, lasts: Some(lasts) }
}

/// Separates two targets from each other.
pub(crate) fn partition(sides: [Target; 2], lasts: SimDuration) -> Action {
    let groups = sides.map(|side| vec![side]).into();
    Action::Partition(Partition::Groups(PartitionGroups { groups, lasts: Some(lasts) }))
}

pub(crate) fn command_down(down: SimDuration) -> CommandDown {
    CommandDown::new(Some(down), None)
}

pub(crate) fn command_pause(lasts: SimDuration) -> CommandPause {
    CommandPause::new(Some(lasts), None)
}
