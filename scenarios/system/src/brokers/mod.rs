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

use super::{Application, Role};
use crate::{ClientSetup, Conversations, Finished, Outside};
use broker_env::Task;
use broker_types::WallTime;
use futures_util::future::LocalBoxFuture;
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
use sim::{HostId, World};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use supervisor::Supervisor;

/// The services of one run.
pub struct SystemNodes {
    system: Arc<BrokerSystem>,
    application: Arc<Application>,
    /// Has their output and their assertions.
    outside: Arc<Outside>,
    state: Mutex<State>,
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
        let application = Arc::new(Application { machine, ..decoded });
        let plan = ClientSetup { max_bytes: application.options.max_bytes, ..ClientSetup::default() };
        let outside = Outside::of_guests(plan, application.clone());
        Arc::new(SystemNodes { system: system.clone(), application, outside, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a scenario with its workloads.
    pub fn run_scenario(self: &Arc<Self>, scenario: &Scenario, seed: u64, options: &Options) -> Finished {
        let Self { application, outside, system, .. } = &**self;
        application.register_secrets();
        outside.activity().output = crate::activity::printed_output::Printing::new(&application.members);
        outside.activity().output.file = options
            .guest_logs
            .as_ref()
            .and_then(|folder| logs::create(&folder.join(logs::COMMAND_LOG), &options.status.write_errors));
        let (mut report, checkpoints) = run_with(scenario, seed, options, self.clone(), self.clone());

        let activity = std::mem::take(&mut *outside.activity());
        let mut guests = Guests {
            instances: application.members.len() as u32,
            notices: activity.notices.texts(false),
            has_forced_switch: activity.notices.has_forced_switch,
            events: activity.events,
            ..Guests::default()
        };
        // Such a run is not stored.
        if !options.without_observations {
            guests.inputs = application.inputs(&activity.notices.files);
        }
        let log = activity.output.finish(&mut guests);
        report.run.guests = Some(guests);
        report.run.nodes = scenario.cluster.broker_ids().map(|id| (id, system.broker(id).name.clone())).collect();
        application.compose.assumptions.iter().for_each(|assumption| report.notes.assume(assumption.clone()));
        Finished { log, ..(report, checkpoints).into() }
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
        config.clock.start = WallTime(self.application.options.date.millis.saturating_sub(start));
        config.poll_limit = None;
    }

    fn add_hosts(self: Arc<Self>, world: &World, scene: &Scene) -> Vec<HostId> {
        let instances = self.application.members.iter().map(|member| {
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

        let supervisor = Supervisor::new(world, scene, &self.outside, hosts);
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
            self.outside.activity().conversations.clear();

            let faults = Workloads.work(setup, schedule).await;
            let name = |index: usize| self.application.members[index].name.clone();
            let counts = self.outside.activity().conversations.clone().into_iter();
            self.state().conversations = counts.map(|(ends, counts)| ((name(ends.0), name(ends.1)), counts)).collect();
            faults
        })
    }

    fn close(&self) {
        self.state().supervisor = None;
    }

    fn judge(&self, seen: &Seen<'_>, _cluster_failed: bool) -> Judged {
        let mut judged = Judged::default();
        let activity = self.outside.activity();
        activity.assertions.judge(&|index| self.application.members[index].name.clone(), &mut judged);
        judged.gaps.extend(activity.notices.exceeded_limits());
        let untested = [black_box::untested(&self.system), seen.ctx.untested.clone()].concat();
        judged.lines.extend(untested.iter().map(|what| format!("Not tested: {what}.")));
        judged
    }
}
