//! Faults of producers, of the members of groups, and of the clients in a rack.

use super::{Due, Faults, Fired};
use crate::cluster::group_members::{Members, PlacedClient};
use crate::history::moment;
use rand_core::Rng;
use reports::FaultKind;
use reports::hit::Client::Workload;
use scenarios_file::Target;
use sim::{HostId, ProcessState};

/// The clients of which a fault hits one.
#[derive(Clone, Copy)]
pub(super) enum Client<'a> {
    /// The members of this group, in turn.
    Member(&'a str),
    /// Those that have written to this topic, drawn from the seed.
    Producer(&'a str),
}

impl Faults<'_> {
    /// One consumer joins, leaves or restarts.
    pub(super) fn change_members(
        &mut self,
        step: &Fired,
        group: &str,
        change: impl FnOnce(&Members, &str) -> Option<String>,
        effect: &str,
    ) {
        let name = change(&self.cluster.shared.members, group);
        let record = self.record_member(step, group, name.as_deref());
        self.records[record].to = Some(self.cluster.world.now());
        if name.is_some() {
            self.count(record, effect);
        }
    }

    pub(super) fn pause_client(&mut self, step: &Fired, client: Client<'_>) {
        let Some((record, host)) = self.choose(step, client) else { return };
        self.pause_host(step, record, host);
    }

    fn pause_host(&mut self, step: &Fired, record: usize, host: HostId) {
        let now = moment(self.cluster.world.now());
        self.cluster.shared.members.paused(&self.cluster.world.name(host), now);
        if self.cluster.world.pause(host) {
            self.record_stop(host);
            self.count(record, "clients paused");
        }
        self.plan_end(step, Due::Resume { record, host });
    }

    pub(super) fn crash_client(&mut self, step: &Fired, client: Client<'_>) {
        let Some((record, host)) = self.choose(step, client) else { return };
        self.stop_host(step, record, host, false);
    }

    fn stop_host(&mut self, step: &Fired, record: usize, host: HostId, loses_power: bool) {
        let world = &self.cluster.world;
        let has_stopped = if loses_power { world.power_loss(host) } else { world.crash(host) };
        if has_stopped {
            self.scene.recorder.crashed(&self.cluster.world.name(host), self.scene.now());
            self.record_stop(host);
            self.count(record, "clients stopped");
        }
        self.plan_end(step, Due::StartClient { record, host });
    }

    fn placed_in(&self, target: &Target) -> Vec<(PlacedClient, HostId)> {
        let Target::Rack(rack) = target else { return Vec::new() };
        let placed = self.cluster.shared.members.placed();
        let in_rack = placed.iter().filter(|client| client.rack == *rack);
        in_rack.filter_map(|client| Some((client.clone(), self.cluster.world.find(&client.name)?))).collect()
    }

    /// The hosts of the clients in a rack. Any other target has none.
    pub(super) fn clients_in(&self, target: &Target) -> Vec<HostId> {
        self.placed_in(target).into_iter().map(|(_, host)| host).collect()
    }

    /// The hosts of the clients in all racks.
    pub(super) fn clients_in_racks(&self) -> Vec<HostId> {
        self.cluster.shared.members.placed().iter().filter_map(|client| self.cluster.world.find(&client.name)).collect()
    }

    /// A shutdown or a wipe of a rack is an operator's work on its nodes, so it spares the clients.
    pub(super) fn stop_clients_in(&mut self, step: &Fired, target: &Target, loses_power: bool) {
        if matches!(step.kind, FaultKind::Crash | FaultKind::PowerLoss) {
            for (record, host) in self.record_rack(step, target, [FaultKind::CrashProducer, FaultKind::CrashClient]) {
                self.stop_host(step, record, host, loses_power);
            }
        }
    }

    pub(super) fn pause_clients_in(&mut self, step: &Fired, target: &Target) {
        for (record, host) in self.record_rack(step, target, [FaultKind::PauseProducer, FaultKind::PauseClient]) {
            self.pause_host(step, record, host);
        }
    }

    /// Starts a record for each running client in a rack, with the first kind for a producer.
    fn record_rack(&mut self, step: &Fired, target: &Target, kinds: [FaultKind; 2]) -> Vec<(usize, HostId)> {
        let mut clients = self.placed_in(target);
        clients.retain(|(_, host)| self.cluster.world.state(*host) == ProcessState::Up);
        let records = clients.into_iter().map(|(PlacedClient { name, workload, .. }, host)| {
            let written =
                if let scenarios_file::Workload::Produce(producers) = &workload { Some(producers) } else { None };
            let kind = kinds[usize::from(written.is_none())];
            let record = self.record(&Fired { kind, required: false, ..*step }, format!("{name} in {target}"));
            let hit = &mut self.records[record].hit;
            hit.topic = written.map(|producers| producers.topic.clone());
            hit.group = workload.membership().map(|(_, members)| members.group);
            hit.client = Some(Workload(name));
            (record, host)
        });
        records.collect()
    }

    /// Adds the end of a consumer's work to the history.
    fn record_stop(&self, host: HostId) {
        let world = &self.cluster.world;
        if let Some(session) = self.cluster.shared.members.session(&world.name(host)) {
            self.scene.recorder.stopped(session, moment(world.now()));
        }
    }

    fn plan_end(&mut self, step: &Fired, due: Due) {
        if let Some(lasts) = step.lasts {
            let at = self.cluster.world.now() + lasts;
            self.plan(at, due);
        }
    }

    /// Starts the record of a fault, and chooses a client that no other fault has stopped.
    fn choose(&mut self, step: &Fired, client: Client<'_>) -> Option<(usize, HostId)> {
        let (world, shared) = (&self.cluster.world, &self.cluster.shared);
        let runs = |name: &String| world.find(name).is_some_and(|host| world.state(host) == ProcessState::Up);
        let (record, name) = match client {
            Client::Member(group) => {
                let name = (0..shared.members.expected(group)).filter_map(|_| shared.members.choose(group)).find(runs);
                (self.record_member(step, group, name.as_deref()), name)
            }
            Client::Producer(topic) => {
                let ids: Vec<_> = shared
                    .view(|view| view.names.iter().filter(|(_, name)| *name == topic).map(|(id, _)| *id).collect());
                let names: Vec<String> = self.scene.recorder.producers(&ids).into_iter().filter(runs).collect();
                let name = (self.chance.next_u32() as usize).checked_rem(names.len()).map(|at| names[at].clone());
                let record =
                    self.record(step, format!("{} of topic {topic}", name.as_deref().unwrap_or("no producer")));
                self.records[record].hit.topic = Some(topic.to_owned());
                self.records[record].hit.client = name.clone().map(Workload);
                (record, name)
            }
        };
        if name.is_none() {
            self.end(record);
        }
        Some((record, world.find(&name?)?))
    }

    fn record_member(&mut self, step: &Fired, group: &str, name: Option<&str>) -> usize {
        let record = self.record(step, format!("{} of group {group}", name.unwrap_or("no consumer")));
        self.records[record].hit.group = Some(group.to_owned());
        self.records[record].hit.client = name.map(|name| Workload(name.to_owned()));
        record
    }

    /// Starts the clients that have crashed.
    pub(super) fn start_clients(&mut self) {
        let world = &self.cluster.world;
        for host in self.clients.iter().filter(|host| !world.is_up(**host)) {
            world.start(*host);
        }
    }
}
