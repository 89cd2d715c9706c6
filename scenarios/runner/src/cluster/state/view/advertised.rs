//! The state of a cluster that reports nothing, as the newest Metadata and FindCoordinator responses show it.
//!
//! A broker is recognized by its advertised address, because several hosts can have one node id.

use super::View;
use crate::history::topic_id;
use broker_types::lean::LeanMap;
use broker_types::{CoordinatorKind, NodeId, TopicIdPartition};
use broker_wire::messages::convert::{from_optional_uuid, from_topic_name};
use broker_wire::messages::{BrokerId, FindCoordinatorResponse, MetadataResponse};
use broker_wire::{Request, Response};

#[derive(Clone, Debug, Default)]
pub struct Advertised {
    /// The names and IP addresses of the brokers' hosts. Empty if the nodes report their state.
    pub(crate) hosts: LeanMap<String, NodeId>,
    /// Those that the newest response lists, and the one that it calls the controller.
    pub brokers: Vec<NodeId>,
    pub controller: Option<NodeId>,
    pub(super) coordinators: LeanMap<(CoordinatorKind, String), NodeId>,
}

/// A request whose response shows where brokers are.
pub(crate) enum Lookup {
    Metadata,
    Coordinator(CoordinatorKind, String),
}

impl Lookup {
    pub(crate) fn of(request: &Request) -> Option<Self> {
        match request {
            Request::Metadata(_) => Some(Lookup::Metadata),
            Request::FindCoordinator(body) => {
                let kind = if body.key_type == 0 { CoordinatorKind::Group } else { CoordinatorKind::Transaction };
                Some(Lookup::Coordinator(kind, body.coordinator_keys.first().unwrap_or(&body.key).to_string()))
            }
            _ => None,
        }
    }
}

impl View {
    pub(crate) fn follow_response(&mut self, lookup: Lookup, response: &Response) {
        match (lookup, response) {
            (Lookup::Metadata, Response::Metadata(body)) => self.follow_metadata(body),
            (Lookup::Coordinator(kind, name), Response::FindCoordinator(body)) => {
                let found = self.coordinator_in(body);
                self.advertised.coordinators.extend(found.map(|node| ((kind, name), node)));
            }
            _ => {}
        }
    }

    fn coordinator_in(&self, body: &FindCoordinatorResponse) -> Option<NodeId> {
        let host = body.coordinators.first().map_or(&body.host, |found| &found.host);
        self.advertised.hosts.get(host.as_str()).copied()
    }

    fn follow_metadata(&mut self, body: &MetadataResponse) {
        let known = body
            .brokers
            .iter()
            .filter_map(|broker| Some((broker.node_id.0, *self.advertised.hosts.get(broker.host.as_str())?)));
        let nodes: LeanMap<i32, NodeId> = known.collect();
        self.advertised.brokers = nodes.values().copied().collect();
        self.advertised.controller = nodes.get(&body.controller_id.0).copied();
        let on_hosts = |ids: &[BrokerId]| ids.iter().filter_map(|id| nodes.get(&id.0).copied()).collect();

        for topic in body.topics.iter().filter(|topic| topic.error_code == 0) {
            let Some(name) = topic.name.as_ref().map(from_topic_name) else { continue };
            let id = topic_id(&name, from_optional_uuid(topic.topic_id));
            self.add_topic(id, name.as_str());
            for partition in &topic.partitions {
                let index = partition.partition_index;
                let state = self.partitions.entry(TopicIdPartition { topic: id, partition: index }).or_default();
                state.leader = nodes.get(&partition.leader_id.0).copied();
                state.replicas = on_hosts(&partition.replica_nodes);
                state.isr = on_hosts(&partition.isr_nodes);
            }
        }
    }
}
