//! AddRaftVoter, RemoveRaftVoter, UpdateRaftVoter, and the upgrade of `kraft.version` (KIP-853).

use super::Context;
use super::admin::ask_own_controller;
use crate::config::VoterEndpoint;
use crate::drivers::channel::Channel;
use crate::drivers::forward::forward;
use crate::mailbox::quorum::{QuorumMessage, VoterRequest};
use crate::node::{ListenerKind, Node};
use crate::protocol::controller_api;
use broker_core::controller::{ControllerRequest, ControllerResponse, FeatureUpdate, Refusal};
use broker_core::metadata::KRAFT_VERSION;
use broker_core::raft::VoterChange;
use broker_types::{DirectoryId, ErrorCode, LeaderEpoch, NodeId};
use broker_wire::messages::convert::{from_optional_uuid, text};
use broker_wire::messages::{
    AddRaftVoterRequest, ApiVersionsRequest, RemoveRaftVoterRequest, StrBytes, UpdateRaftVoterRequest,
};
use broker_wire::records::control::{RecordedVoter, VoterListener};
use broker_wire::{Request, Response};
use tokio::sync::oneshot;

/// Limits of one voter, which keep a Voters record small.
const MAX_LISTENERS: usize = 16;
const MAX_NAME_BYTES: usize = 255;

/// Answers a change of the voters. A broker forwards those of operators.
pub(super) async fn change(cx: &Context<'_>, request: Request) -> Response {
    let (node, kind, version) = (cx.node, cx.via.kind, cx.version());
    let answer = |refusal: Refusal| controller_api::refused(&request, &refusal);
    let result = match &request {
        _ if kind == ListenerKind::Broker => {
            return forward(node, cx.forwarded(), version, request.clone(), true, |error| answer(error.into())).await;
        }
        Request::AddRaftVoter(body) => add(node, body).await,
        Request::RemoveRaftVoter(body) => remove(node, body).await,
        Request::UpdateRaftVoter(body) => update(node, body).await,
        _ => Err(ErrorCode::InvalidRequest.into()),
    };
    // These responses have nothing but an error code.
    answer(result.err().unwrap_or(ErrorCode::None.into()))
}

async fn add(node: &Node, body: &AddRaftVoterRequest) -> Result<(), Refusal> {
    let (id, directory) = voter(node, body.cluster_id.as_ref(), body.voter_id, body.voter_directory_id)?;
    let (listeners, address) =
        listeners(node, id, body.listeners.iter().map(|one| (&one.name, &one.host, one.port)).collect())?;
    let change = VoterChange::Add(RecordedVoter::new(id, directory, listeners));
    ask(node, change.clone(), true).await?;
    check_support(node, address.host, address.port).await?;
    ask(node, change, false).await
}

async fn update(node: &Node, body: &UpdateRaftVoterRequest) -> Result<(), Refusal> {
    let (id, directory) = voter(node, body.cluster_id.as_ref(), body.voter_id, body.voter_directory_id)?;
    let (listeners, _) =
        listeners(node, id, body.listeners.iter().map(|one| (&one.name, &one.host, one.port)).collect())?;
    let versions = &body.k_raft_version_feature;
    if !(0..=1).contains(&versions.min_supported_version) || versions.max_supported_version < 1 {
        return Err(ErrorCode::InvalidRequest.into());
    }
    ask(
        node,
        VoterChange::Update(LeaderEpoch(body.current_leader_epoch), RecordedVoter::new(id, directory, listeners)),
        false,
    )
    .await
}

/// Checks names, hosts and ports. Also returns the listener that this node would use.
fn listeners(
    node: &Node,
    id: NodeId,
    given: Vec<(&StrBytes, &StrBytes, u16)>,
) -> Result<(Vec<VoterListener>, VoterEndpoint), Refusal> {
    if given.len() > MAX_LISTENERS || given.iter().any(|(name, host, _)| name.len().max(host.len()) > MAX_NAME_BYTES) {
        let why =
            format!("a voter has at most {MAX_LISTENERS} listeners, with names and hosts of {MAX_NAME_BYTES} bytes");
        return Err(Refusal::new(ErrorCode::InvalidRequest, why));
    }
    let all: Vec<_> = given
        .into_iter()
        .map(|(name, host, port)| VoterListener { name: name.as_str().into(), host: host.as_str().into(), port })
        .collect();
    let lacking = || Refusal::new(ErrorCode::InvalidRequest, "the voter lacks the listener of the other controllers");
    node.controllers.choose(id, &all).map(|address| (all, address)).ok_or_else(lacking)
}

async fn remove(node: &Node, body: &RemoveRaftVoterRequest) -> Result<(), Refusal> {
    let (id, directory) = voter(node, body.cluster_id.as_ref(), body.voter_id, body.voter_directory_id)?;
    ask(node, VoterChange::Remove(id, directory), false).await
}

fn voter(
    node: &Node,
    cluster: Option<&StrBytes>,
    id: i32,
    directory: uuid::Uuid,
) -> Result<(NodeId, DirectoryId), Refusal> {
    if cluster.is_some_and(|cluster| cluster.as_str() != node.config.cluster_id) {
        let why = format!("this is the cluster {}", node.config.cluster_id);
        return Err(Refusal::new(ErrorCode::InconsistentClusterId, why));
    }
    let directory = from_optional_uuid(directory).filter(|_| id >= 0);
    let invalid = || Refusal::new(ErrorCode::InvalidRequest, "a voter needs a node id and a directory id");
    Ok((NodeId(id), directory.ok_or_else(invalid)?))
}

/// A voter that the others cannot reach would count towards the majority, and never vote.
async fn check_support(node: &Node, host: String, port: u16) -> Result<(), Refusal> {
    let body = ApiVersionsRequest::default().with_client_software_name(text("kafka-trial"));
    let request = Request::ApiVersions(body.with_client_software_version(text(env!("CARGO_PKG_VERSION"))));
    let mut channel = Channel::new(
        node.env.clone(),
        &node.security.to_controllers,
        format!("raft-client-{}", node.config.node_id),
        host.clone(),
        port,
    );
    let Ok(Response::ApiVersions(body)) = channel.ask(4, &request, node.config.settings.quorum_request_timeout).await
    else {
        return Err(Refusal::new(ErrorCode::RequestTimedOut, format!("no controller answers at {host}:{port}")));
    };
    match body.supported_features.iter().any(|one| one.name.as_str() == KRAFT_VERSION.name && one.max_version >= 1) {
        true => Ok(()),
        false => Err(Refusal::new(ErrorCode::InvalidRequest, "the new voter does not support kraft.version 1")),
    }
}

/// Changes the levels of features, one of which is `kraft.version`. That is recorded by the quorum, before the others.
pub(super) async fn update_features(
    node: &Node,
    updates: Vec<FeatureUpdate>,
    validate_only: bool,
) -> Result<ControllerResponse, Refusal> {
    let (own, updates): (Vec<_>, Vec<_>) = updates.into_iter().partition(|one| *one.name == *KRAFT_VERSION.name);
    let others = |validate_only| ControllerRequest::UpdateFeatures { updates: updates.clone(), validate_only };
    ask_own_controller(node, others(true)).await?;
    let refuse = |error, why| Err(Refusal::new(error, why));
    match own[..] {
        [FeatureUpdate { level: 1, .. }] => {
            let upgraded = ask(node, node.controllers.upgrade(), validate_only).await;
            // The sender of UpdateFeatures looks for the active controller only after this error.
            let is_moved = |refusal: &Refusal| refusal.error == ErrorCode::NotLeaderOrFollower;
            upgraded.map_err(|refusal| if is_moved(&refusal) { ErrorCode::NotController.into() } else { refusal })?;
        }
        [FeatureUpdate { level: 0, .. }] if node.controllers.recorded().is_none() => {}
        [_] => return refuse(ErrorCode::InvalidUpdateVersion, "kraft.version can only change from 0 to 1"),
        _ => return refuse(ErrorCode::InvalidRequest, "kraft.version is named twice"),
    }
    ask_own_controller(node, others(validate_only)).await
}

async fn ask(node: &Node, change: VoterChange, validate_only: bool) -> Result<(), Refusal> {
    let (reply, answer) = oneshot::channel();
    let sent = node.quorum.send(QuorumMessage::Voters(VoterRequest { change, validate_only, reply })).await;
    sent.map_err(|_| ErrorCode::NotLeaderOrFollower)?;
    // The driver ended while it had the request. Its record may still be committed.
    answer.await.unwrap_or_else(|_| Err(ErrorCode::RequestTimedOut.into()))
}
