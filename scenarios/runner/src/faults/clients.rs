//! Faults of producers, and of consumers that are members of a group.

use super::{Due, Faults, Fired};
use crate::cluster::group_members::Members;
use crate::history::moment;
use rand_core::Rng;
use reports::hit::Client::Workload;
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
        if self.cluster.world.crash(host) {
            self.scene.recorder.crashed(&self.cluster.world.name(host), self.scene.now());
            self.record_stop(host);
            self.count(record, "clients stopped");
        }
        self.plan_end(step, Due::StartClient { record, host });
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
