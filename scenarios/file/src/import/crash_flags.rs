//! Crashes that flags add to a scenario: `--crash-point` and `--crash-at-change`.

use crate::{Action, Event, EventKind, NodeDown, Scenario, SimDuration, Step, Target, Trigger};

fn event_node() -> NodeDown {
    NodeDown { node: Target::EventNode, directory: None, down: Some(SimDuration::from_secs(1)) }
}

impl Scenario {
    /// The added crash changes what follows, so the file's own steps, marks and conditions are no longer required.
    fn add_crash(&mut self, step: Step) {
        self.steps.iter_mut().for_each(|step| step.required = false);
        self.expect.marks.clear();
        self.expect.by.clear();
        self.steps.push(step);
    }

    /// Adds a power loss at this point of the disks' work.
    pub fn add_crash_point(&mut self, nth: u32) {
        let trigger = Trigger::On(Event::nth(EventKind::Disk(None), nth));
        self.add_crash(Step { trigger, action: Action::PowerLoss(event_node()), required: true });
    }

    /// Crashes the node that has each of these `changed-line` events. Returns the flags that do the same.
    pub fn add_crashes_at_change(&mut self, visits: &[u32]) -> Vec<String> {
        for nth in visits {
            // The crash can take a node away from the scenario's own steps. A run without the crash still requires
            // them.
            self.steps.iter_mut().for_each(|step| step.required = false);
            let trigger = Trigger::On(Event::nth(EventKind::ChangedLine, *nth));
            self.add_crash(Step { trigger, action: Action::Crash(event_node()), required: false });
        }
        visits.iter().flat_map(|nth| ["--crash-at-change".to_owned(), nth.to_string()]).collect()
    }

    pub fn awaits_changed_line(&self) -> bool {
        self.steps.iter().any(|step| matches!(&step.trigger, Trigger::On(on) if on.event == EventKind::ChangedLine))
    }
}
