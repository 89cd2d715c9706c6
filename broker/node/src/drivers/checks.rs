//! When to check the invariants of a machine.

use crate::config::Config;

/// One check visits all entries of a machine. It is done after each step, unless there are more entries than this.
const ENTRIES_PER_STEP: usize = 4;

/// Counts the steps of one machine since its last check.
#[derive(Default)]
pub(super) struct Checks {
    steps: usize,
}

impl Checks {
    /// Returns whether to check a machine with this many entries now, after another step. A large machine is checked less often,
    /// so that the checks take only a small part of a run's time.
    pub(super) fn are_due(&mut self, config: &Config, entries: usize) -> bool {
        self.steps += 1;
        let are_due = config.check_invariants && self.steps * ENTRIES_PER_STEP >= entries;
        if are_due {
            self.steps = 0;
        }
        are_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::parse_properties;

    #[test]
    fn small_machines_are_checked_after_each_step_and_large_ones_in_proportion() {
        let properties = parse_properties(
            "node.id=1\nprocess.roles=broker\ncontroller.listener.names=C\ncontroller.quorum.voters=2@localhost:9093\nlog.dirs=/d",
        );
        let mut config = Config::from_properties(&properties).unwrap().config;
        let count = |config: &Config, entries| {
            let mut checks = Checks::default();
            (0..1000).filter(|_| checks.are_due(config, entries)).count()
        };
        assert_eq!(count(&config, 0), 0, "never in production");
        config.check_invariants = true;
        assert_eq!([0, 4, 40, 400].map(|entries| count(&config, entries)), [1000, 1000, 100, 10]);
    }
}
