//! The group coordinators: one for each partition of `__consumer_offsets`.

use super::coordinators::{self, Driven};
use super::local_partitions::LocalPartitions;
use super::share_state;
use crate::mailbox::coordinators::{CoordinatorMessage, Coordinators};
use crate::node::Node;
use broker_core::group::{self, GroupCoordinator, StateAnswer, StateRequest};
use broker_core::metadata::MetadataImage;
use broker_core::partition::Leadership;
use broker_types::{CoordinatorKind, ErrorCode};
use broker_wire::records::RecordError;
use broker_wire::records::groups::GroupRecord;
use broker_wire::{Request, Response};
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::mpsc;

pub(crate) async fn run(node: Arc<Node>, partitions: LocalPartitions) {
    coordinators::run::<GroupCoordinator>(node, partitions).await;
}

impl Driven for GroupCoordinator {
    const KIND: CoordinatorKind = CoordinatorKind::Group;
    const NAME: &str = "groups";

    fn new(node: &Node, partition: i32, leads: Leadership, image: MetadataImage) -> Self {
        let stream = format!("node/{}/groups/{partition}/{}", node.config.node_id, leads.epoch);
        let log = (leads.epoch, leads.log_start, leads.high_watermark);
        GroupCoordinator::new(node.config.group_config(), partition, log, image, node.env.entropy(&stream))
    }

    fn mailboxes(node: &Node) -> &Coordinators<StateAnswer> {
        &node.groups
    }

    fn count(node: &Node, (groups, members): (i64, i64)) {
        node.counters.groups.fetch_add(groups, Ordering::Relaxed);
        node.counters.group_members.fetch_add(members, Ordering::Relaxed);
    }

    fn refused(request: &Request, error: ErrorCode) -> Response {
        group::refused(request, error)
    }

    fn encode(&self, record: &GroupRecord) -> Result<(Bytes, Option<Bytes>), RecordError> {
        record.encode()
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<GroupRecord, RecordError> {
        GroupRecord::decode(key, value)
    }

    fn act(
        node: &Arc<Node>,
        StateRequest { ticket, mut request }: StateRequest,
        coordinator: mpsc::Sender<CoordinatorMessage<StateAnswer>>,
    ) {
        let node = node.clone();
        node.env.clone().go("share-state-job", async move {
            let responses = share_state::ask_all(&node, request.take_share_partitions()).await;
            let errors = responses.iter().filter_map(Response::share_state_error).collect();
            let _ = coordinator.send(CoordinatorMessage::Own(StateAnswer { ticket, errors })).await;
        });
    }
}
