//! A Kafka-compatible broker and its dependencies as the cluster of a run. Our workloads are its clients.
//!
//! | module | job |
//! |---|---|
//! | `description` | reads the file of `--kafka`, and learns the rest from a run without faults |
//! | `supervisor` | starts the process of each host, and starts it again when it exits |
//! | `dependency_faults` | carries out the faults of the hosts that are not brokers |

mod dependency_faults;
mod description;
mod supervisor;

pub use description::describe;

use crate::date::Date;
use crate::log::printed_output::Printing;
use crate::log::{Conversations, ProcessLog, SharedLog};
use crate::{Deployment, Role};
use broker_env::Task;
use broker_types::WallTime;
use futures_util::future::LocalBoxFuture;
use reports::RunReport;
use reports::guests::Guests;
use scenarios_file::{BrokerSystem, Scenario};
use scenarios_host::machine::Machine;
use scenarios_runner::black_box;
use scenarios_runner::cluster::mailbox::Instance;
use scenarios_runner::cluster::{Behavior, NodeSoftware, NodeStart};
use scenarios_runner::faults::Faults;
use scenarios_runner::faults::nemesis::Schedule;
use scenarios_runner::history::START;
use scenarios_runner::logs;
use scenarios_runner::observers::node_failures::Failure;
use scenarios_runner::phases::{Clients, Judged, Options, Seen, Setup, Workloads, run_with};
use scenarios_runner::workloads::Scene;
use sim::trace::Checkpoint;
use sim::{HostId, World};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use supervisor::Supervisor;

/// The services of one run.
pub struct SystemNodes {
    system: Arc<BrokerSystem>,
    deployment: Arc<Deployment>,
    log: SharedLog,
    state: Mutex<State>,
}

/// What a run of a described broker leaves.
pub struct BrokerRun {
    pub report: RunReport,
    pub checkpoints: Vec<Checkpoint>,
    /// What the services have printed.
    pub log: Vec<u8>,
}

#[derive(Default)]
struct State {
    /// Only while the world exists, because it refers to that world.
    supervisor: Option<Arc<Supervisor>>,
    failures: Vec<Failure>,
    versions: BTreeMap<i16, i16>,
    /// The messages between hosts during the traffic.
    conversations: Conversations,
}

impl SystemNodes {
    pub fn new(system: &Arc<BrokerSystem>, machine: Machine) -> Arc<Self> {
        let decoded = serde_json::from_str(&system.services.0).expect("this program has encoded them");
        let deployment = Arc::new(Deployment { machine, ..decoded });
        let log = SharedLog::new(Arc::new(Mutex::new(ProcessLog::default())));
        Arc::new(SystemNodes { system: system.clone(), deployment, log, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a scenario with its workloads.
    pub fn run_scenario(self: &Arc<Self>, scenario: &Scenario, seed: u64, options: &Options) -> BrokerRun {
        let Self { deployment, system, .. } = &**self;
        deployment.register_secrets();
        let mut output = Printing::new(&deployment.members);
        output.file = options
            .guest_logs
            .as_ref()
            .and_then(|folder| logs::create(&folder.join(logs::COMMAND_LOG), &options.status.write_errors));
        self.log.with(|log| log.output = output);
        let (mut report, checkpoints) =
            run_with(scenario, seed, options, self.clone(), self.clone(), scenarios_requests::WORKLOADS);

        let processes = self.log.with(std::mem::take);
        let mut guests = Guests {
            instances: deployment.members.len() as u32,
            notices: processes.notices.texts(false),
            has_forced_switch: processes.notices.has_forced_switch,
            events: processes.events,
            ..Guests::default()
        };
        // Such a run is not stored.
        if !options.without_observations {
            guests.inputs = deployment.inputs(&processes.notices.files);
        }
        let log = processes.output.finish(&mut guests);
        report.run.guests = Some(guests);
        report.run.nodes = scenario.cluster.broker_ids().map(|id| (id, system.broker(id).name.clone())).collect();
        deployment.compose.differences.report_for_brokers(&mut report);
        BrokerRun { report, checkpoints, log }
    }
}

impl NodeSoftware for SystemNodes {
    fn behavior(&self) -> &Behavior {
        &Behavior::BLACK_BOX
    }

    fn refusals(&self, scenario: &Scenario) -> Vec<String> {
        black_box::refusals(&self.system, scenario)
    }

    fn run(self: Arc<Self>, start: NodeStart) -> Task {
        let supervisor = self.state().supervisor.clone().expect("the hosts are added before any of them runs");
        Box::pin(async move { supervisor.run_broker(&start, &|failure| self.state().failures.push(failure)).await })
    }

    fn take_failures(&self) -> Vec<Failure> {
        std::mem::take(&mut self.state().failures)
    }
}

impl Clients for SystemNodes {
    fn follow_scenario(&self) -> bool {
        true
    }

    /// The setups have written files before this date, and nothing is known about the work of an idle broker.
    fn adapt(&self, config: &mut sim::Config) {
        let start = i64::try_from(START.as_millis()).unwrap_or(0);
        config.clock.start = WallTime(Date::default_for(None).millis.saturating_sub(start));
        config.poll_limit = None;
    }

    fn add_hosts(self: Arc<Self>, world: &World, scene: &Scene) -> Vec<HostId> {
        let instances = self.deployment.members.iter().map(|member| {
            let of_broker = world.find(&member.name);
            Instance {
                host: of_broker.unwrap_or_else(|| world.add_node(&member.name, Arc::new(|_, _| Box::pin(async {})))),
                name: member.name.clone(),
                service: member.service.clone(),
                is_spared: of_broker.is_some() || member.role == Role::Once,
                has_process: true,
            }
        });
        let instances = Vec::from_iter(instances);
        let hosts = Vec::from_iter(instances.iter().map(|instance| instance.host));
        let scenario = scene.shared.settings(|settings| settings.scenario.clone());
        scene.shared.mailbox(|mailbox| {
            mailbox.instances = instances;
            mailbox.scenario = scenario;
            mailbox.has_schedule = true;
        });

        let supervisor = Supervisor::new(world, scene, &self.deployment, &self.log, hosts);
        supervisor.start_dependencies(&self.system);
        self.state().supervisor = Some(supervisor);
        Vec::new()
    }

    fn work<'a>(&'a self, setup: &'a Setup, schedule: Schedule) -> LocalBoxFuture<'a, Result<Faults<'a>, String>> {
        Box::pin(async move {
            let world = &setup.cluster.world;
            let shared = &setup.scene.shared;
            self.state().versions = shared.mailbox(|mailbox| mailbox.api_versions.clone()).unwrap_or_default();
            setup.admin.go("faults of dependencies", dependency_faults::follow(world.clone(), shared.clone()));
            self.log.with(|log| log.conversations.clear());

            let faults = Workloads.work(setup, schedule).await;
            let name = |index: usize| self.deployment.members[index].name.clone();
            let counts = self.log.with(|log| log.conversations.clone()).into_iter();
            self.state().conversations = counts.map(|(ends, counts)| ((name(ends.0), name(ends.1)), counts)).collect();
            faults
        })
    }

    fn close(&self) {
        self.state().supervisor = None;
    }

    fn judge(&self, seen: &Seen<'_>, _cluster_failed: bool) -> Judged {
        let mut judged = Judged::default();
        self.log.with(|log| {
            log.assertions.judge(&|index| self.deployment.members[index].name.clone(), &mut judged);
            judged.gaps.extend(log.notices.exceeded_limits());
        });
        let untested = [black_box::untested(&self.system), seen.ctx.untested.clone()].concat();
        judged.lines.extend(untested.iter().map(|what| format!("Not tested: {what}.")));
        judged
    }
}
