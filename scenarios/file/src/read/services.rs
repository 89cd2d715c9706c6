//! The part of the grammar that names the services of a system. A scenario has only their names, and never their commands.

use crate::grammar::action::event::EventKind;
use crate::grammar::action::{Action, Step, Trigger};
use crate::grammar::fields::table::Value;
use crate::grammar::values::target::Target;

/// The actions that take the target `service(NAME)`.
const OF_HOSTS: [&str; 17] = [
    "partition",
    "isolate",
    "slow-link",
    "lossy-link",
    "flaky-link",
    "throttle",
    "slow-disk",
    "stall-disk",
    "stall-syncs",
    "full-disk",
    "read-error",
    "write-error",
    "sync-error",
    "clock-skew",
    "clock-step",
    "clock-drift",
    "clock-freeze",
];

/// The actions that hit the message which fires their step.
const OF_MESSAGES: [&str; 4] = ["cut-connection", "delay-message", "split-message", "break-connection"];

fn targeted(action: &Action) -> Vec<String> {
    let name = |target: &mut Target| if let Target::Service(name) = target { Some(name.clone()) } else { None };
    action.clone().targets_mut().into_iter().filter_map(name).collect()
}

/// Reports an action that cannot be combined with its trigger, or with a service.
pub(crate) fn check(value: &Value<'_>, trigger: &Trigger, action: &Action) {
    let (word, is_on_message) = (action.word(), matches!(trigger, Trigger::On(on) if on.event == EventKind::Message));
    if OF_MESSAGES.contains(&word) && !is_on_message {
        let help = "let the step fire with `on = { event = \"message\", from = \"db\", to = \"billing\" }`";
        value.contradicts(format!("`{word}` needs a message"), help);
    }

    let Some(name) = targeted(action).pop() else { return };
    if !OF_HOSTS.contains(&word) {
        let help = format!("faults of its processes have their own steps: `kill-command = {{ service = {name:?} }}`");
        value.contradicts(format!("`{word}` cannot hit a service"), help);
    } else if action.directory().is_some() || matches!(action, Action::Partition(crate::Partition::Bridge(_))) {
        value.contradicts("`directory` and `bridge` are only for brokers and controllers", "");
    }
}

impl Step {
    /// The services and hosts that it names.
    pub fn services(&self) -> Vec<String> {
        let mut names = targeted(&self.action);
        names.extend(self.action.service().map(str::to_owned));
        if let Trigger::On(on) = &self.trigger {
            names.extend(on.from.iter().chain(&on.to).cloned());
        }
        names
    }

    pub(crate) fn needs_services(&self) -> bool {
        !self.services().is_empty()
            || matches!(self.action, Action::RefuseConnections(_) | Action::IgnoreConnections(_))
            || matches!(&self.trigger, Trigger::On(on) if on.event == EventKind::Message)
    }
}
