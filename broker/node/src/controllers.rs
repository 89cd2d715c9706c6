//! The addresses of the controllers, as far as this node knows them.
//!
//! They come from the configuration until the metadata log has the voters (KIP-853). A node whose log is behind does not have the
//! address of a new leader, so the nodes that name a leader also tell its address.

use crate::config::{Config, VOTERS, VoterEndpoint, parse_voters};
use broker_core::raft::VoterChange;
use broker_types::NodeId;
use broker_types::lean::{LeanMap, LeanSet};
use broker_wire::records::control::{RecordedVoter, VoterListener, Voters};
use std::sync::{Arc, Mutex, MutexGuard};

/// The largest number of addresses that are kept besides those of the voters.
const MAX_LEARNED: usize = 64;

pub(crate) struct Controllers {
    /// The first of `controller.listener.names`.
    listener: Arc<str>,
    own: Option<VoterEndpoint>,
    configured: Vec<VoterEndpoint>,
    /// `controller.quorum.bootstrap.servers`. Their ids are unknown, so they have negative ones.
    bootstrap: Vec<VoterEndpoint>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    recorded: Option<Arc<Voters>>,
    /// A Voters record is committed.
    is_upgraded: bool,
    /// The addresses of leaders, and of former voters, one of which may still lead.
    learned: LeanMap<NodeId, VoterEndpoint>,
    /// The voters whose configured address has failed last.
    unreachable: LeanSet<NodeId>,
}

impl Controllers {
    pub(crate) fn new(config: &Config) -> Self {
        let names = config.given.get("controller.listener.names").map_or("", String::as_str);
        let servers = (2..).zip(config.bootstrap_servers.iter().cloned());
        Controllers {
            listener: names.split(',').next().unwrap_or_default().trim().into(),
            own: own_address(config),
            configured: config.voters.clone(),
            bootstrap: servers
                .map(|(number, (host, port))| VoterEndpoint { id: NodeId(-number), host, port })
                .collect(),
            known: Mutex::default(),
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("never held across a panic")
    }

    /// `None` on a node that is only a broker.
    pub(crate) fn own(&self) -> Option<&VoterEndpoint> {
        self.own.as_ref()
    }

    pub(crate) fn bootstrap_ids(&self) -> Vec<NodeId> {
        self.bootstrap.iter().map(|server| server.id).collect()
    }

    pub(crate) fn listener(&self, address: &VoterEndpoint) -> VoterListener {
        VoterListener { name: self.listener.clone(), host: address.host.as_str().into(), port: address.port }
    }

    /// The one among a controller's listeners that this node uses.
    pub(crate) fn choose(&self, id: NodeId, listeners: &[VoterListener]) -> Option<VoterEndpoint> {
        let listener = listeners.iter().find(|one| one.name.eq_ignore_ascii_case(&self.listener))?;
        Some(VoterEndpoint { id, host: listener.host.to_string(), port: listener.port })
    }

    /// Whether this is the node itself, at another address than it has now.
    pub(crate) fn has_moved(&self, voter: &RecordedVoter) -> bool {
        self.own().is_some_and(|own| own.id == voter.id && self.choose(own.id, &voter.listeners).as_ref() != Some(own))
    }

    pub(crate) fn addresses(&self, record: &Voters) -> Vec<VoterEndpoint> {
        record.voters.iter().filter_map(|voter| self.choose(voter.id, &voter.listeners)).collect()
    }

    /// The last Voters record in this node's log.
    pub(crate) fn recorded(&self) -> Option<Arc<Voters>> {
        self.known().recorded.clone()
    }

    pub(crate) fn voters(&self) -> Vec<VoterEndpoint> {
        self.recorded().map_or_else(|| self.configured.clone(), |record| self.addresses(&record))
    }

    /// The change that records the configured voters.
    pub(crate) fn upgrade(&self) -> VoterChange {
        VoterChange::Upgrade(self.voters().iter().map(|voter| (voter.id, self.listener(voter))).collect())
    }

    /// Whether `kraft.version` is 1.
    pub(crate) fn is_upgraded(&self) -> bool {
        self.known().is_upgraded
    }

    pub(crate) fn address(&self, id: NodeId) -> Option<VoterEndpoint> {
        let known = self.known();
        let configured = || self.configured.iter().find(|voter| voter.id == id).cloned();
        let learned = || known.learned.get(&id).cloned();
        let fixed = self.own.iter().chain(&self.bootstrap).find(|one| one.id == id).cloned();
        fixed.or_else(|| match &known.recorded {
            Some(record) => {
                let recorded = || self.choose(id, &record.voters.iter().find(|voter| voter.id == id)?.listeners);
                learned().or_else(recorded).or_else(configured)
            }
            None if known.unreachable.contains(&id) => learned().or_else(configured),
            None => configured().or_else(learned),
        })
    }

    /// A request to this address has failed. Without a Voters record, the configured and the learned address take turns: the leader
    /// may have moved, and only it can send the record that says so.
    pub(crate) fn failed(&self, address: &VoterEndpoint) {
        let unreachable = &mut self.known().unreachable;
        if self.configured.contains(address) {
            unreachable.insert(address.id)
        } else {
            unreachable.remove(&address.id)
        };
    }

    /// Another node has sent the address of a leader.
    pub(crate) fn tell(&self, leader: VoterEndpoint) {
        let mut known = self.known();
        if known.learned.len() >= MAX_LEARNED {
            known.learned.clear();
        }
        known.learned.insert(leader.id, leader);
    }

    /// The log has another last Voters record.
    pub(crate) fn record(&self, record: Option<Arc<Voters>>) {
        let addresses = |record: &Option<Arc<Voters>>| record.as_deref().map(|record| self.addresses(record));
        let (before, after) = (addresses(&self.recorded()), addresses(&record).unwrap_or_default());
        if let Some(before) = before {
            before.iter().filter(|old| !after.contains(old)).for_each(|old| self.tell(old.clone()));
            for new in after.iter().filter(|new| !before.contains(new)) {
                self.known().learned.remove(&new.id);
            }
        }
        self.known().recorded = record;
    }

    pub(crate) fn upgraded(&self) {
        self.known().is_upgraded = true;
    }
}

/// Its entry in `controller.quorum.voters`, or else its advertised listener. A listener on all interfaces that is not advertised keeps
/// the host by which the others know it.
fn own_address(config: &Config) -> Option<VoterEndpoint> {
    let own = config.own_voter.clone()?;
    let among = |voters: &[VoterEndpoint]| voters.iter().find(|voter| voter.id == own.id).cloned();
    let listed = config.given.get(VOTERS).and_then(|text| among(&parse_voters(text).ok()?));
    let has_host = ["listeners", "advertised.listeners"].iter().filter_map(|key| config.given.get(*key)).any(|all| {
        !["", "0.0.0.0", "::"].contains(&own.host.as_str())
            && all.replace(']', "").contains(&format!("{}:{}", own.host, own.port))
    });
    let known = among(&config.voters).filter(|_| !has_host).map(|known| VoterEndpoint { port: own.port, ..known });
    listed.or(known).or(Some(own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_recorded_voters_a_learned_address_is_tried_after_the_configured_one() {
        let text = "node.id=1\nprocess.roles=broker\ncontroller.listener.names=C\ncontroller.quorum.voters=2@old:9093\nlog.dirs=/d";
        let controllers =
            Controllers::new(&Config::from_properties(&crate::config::parse_properties(text)).unwrap().config);
        controllers.tell(VoterEndpoint { id: NodeId(2), host: "new".to_owned(), port: 9093 });
        for host in ["old", "new", "old"] {
            let address = controllers.address(NodeId(2)).unwrap();
            assert_eq!(address.host, host);
            controllers.failed(&address);
        }
    }
}
