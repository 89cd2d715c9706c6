//! The last values of something that a node reports.

use crate::evidence::history::SimTime;
use std::collections::VecDeque;

/// A request during which there were more changes is not judged.
const KEPT: usize = 1024;

/// Never empty: it begins with the default value.
#[derive(Clone, Debug)]
pub(crate) struct Recent<T>(VecDeque<(SimTime, T)>);

impl<T: Default> Default for Recent<T> {
    fn default() -> Self {
        Recent([Default::default()].into())
    }
}

impl<T> Recent<T> {
    pub(crate) fn latest(&self) -> &T {
        &self.0[self.0.len() - 1].1
    }

    pub(crate) fn push(&mut self, at: SimTime, value: T) {
        if self.0.len() == KEPT {
            self.0.pop_front();
        }
        self.0.push_back((at, value));
    }

    /// The value before `time`, and all later ones. `None` if some are forgotten.
    pub(crate) fn since(&self, time: SimTime) -> Option<impl Iterator<Item = &T> + Clone> {
        let first = self.0.partition_point(|(at, _)| *at < time).checked_sub(1)?;
        Some(self.0.range(first..).map(|(_, value)| value))
    }
}
