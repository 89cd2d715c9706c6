//! What faults did in a run.

use broker_types::lean::LeanMap;
use std::collections::BTreeMap;

/// Identifies an installed fault. Each number is used once per run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct FaultId(pub u64);

/// Counts what a fault did, by kind of effect (for example `connects-refused`). An empty map means that the fault was
/// installed but never affected anything.
pub type Effects = BTreeMap<&'static str, u64>;

/// The effects of all faults of a run. No other lock is taken while this one is held.
#[derive(Default)]
pub(crate) struct EffectCounters(LeanMap<FaultId, Effects>);

impl EffectCounters {
    pub(crate) fn count(&mut self, fault: FaultId, effect: &'static str, by: u64) {
        if by > 0 {
            *self.0.entry(fault).or_default().entry(effect).or_default() += by;
        }
    }

    pub(crate) fn of(&self, fault: FaultId) -> Effects {
        self.0.get(&fault).cloned().unwrap_or_default()
    }
}
