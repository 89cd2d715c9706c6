//! Keeps the files of one run for each kind of failure.

use super::execute::signal_code;
use crate::commands::{check, recorded};
use crate::explore::{Failure, Named, Summary, Witness};
use crate::run::Options;
use broker_types::planted::Bug;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicUsize;

/// The files of at most this many failed runs are kept.
const KEPT: usize = 20;
/// The same after a signal, when the user or a scheduler waits for the end.
const KEPT_AFTER_SIGNAL: usize = 5;

pub(crate) struct Keeper<'a> {
    pub(crate) dir: &'a Path,
    pub(crate) bug: Option<Bug>,
    pub(crate) received: &'a AtomicUsize,
}

impl Keeper<'_> {
    /// Runs the smallest run of the most frequent failures again for its files. Returns their folders by signature.
    pub(crate) fn keep<'n>(
        &self,
        summary: &Summary,
        named: impl Fn(&Witness) -> &'n Named,
    ) -> BTreeMap<String, String> {
        let mut failures: Vec<&Failure> =
            summary.failures.values().filter(|one| one.witness.fingerprint.is_some()).collect();
        failures.sort_by_key(|failure| std::cmp::Reverse(failure.count));
        let mut folders = BTreeMap::new();
        for Failure { signature, witness, .. } in failures.iter().take(KEPT) {
            if folders.len() >= KEPT_AFTER_SIGNAL && signal_code(self.received).is_some() {
                break;
            }
            let folder = self.dir.join(witness.folder());
            match self.write_files(named(witness), witness.seed, &folder) {
                Ok(()) => {
                    folders.insert(signature.clone(), folder.display().to_string());
                }
                Err(error) => eprintln!("trial: cannot keep the files of a failed run: {error}"),
            }
        }
        folders
    }

    fn write_files(&self, named: &Named, seed: u64, folder: &Path) -> std::io::Result<()> {
        let _ = std::fs::remove_dir_all(folder);
        let options = Options { history: Some(folder.join(check::HISTORY)), ..named.options(self.bug) };
        let scenario = named.for_seed(seed);
        let (report, checkpoints) = crate::run::run_traced(&scenario, seed, &options);
        recorded::save(&report, &checkpoints, &scenario, None, folder)
    }
}
