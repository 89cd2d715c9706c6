//! A controller that makes itself a voter (`controller.quorum.auto.join.enable`, KIP-853).
//!
//! An initial controller does that without the key, but only to replace its own former disk. Every voter reports a new address.

use super::forward::ControllerChannel;
use crate::node::Node;
use crate::protocol::controller_api;
use crate::race::race;
use broker_types::DirectoryId;
use broker_wire::Request;
use broker_wire::messages::convert::{text, to_uuid};
use broker_wire::messages::{
    AddRaftVoterRequest, RemoveRaftVoterRequest, UpdateRaftVoterRequest, add_raft_voter_request,
    update_raft_voter_request,
};
use std::sync::Arc;

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>, directory: DirectoryId, is_founder: bool) {
    let mut stopping = node.stopping.clone();
    race(stopping.wait_for(|stop| *stop), join(&node, directory, is_founder)).await;
}

async fn join(node: &Arc<Node>, directory: DirectoryId, is_founder: bool) {
    let (config, settings) = (&node.config, &node.config.settings);
    let Some(own) = node.controllers.own().map(|own| node.controllers.listener(own)) else { return };
    let mut channel = ControllerChannel::new(node.clone(), "auto-join");
    let mut has_removed = false;
    loop {
        // The next voter may restart as soon as this one is back.
        let has_moved = node
            .controllers
            .recorded()
            .is_some_and(|record| record.voters.iter().any(|voter| node.controllers.has_moved(voter)));
        node.env.sleep(settings.quorum_fetch_timeout / if has_moved { 10 } else { 1 }).await;
        let Some(record) = node.controllers.recorded() else { continue };
        let cluster_id = Some(text(&config.cluster_id));
        let request = match record.voters.iter().find(|voter| voter.id == config.node_id) {
            Some(former) if former.directory == directory && node.controllers.has_moved(former) => {
                let listener = update_raft_voter_request::Listener::default().with_name(text(&own.name));
                let body = UpdateRaftVoterRequest::default()
                    .with_cluster_id(cluster_id)
                    .with_current_leader_epoch(node.leader.borrow().epoch.0)
                    .with_voter_id(former.id.0)
                    .with_voter_directory_id(to_uuid(directory))
                    .with_k_raft_version_feature(
                        update_raft_voter_request::KRaftVersionFeature::default().with_max_supported_version(1),
                    );
                Request::UpdateRaftVoter(
                    body.with_listeners(vec![listener.with_host(text(&own.host)).with_port(own.port)]),
                )
            }
            Some(former) if former.directory != directory && (is_founder || settings.quorum_auto_join) => {
                has_removed = true;
                let body = RemoveRaftVoterRequest::default().with_cluster_id(cluster_id).with_voter_id(former.id.0);
                Request::RemoveRaftVoter(body.with_voter_directory_id(to_uuid(former.directory)))
            }
            None if has_removed || settings.quorum_auto_join => {
                let listener = add_raft_voter_request::Listener::default().with_name(text(&own.name));
                let body = AddRaftVoterRequest::default()
                    .with_cluster_id(cluster_id)
                    .with_timeout_ms(i32::try_from(settings.request_timeout.as_millis()).unwrap_or(i32::MAX))
                    .with_voter_id(config.node_id.0)
                    .with_voter_directory_id(to_uuid(directory));
                Request::AddRaftVoter(
                    body.with_listeners(vec![listener.with_host(text(&own.host)).with_port(own.port)]),
                )
            }
            _ => {
                has_removed = false;
                continue;
            }
        };
        let deadline = node.env.mono() + settings.quorum_request_timeout;
        channel.ask(controller_api::version(&request), &request, deadline).await;
    }
}
