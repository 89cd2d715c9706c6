//! Guests and programs in real time as the clients of a run.

use super::{sender, traffic};
use crate::{ExternalClients, MAX_TIME_LIMIT, feeder};
use broker_env::Task;
use broker_types::WallTime;
use futures_util::future::{Either, LocalBoxFuture, select};
use scenarios_runner::cluster::mailbox::Instance;
use scenarios_runner::faults::Faults;
use scenarios_runner::faults::nemesis::Schedule;
use scenarios_runner::history::START;
use scenarios_runner::phases::{Clients, Judged, Seen, Setup};
use scenarios_runner::workloads::Scene;
use scenarios_system::Role;
use sim::{HostId, World};
use std::sync::Arc;

impl Clients for ExternalClients {
    fn follow_scenario(&self) -> bool {
        false
    }

    /// The world begins at their date, and lasts as long as they need.
    fn adapt(&self, config: &mut sim::Config) {
        config.clock.start = WallTime(self.plan.wall_ms.saturating_sub(i64::try_from(START.as_millis()).unwrap_or(0)));
        config.poll_limit = None;
        config.time_limit = config.time_limit.map(|limit| limit + MAX_TIME_LIMIT);
    }

    fn ports(&self) -> &[u16] {
        &self.plan.ports
    }

    fn add_hosts(self: Arc<Self>, world: &World, scene: &Scene) -> Vec<HostId> {
        // Such a process stands for the kernel. The bridge starts the guests in it.
        let instances = self.members().iter().map(|member| Instance {
            host: world.add_node(&member.name, Arc::new(|_, _| Box::pin(std::future::pending()))),
            name: member.name.clone(),
            service: member.service.clone(),
            is_spared: matches!(member.role, Role::Once | Role::Check),
            has_process: false,
        });
        let instances = instances.collect();
        scene.shared.mailbox(|mailbox| mailbox.instances = instances);
        vec![add_outside_host(world, scene, self)]
    }

    fn work<'a>(&'a self, setup: &'a Setup, schedule: Schedule) -> LocalBoxFuture<'a, Result<Faults<'a>, String>> {
        Box::pin(async move {
            let mut feeding = feeder::fill(setup, self).await?;
            if let Some(requests) = self.plan.goal.requests() {
                feeding = Box::pin(sender::send(setup, self, requests));
            }
            let working = std::pin::pin!(traffic::run(setup, schedule, self));
            match select(working, feeding).await {
                Either::Left((faults, _)) => Ok(faults),
                Either::Right(((), working)) => Ok(working.await),
            }
        })
    }

    /// If the cluster never got ready, the event loop still waits.
    fn close(&self) {
        drop(self.take_source());
    }

    fn judge(&self, seen: &Seen<'_>, cluster_failed: bool) -> Judged {
        self.verdict(seen, cluster_failed)
    }
}

/// Adds the host of all outside clients, without starting it.
fn add_outside_host(world: &World, scene: &Scene, clients: Arc<ExternalClients>) -> HostId {
    let host = world.add_node("application", Arc::new(|_, _| Box::pin(async {})));
    let (own, scene) = (world.clone(), scene.clone());
    let boot = move |env, _| -> Task {
        let bridge = super::run(own.clone(), (host, env), scene.clone(), clients.clone());
        let scene = scene.clone();
        Box::pin(async move {
            bridge.await;
            scene.shared.client_done();
            std::future::pending::<()>().await;
        })
    };
    world.set_boot(host, Arc::new(boot));
    host
}
