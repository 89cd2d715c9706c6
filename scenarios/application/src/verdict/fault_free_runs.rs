//! What a check learns from two runs without faults.

use super::{results, same_result};
use crate::{Finished, ResultCheck};
use std::sync::Arc;

impl ResultCheck {
    /// Records what later runs are compared with, or why these runs show nothing to compare with.
    pub fn learn(&mut self, runs: [Finished; 2]) {
        match self {
            ResultCheck::Copies(_) => {}
            ResultCheck::Destinations(check) => check.expected = Some(results::learn(&runs).map(Arc::new)),
            ResultCheck::SameResult(check) => check.reference = Some(same_result::reference(runs)),
        }
    }
}
