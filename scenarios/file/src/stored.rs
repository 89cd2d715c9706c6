//! The keys that only the scenario files of earlier releases have.

use crate::Loaded;

/// The key had no effect in any release, because the simulated page cache holds every file.
const READ_LATENCY: &str = "read-latency";
/// Earlier releases wrote this value into each scenario that they saved.
const SAVED_READ_LATENCY: &str = "100us..1ms";

impl Loaded {
    /// A warning if the file's author has set a key that has no effect.
    #[must_use]
    pub fn obsolete_key(&self) -> Option<&'static str> {
        let table: toml::Table = self.text.contains(READ_LATENCY).then(|| self.text.parse().ok())??;
        let is_chosen = table.get("disk")?.get(READ_LATENCY)?.as_str() != Some(SAVED_READ_LATENCY);
        is_chosen.then_some("`read-latency` has no effect; remove it, and use the step `slow-disk` to delay reads")
    }
}
