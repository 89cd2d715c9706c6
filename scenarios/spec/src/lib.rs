//! One value describes a run. Commands build it, workers get it, folders store it, and "Run again" is printed from it.

mod command;
mod dependencies;
mod encoding;
mod filter;
pub mod folder;
mod overtime;

mod reference;
mod software;
pub mod stored;

pub use command::MUSEUM;
pub use software::{node_software, refusals};

use broker_planted::Bug;
use reports::RunReport;
use scenarios_application::real_time::{Addresses, Service, serve};
use scenarios_application::simulated::Application;
use scenarios_application::simulated::run;
use scenarios_application::{ExternalClients, Finished, Recording};
use scenarios_file::{ClientKind, Scenario, Software};
use scenarios_host::machine::Machine;
use scenarios_runner::logs;
use scenarios_runner::phases::{Options, Workloads, run_with};
use scenarios_system::brokers::SystemNodes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// All that decides a run. Its encoding has passwords and commands, so it is only for the pipe to a worker.
#[derive(Clone, Serialize, Deserialize)]
pub struct RunSpec {
    /// What the command line calls it: a name in the catalog, a file, or the folder of a recording.
    pub named: String,
    /// With the choice of its broker.
    #[serde(with = "encoding::scenario")]
    pub scenario: Scenario,
    /// Arguments such as `--set`. The scenario already has their effect.
    pub settings: Vec<String>,
    /// The scenario already has its power loss.
    pub crash_point: Option<u32>,
    pub seed: u64,
    pub clients: ClientSpec,
    #[serde(with = "encoding::bug")]
    pub bug: Option<Bug>,
    /// See [`Options::until`].
    pub until: Option<Duration>,
    /// See [`Options::from_wire`].
    pub from_wire: bool,
    /// What its guests see. Only a replay has another one than this machine.
    #[serde(skip)]
    pub machine: Machine,
}

/// Who uses the cluster. A worker takes only the first two.
#[derive(Clone, Serialize, Deserialize)]
pub enum ClientSpec {
    Workloads,
    Simulated(Arc<Application>),
    #[serde(skip)]
    RealTime(Arc<Service>),
    /// What clients in real time have sent in an earlier run.
    #[serde(skip)]
    Recorded(Arc<Recording>),
}

impl From<Option<Arc<Application>>> for ClientSpec {
    fn from(application: Option<Arc<Application>>) -> Self {
        application.map_or(ClientSpec::Workloads, ClientSpec::Simulated)
    }
}

impl ClientSpec {
    pub fn kind(&self) -> ClientKind {
        match self {
            ClientSpec::Workloads => ClientKind::Own,
            ClientSpec::Simulated(application) => ClientKind::Guests(application.options.instances),
            ClientSpec::RealTime(_) | ClientSpec::Recorded(_) => ClientKind::Outside,
        }
    }
}

impl RunSpec {
    /// A scenario with its workloads.
    pub fn new(named: &str, scenario: Scenario, seed: u64) -> Self {
        RunSpec {
            named: named.to_owned(),
            scenario,
            settings: Vec::new(),
            crash_point: None,
            seed,
            clients: ClientSpec::Workloads,
            bug: None,
            until: None,
            from_wire: false,
            machine: Machine::default(),
        }
    }

    /// Adds a power loss at this point of the disks' work. It changes what follows, so the file's own steps, marks and conditions
    /// are no longer required. The power loss tests the broker and may lose records, unless the run has the user's
    /// settings or application.
    pub fn add_crash_point(&mut self, nth: u32) {
        let has_settings = self.settings.iter().any(|flag| flag == "--config" || flag == "--set");
        if !has_settings && matches!(self.clients, ClientSpec::Workloads) {
            self.scenario.expect.allow_losses();
        }
        self.scenario.add_crash_point(nth);
        self.crash_point = Some(nth);
    }

    /// Adds crashes at these `changed-line` events.
    pub fn add_crashes_at_change(&mut self, visits: &[u32]) {
        self.settings.extend(self.scenario.add_crashes_at_change(visits));
    }

    /// Runs it. Of `options`, only those count that the spec does not have. In real time, `ready` is called when clients can connect.
    ///
    /// # Errors
    /// The machine has no port, file or thread for a run in real time.
    pub fn try_run(&self, options: &Options, ready: &dyn Fn(&Addresses)) -> Result<Finished, String> {
        let with_reference = self.with_reference(options)?;
        let spec = with_reference.as_ref().unwrap_or(self);
        let mut finished = spec.grant_overtime(spec.run_as_it_is(options, ready)?, options)?;
        // The verdict can have repeated the run without faults, and a replay needs the files of that run too.
        with_reference.iter().for_each(|spec| finished.machine.include(&spec.machine.files()));
        if !matches!(self.clients, ClientSpec::Workloads) || self.scenario.cluster.software.runs_as_guests() {
            filter::report(&mut finished.report);
        }
        Ok(finished)
    }

    fn without_inspectors(&self) -> Self {
        let mut twin = self.clone();
        twin.machine.inspectors = None;
        twin
    }

    fn run_as_it_is(&self, options: &Options, ready: &dyn Fn(&Addresses)) -> Result<Finished, String> {
        let RunSpec { ref scenario, seed, bug, until, from_wire, .. } = *self;
        let options = &Options { bug, until, from_wire, ..options.clone() };
        let machine = self.machine.fork();
        let log = match scenario.cluster.software {
            Software::Apache(_) => options
                .guest_logs
                .as_ref()
                .and_then(|folder| logs::create(&folder.join(logs::KAFKA_LOG), &options.status.write_errors)),
            Software::BuiltIn { .. } | Software::Described(_) => None,
        };
        let software = || node_software(&scenario.cluster.software, log, machine.clone());

        let mut finished = match &self.clients {
            ClientSpec::Workloads => match &scenario.cluster.software {
                Software::BuiltIn { .. } | Software::Apache(_) => {
                    run_with(scenario, seed, options, software(), Arc::new(Workloads), scenarios_requests::WORKLOADS)
                        .into()
                }
                Software::Described(system) => {
                    SystemNodes::new(system, machine.clone()).run_scenario(scenario, seed, options).into()
                }
            },
            ClientSpec::Simulated(application) => run::run(application, scenario, seed, options, software(), &machine),
            ClientSpec::RealTime(service) => {
                serve(scenario, seed, options, software(), Service::clone(service), ready)?
            }
            ClientSpec::Recorded(recording) => {
                let clients = ExternalClients::replay(Recording::clone(recording), until, &scenario.expect.waive);
                run_with(scenario, seed, options, software(), clients, scenarios_requests::WORKLOADS).into()
            }
        };
        finished.report.reproduce = self.command();
        Ok(Finished { machine, ..finished })
    }

    /// The same for a run that is not in real time.
    pub fn run(&self, options: &Options) -> Finished {
        self.try_run(options, &|_| {}).expect("only a run in real time needs the machine")
    }
}

/// The options for a further run of a seed, of which only the verdict counts. Its progress keeps a worker's watchdog quiet.
fn without_output(options: &Options) -> Options {
    let Options { workloads, status, .. } = options.clone();
    Options { workloads, status, without_observations: true, ..Options::default() }
}

/// Runs a scenario with its workloads.
#[must_use]
pub fn run(scenario: &Scenario, seed: u64, options: &Options) -> RunReport {
    let Options { ref named, bug, until, from_wire, .. } = *options;
    let named = if named.is_empty() { &scenario.name } else { named };
    RunSpec { bug, until, from_wire, ..RunSpec::new(named, scenario.clone(), seed) }.run(options).report
}
