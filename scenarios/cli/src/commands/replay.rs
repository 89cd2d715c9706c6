//! `trial replay`.

use super::recorded::{Recorded, folder_of};
use super::{STALE, color};
use crate::cli::{BrokerArgs, Common, ReplayArgs, parse_time};
use scenarios_application::outside::Finished;
use scenarios_runner::run::Options;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// Runs a recorded run again. With another build, says where the two start to differ.
pub(super) fn replay(args: &ReplayArgs, common: &Common) -> Result<ExitCode, ExitCode> {
    let (folder, at) = moment_of(&args.run);
    let folder = folder_of(&folder);
    let until = args.until.or(at);
    let mut recorded = Recorded::load(&folder)?;
    let typed = BrokerArgs { kafka: args.kafka.clone(), tuning: args.tuning.clone(), ..BrokerArgs::default() };
    recorded.choose_broker(("replay", &folder), typed)?;
    if until.is_some() && recorded.has_guests() {
        return Err(super::refuse("--until and @TIME do not apply to a run with a command"));
    }
    let application = recorded.application(("replay", &folder), &args.users, (&args.programs, &args.command))?;
    let Finished { report, checkpoints, .. } = recorded.spec(application, until)?.run(&Options::default());
    super::run::print(&report, common, color(common));
    if let Some(until) = until.filter(|_| !common.quiet) {
        eprintln!(
            "note: clients and faults ended at {}, so what follows is not the recorded run",
            reports::text::moment(until)
        );
    }
    // A shorter run ends differently by definition.
    let Some(how) = recorded.difference(&report, &checkpoints).filter(|_| until.is_none()) else {
        return Ok(ExitCode::from(report.exit_code()));
    };
    eprintln!("trial: this is not the recorded run: {how}");
    let causes = recorded.causes(&report);
    for cause in &causes {
        eprintln!("       {}", broker_types::OneLine(cause));
    }
    if causes.is_empty() || scenarios_program::version::commit() != Some(recorded.commit()) {
        eprintln!(
            "       the seed is only valid for the build that wrote {} (commit {})",
            folder.display(),
            recorded.commit()
        );
    }
    Ok(ExitCode::from(STALE))
}

/// Splits `FOLDER@12.3s`.
fn moment_of(run: &Path) -> (PathBuf, Option<Duration>) {
    let text = run.to_string_lossy();
    let parts = text.rsplit_once('@').filter(|_| !run.exists());
    match parts.and_then(|(folder, at)| Some((folder, parse_time(at).ok()?))) {
        Some((folder, at)) => (folder.into(), Some(at)),
        None => (run.to_owned(), None),
    }
}
