//! `--baseline` and `--accept`.

use super::settings::{read_file, refuse, software_of};
use crate::arguments::{BrokerArgs, GateArgs};
use crate::commands::INVALID_FILE;
use scenarios_campaign::baseline::{Accepted, Gate};
use scenarios_file::Tuning;
use std::path::Path;
use std::process::ExitCode;

fn read_accepted(path: &Path) -> Result<Accepted, String> {
    let bytes = read_file(path).map_err(|error| error.to_string())?;
    if bytes.contains(&0) {
        return Err("it is UTF-16 or binary; save it as UTF-8".to_owned());
    }
    Accepted::parse(&String::from_utf8_lossy(&bytes))
}

impl GateArgs {
    /// Whether some failures may be tolerated.
    pub(crate) fn is_given(&self) -> bool {
        self.baseline.is_some() || self.accept.is_some()
    }
}

/// Makes the baseline the default of `--changes-since`. It is part of each run's command, because watched methods change a run.
pub(crate) fn watch_changes(args: &GateArgs, tested: &mut BrokerArgs) {
    if tested.tuning.changes_since.is_none() && !tested.tuning.no_agent {
        tested.tuning.changes_since.clone_from(&args.baseline);
    }
}

/// # Errors
/// The exit code, after the error was printed.
pub(crate) fn read(args: &GateArgs, tested: &BrokerArgs) -> Result<Gate, ExitCode> {
    let accepted = args
        .accept
        .as_deref()
        .map(|path| read_accepted(path).map_err(|why| refuse(&path.display().to_string(), &[why], INVALID_FILE)));
    let mut gate = Gate::default();
    gate.accepted = accepted.transpose()?.unwrap_or_default();
    let Some((baseline, first)) = args.baseline.as_ref().zip(tested.kafka.as_ref()) else { return Ok(gate) };

    // It takes the place of the version that would get the patches.
    let mut tuning: Tuning = tested.tuning.clone().into();
    // A step at a changed line must hit both builds, or the comparison would blame the patch for that step's effects.
    tuning.tested = Some((tuning.upgrade_to.clone().unwrap_or(first.clone()), std::mem::take(&mut tuning.patches)));
    tuning = Tuning { changes_since: None, record_branches: false, mutant: None, ..tuning };
    let first = if tuning.upgrade_to.is_some() { first } else { baseline };
    tuning.upgrade_to = tuning.upgrade_to.map(|_| baseline.clone());
    let software = software_of(first, &tuning, tested.cold_jvm, &Default::default())
        .map_err(|error| super::settings::unavailable("--baseline", error))?;

    gate.baseline = Some(software);
    Ok(gate)
}
