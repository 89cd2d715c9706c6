//! Records which broker a client really uses for each partition, for the picture of the cluster.

use crate::workloads::Scene;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, NodeId, Offset, TopicIdPartition, Uuid};
use broker_wire::Request;
use broker_wire::messages::convert::from_uuid;
use checker::{About, Reply};
use reports::Route;
use std::sync::Mutex;

/// A partition, and whether the client writes to it.
type Use = (TopicIdPartition, bool);

/// The current routes of one client. Only their changes reach the timeline.
pub(crate) struct Routes {
    client: String,
    current: Mutex<LeanMap<Use, (NodeId, ErrorCode)>>,
}

impl Routes {
    pub(crate) fn new(client: String) -> Self {
        Routes { client, current: Mutex::default() }
    }

    /// `positions` contains the partitions of a Fetch request and of its session.
    pub(crate) fn sent(
        &self,
        scene: &Scene,
        broker: NodeId,
        request: &Request,
        positions: &[(TopicIdPartition, Offset)],
    ) {
        let mut current = self.current.lock().expect("a world has one thread");
        let mut turn_to_broker = |key: Use| {
            if current.get(&key).is_none_or(|(former, _)| *former != broker) {
                current.insert(key, (broker, ErrorCode::None));
                self.record(scene, key, broker, ErrorCode::None);
            }
        };

        positions.iter().for_each(|(partition, _)| turn_to_broker((*partition, false)));
        let Request::Produce(body) = request else { return };
        for topic in &body.topic_data {
            let id = Some(from_uuid(topic.topic_id)).filter(|id| *id != Uuid::ZERO);
            let Some(id) = id.or_else(|| scene.shared.view(|view| view.topic_id(topic.name.as_str()))) else {
                continue;
            };
            for data in &topic.partition_data {
                turn_to_broker((TopicIdPartition { topic: id, partition: data.index }, true));
            }
        }
    }

    pub(crate) fn answered(&self, scene: &Scene, broker: NodeId, reply: &Reply) {
        if !matches!(reply.api, "Produce" | "Fetch") {
            return;
        }

        let mut current = self.current.lock().expect("a world has one thread");
        for (about, code) in &reply.results {
            let About::Partition(partition) = about else { continue };
            let key = (*partition, reply.api == "Produce");
            if let Some((_, error)) = current.get_mut(&key).filter(|(used, error)| *used == broker && error != code) {
                *error = *code;
                self.record(scene, key, broker, *code);
            }
        }
    }

    fn record(&self, scene: &Scene, (partition, is_write): Use, broker: NodeId, code: ErrorCode) {
        let Some(sample) = scene.shared.sample() else { return };
        let error = (code != ErrorCode::None).then(|| code.name().to_owned());
        let at_us = scene.now().0 / 1000;
        sample.lock().traffic.add_route(Route {
            at_us,
            client: self.client.clone(),
            partition,
            is_write,
            broker,
            error,
        });
    }
}
