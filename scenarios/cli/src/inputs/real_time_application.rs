//! The scenario and the service of an application that runs in real time, for `serve` and `hunt`.

use super::input_records::{check_partitions, copy_flags, goal};
use super::selection::load_scenario_for;
use super::settings::Settings;
use crate::arguments::{ApplicationArgs, Common, SettingArgs};
use scenarios_application::real_time::Service;
use scenarios_application::{Goal, add_defaults, extend_retention};
use scenarios_campaign::engine::watch_signals;
use scenarios_file::{ClientKind, ExpectedVerdict, Scenario};
use scenarios_program::{Error, Result};
use std::time::{Duration, SystemTime};

/// The cluster without a scenario. Its links are as fast as a loopback interface.
const HEALTHY: &str = r#"
name = "serve"
[cluster]
config = { "default.replication.factor" = 3, "min.insync.replicas" = 2 }
[network]
latency = "20us..100us"
send-buffer = "4MiB"
"#;

/// What that cluster gets if there is only a page to look at.
const DEMO: &str = r#"
[[topic]]
name = "demo"
partitions = 3
[[workload]]
produce = { topic = "demo", clients = 1, rate = "10/s" }
[[workload]]
consume = { topic = "demo", group = "readers", members = 1 }
"#;

pub(crate) struct Prepared {
    pub(crate) scenario: Scenario,

    /// It has no command yet.
    pub(crate) service: Service,
}

/// What the command line asks for.
pub(crate) struct Request<'a> {
    pub(crate) scenario: Option<&'a str>,
    pub(crate) application: &'a ApplicationArgs,
    pub(crate) settings: &'a SettingArgs,
    pub(crate) check: Option<&'a str>,
    /// The default of `--time-limit`.
    pub(crate) time_limit: Duration,
    pub(crate) keeps_workloads: bool,
    pub(crate) is_hunt: bool,
}

impl Request<'_> {
    pub(crate) fn prepare(&self, common: &Common) -> Result<Prepared> {
        let Request { application, settings, check, keeps_workloads, .. } = *self;
        let mut scenario = match self.scenario {
            Some(named) => load_scenario_for(ClientKind::Outside, named, common.is_colored())?.scenario,
            None if keeps_workloads => [HEALTHY, DEMO].concat().parse().expect("it is valid"),
            None => healthy(),
        };
        replace_workloads(&mut scenario, self.scenario, keeps_workloads);
        let goal = goal(application, check.is_some(), false)?;
        add_defaults(&mut scenario, &application.topic, &goal, application.max_bytes());
        extend_retention(&mut scenario, &goal, end_of_year_ms());
        check_topics(&scenario, &goal)?;
        if settings.broker.kafka.is_some() || settings.broker.derive_facts {
            return Err(Error::usage("--kafka and --derive-facts do not apply in real time; use `run` or `hunt`"));
        }
        settings.broker.refuse_with_system(&[(true, "an application")])?;
        let settings = if self.is_hunt { Settings::read_for_hunt(settings, None) } else { Settings::read(settings) };
        settings?.apply(self.scenario.unwrap_or("serve"), &mut scenario, None)?;

        let service = Service {
            port: 0,
            tls: false,
            users: Vec::new(),
            command: None,
            keeps_output: false,
            restarts: application.restarts.unwrap_or(0),
            time_limit: application.time_limit.unwrap_or(self.time_limit),
            max_bytes: application.max_bytes(),
            goal,
            check: check.map(str::to_owned),
            copy_flags: copy_flags(application),
            signal: watch_signals(),
        };
        Ok(Prepared { scenario, service })
    }
}

/// A time at most a year from now. The present time would give each shard of a hunt a different scenario.
#[allow(clippy::disallowed_methods, reason = "these clients run in real time")]
fn end_of_year_ms() -> i64 {
    const YEAR_MS: u128 = 365 * 86_400_000;
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis().next_multiple_of(YEAR_MS)).unwrap_or(i64::MAX)
}

/// The cluster of a command without a scenario.
pub(crate) fn healthy() -> Scenario {
    HEALTHY.parse().expect("it is valid")
}

/// Removes the workloads of a scenario unless it `keeps_workloads`, and the verdict that it expects of them. The marks
/// and deadlines of a built-in scenario depend on its workloads too, but those in the user's file still have to hold.
pub(crate) fn replace_workloads(scenario: &mut Scenario, named: Option<&str>, keeps_workloads: bool) {
    if scenario.workloads.is_empty() {
        return;
    }
    let expect = &mut scenario.expect;
    expect.verdict = ExpectedVerdict::Pass;
    expect.checks.clear();
    if !named.is_some_and(super::selection::is_file) {
        expect.marks.clear();
        expect.by.clear();
    }
    (scenario.tags, scenario.question) = Default::default();
    scenario.workloads.retain(|_| keeps_workloads);
}

pub(crate) fn check_topics(scenario: &Scenario, goal: &Goal) -> Result<()> {
    goal.feed().into_iter().try_for_each(|feed| check_partitions(scenario, feed))?;

    // The grammar knows which names and sizes are valid.
    let errors =
        scenarios_file::parse_for(ClientKind::Outside, "", &scenario.to_toml()).err().map(|errors| errors.errors);
    let Some(error) = errors.iter().flatten().next() else { return Ok(()) };
    let why = Vec::from_iter([&error.message].into_iter().chain(&error.help).cloned()).join("; ");
    Err(Error::Usage(format!("--feed, --topic or --copies: {why}")))
}
