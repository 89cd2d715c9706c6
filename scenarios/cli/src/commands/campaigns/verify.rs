//! `trial verify`.

use crate::arguments::values::parse_limit;
use crate::arguments::{BaselineArgs, BrokerArgs, CampaignArgs, Common};
use crate::inputs::selection::selected_bug;
use crate::inputs::{known_failures, settings};
use checker::Requirements;
use clap::Args;
use scenarios_apache::Apache;
use scenarios_campaign::engine::Campaign;
use scenarios_campaign::plan::Plan;
use scenarios_campaign::sources::verify::{Index, ReleaseSuite, outcomes_folder};
use scenarios_file::Software;
use scenarios_program::{Error, Result};
use std::sync::Arc;
use std::time::Duration;

/// The time for shrinking without `--time`, because the whole suite takes only a few minutes.
const SHRINK_TIME: Duration = Duration::from_secs(60);
/// The same for a broker that a file describes, each of whose runs takes seconds.
const SYSTEM_SHRINK_TIME: Duration = Duration::from_secs(300);

#[derive(Args, Debug, Clone)]
pub(crate) struct VerifyArgs {
    /// Starts no more runs after this time. An unfinished release suite is inconclusive. If the suite finishes early,
    /// the remaining time goes to generated scenarios.
    #[arg(long, value_name = "TIME", default_value = "none", value_parser = parse_limit_or_none, env = "TRIAL_TIME")]
    time: std::option::Option<Duration>,
    /// Passes only if the runs cover every changed line and branch of Apache Kafka.
    #[arg(long, requires = "kafka")]
    all_changes: bool,
    #[command(flatten)]
    campaign: CampaignArgs,
    #[command(flatten)]
    baseline: BaselineArgs,
    /// Enables a planted bug (see `trial bugs list`). Requires the `cargo museum` build.
    #[arg(long, value_name = "ID", env = "TRIAL_BUG")]
    bug: Option<String>,
    #[command(flatten)]
    waivers: crate::arguments::WaiverArgs,
    #[command(flatten)]
    broker: BrokerArgs,
}

fn parse_limit_or_none(text: &str) -> Result<Option<Duration>, String> {
    (text != "none").then(|| parse_limit(text)).transpose()
}

pub(crate) fn verify(mut args: VerifyArgs, common: &Common) -> Result<Requirements> {
    args.broker.refuse_with_system(&[
        (args.baseline.version.is_some(), "--baseline"),
        (args.bug.is_some(), "--bug"),
        (args.all_changes, "--all-changes"),
    ])?;
    known_failures::watch_changes(&args.baseline, &mut args.broker);
    let baseline = args.baseline.version.as_ref();
    let is_unchanged = is_unchanged(&args);
    let mut broker = BrokerArgs { cold_jvm: args.broker.cold_jvm || is_unchanged, ..args.broker.clone() };

    // Shards must agree on their runs, so none may use the index of branches that its machine has recorded.
    let has_index = args.campaign.shard.is_none()
        && !is_unchanged
        && broker.tuning.upgrade_to.is_none()
        && broker.system().is_none();
    let indexed = if has_index { baseline.or(broker.kafka.as_ref()).cloned() } else { None };
    broker.tuning.record_branches |= baseline.is_some() && indexed.as_deref().is_some_and(Index::is_missing_for);

    let software = settings::software(&broker)?;
    if !common.quiet {
        note_unreached_changes(&software, &broker);
    }
    let build = scenarios_program::version::build().map_err(Error::machine)?;
    let mut known_failures = known_failures::read(&args.campaign, &args.baseline, &broker)?;
    known_failures.cache = known_failures.baseline.as_ref().and_then(|baseline| outcomes_folder(&build, baseline));

    let mut suite = suite(&args, &software, indexed.as_deref().map(Index::cached).unwrap_or_default())?;
    if let Some(software) = &known_failures.baseline
        && baseline == broker.tuning.changes_since.as_ref()
    {
        suite.watch_removed_conditions(software);
    }
    let tested = match software {
        Software::BuiltIn { .. } => None,
        Software::Apache(_) => Some(format!(", for Apache Kafka {}", software.identity())),
        Software::Described(_) => Some(format!(", for {}", software.identity())),
    };
    let against = known_failures.baseline.iter().map(|baseline| format!(", against {}", baseline.identity()));
    suite.build = [build].into_iter().chain(tested).chain(against).collect();
    suite.needs_all_changes = args.all_changes;
    suite.is_unchanged = is_unchanged;
    suite.indexed = if broker.tuning.record_branches { indexed } else { None };

    let runs = if is_unchanged { Some(0) } else { args.time.is_none().then(|| suite.needed()) };
    let plan = Plan { runs, bug: suite.bug, ..args.campaign.plan(suite.scenarios()) };
    let mut options = args.campaign.options(args.time, true, known_failures, common);
    if args.time.is_none() {
        options.shrink_time = options.shrink_time.and(match &software {
            // On Apache Kafka, a few candidates cost as much as the verdict.
            Software::Apache(_) => None,
            Software::Described(_) => Some(SYSTEM_SHRINK_TIME),
            Software::BuiltIn { .. } => Some(SHRINK_TIME),
        });
    }
    Campaign { plan, source: Arc::new(suite), options }.run()
}

/// The runs would show this only at their end.
fn note_unreached_changes(software: &Software, broker: &BrokerArgs) {
    let Some(agent) = software.agent() else { return };
    let Some(older) = broker.tuning.changes_since.as_ref().or(broker.kafka.as_ref()) else { return };
    if let Some(unreached) = Index::unreached(older, &agent.former_places) {
        eprintln!("note: in {older}, no scenario of the suite has reached this changed code: {unreached}");
        eprintln!("      To test it, write a scenario. `trial scenario new` prints one to start from.");
    }
}

/// Whether the tested Kafka has the bytecode of its baseline. This needs no warm JVM, which takes a minute.
fn is_unchanged(args: &VerifyArgs) -> bool {
    let tuning = &args.broker.tuning;
    let is_compared = args.baseline.version.is_some() && args.baseline.version == tuning.changes_since;
    if !is_compared || tuning.upgrade_to.is_some() {
        return false;
    }
    let kafka = args.broker.kafka.as_ref().and_then(|given| Apache::find(given, &tuning.clone().into()).ok());
    kafka.is_some_and(|kafka| kafka.agent.as_ref().is_some_and(|agent| agent.is_unchanged))
}

fn suite(args: &VerifyArgs, software: &Software, index: Index) -> Result<ReleaseSuite> {
    let CampaignArgs { campaign, accept, .. } = &args.campaign;
    let bug = selected_bug(args.bug.as_deref())?;
    let mut suite = ReleaseSuite::new(software, index, *campaign, bug);
    if suite.needed() == 0 {
        return Err(Error::NothingSelected("this broker can run none of the scenarios".to_owned()));
    }
    suite.waive(&args.waivers.waive);
    if accept.is_some() || args.baseline.version.is_some() {
        suite.run_to_end();
    }
    Ok(suite)
}
