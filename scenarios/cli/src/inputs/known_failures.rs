//! `--baseline` and `--accept`.

use super::settings::{read_file, software_of};
use crate::arguments::{BaselineArgs, BrokerArgs, CampaignArgs};
use broker_types::OneLine;
use scenarios_campaign::baseline::{Accepted, KnownFailures};
use scenarios_file::Tuning;
use scenarios_program::{Error, Result};

/// The failures that the file of `--accept` lists.
pub(crate) fn accepted(args: &CampaignArgs) -> Result<KnownFailures> {
    let mut known = KnownFailures::default();
    if let Some(path) = &args.accept {
        let text = read_file(path).and_then(|bytes| user_text::decode(&bytes).map_err(std::io::Error::other));
        let parsed = text.map_err(|error| error.to_string()).and_then(|text| Accepted::parse(&text));
        known.accepted = parsed.map_err(|why| Error::invalid_file(path, OneLine(why)))?;
    }
    Ok(known)
}

/// Makes the baseline the default of `--changes-since`. It is part of each run's command, because watched methods change a run.
pub(crate) fn watch_changes(args: &BaselineArgs, tested: &mut BrokerArgs) {
    if tested.tuning.changes_since.is_none() && !tested.tuning.no_agent {
        tested.tuning.changes_since.clone_from(&args.version);
    }
}

/// The accepted failures, and the baseline of the `tested` Kafka.
pub(crate) fn read(campaign: &CampaignArgs, args: &BaselineArgs, tested: &BrokerArgs) -> Result<KnownFailures> {
    let mut known = accepted(campaign)?;
    let Some((baseline, first)) = args.version.as_ref().zip(tested.kafka.as_ref()) else { return Ok(known) };

    // It takes the place of the version that would get the patches.
    let mut tuning: Tuning = tested.tuning.clone().into();
    // A step at a changed line must hit both builds, or the comparison would blame the patch for that step's effects.
    tuning.tested = Some((tuning.upgrade_to.clone().unwrap_or(first.clone()), std::mem::take(&mut tuning.patches)));
    tuning = Tuning { changes_since: None, record_branches: false, mutant: None, ..tuning };
    let first = if tuning.upgrade_to.is_some() { first } else { baseline };
    tuning.upgrade_to = tuning.upgrade_to.map(|_| baseline.clone());
    let software = software_of(first, &tuning, tested.cold_jvm, &Default::default())
        .map_err(|error| super::settings::unavailable("--baseline", error))?;

    known.baseline = Some(software);
    Ok(known)
}
