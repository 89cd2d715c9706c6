//! The address of the quorum's leader, in the messages that name it (KIP-853).

use crate::config::VoterEndpoint;
use crate::controllers::Controllers;
use broker_types::NodeId;
use broker_wire::messages::convert::{from_broker_id, text};
use broker_wire::messages::{BrokerId, StrBytes, begin_quorum_epoch_request, fetch_response, vote_response};
use broker_wire::{Request, Response};

pub(crate) fn add_to_request(controllers: &Controllers, request: &mut Request) {
    if let (Request::BeginQuorumEpoch(body), Some(own)) = (request, controllers.own()) {
        let endpoint = begin_quorum_epoch_request::LeaderEndpoint::default();
        let endpoint = endpoint.with_name(text(&controllers.listener(own).name));
        body.leader_endpoints = vec![endpoint.with_host(text(&own.host)).with_port(own.port)];
    }
}

pub(crate) fn read_request(controllers: &Controllers, request: &Request) {
    let Request::BeginQuorumEpoch(body) = request else { return };
    let leader = body.topics.first().and_then(|topic| topic.partitions.first());
    if let Some((partition, endpoint)) = leader.zip(body.leader_endpoints.first()) {
        tell(controllers, partition.leader_id, &endpoint.host, endpoint.port);
    }
}

/// Leaves it out for a follower that fetches from its leader, and in versions without the field.
pub(crate) fn add_to_response(controllers: &Controllers, version: i16, request: &Request, response: &mut Response) {
    let address = |id: BrokerId| controllers.address(from_broker_id(id)?);
    match (request, response) {
        (_, Response::Vote(body)) if version >= 1 => {
            let partition = body.topics.first().and_then(|topic| topic.partitions.first());
            body.node_endpoints.extend(partition.and_then(|partition| address(partition.leader_id)).map(|leader| {
                let endpoint = vote_response::NodeEndpoint::default().with_node_id(BrokerId(leader.id.0));
                endpoint.with_host(text(&leader.host)).with_port(leader.port)
            }));
        }
        (Request::Fetch(asked), Response::Fetch(body)) if version >= 16 => {
            let partition = body.responses.first().and_then(|topic| topic.partitions.first());
            let partition = partition.filter(|partition| partition.error_code != 0 || asked.max_wait_ms == 0);
            let leader = partition.and_then(|partition| address(partition.current_leader.leader_id));
            body.node_endpoints.extend(leader.map(|leader| {
                let endpoint = fetch_response::NodeEndpoint::default().with_node_id(BrokerId(leader.id.0));
                endpoint.with_host(text(&leader.host)).with_port(leader.port.into()).with_rack(None)
            }));
        }
        _ => {}
    }
}

pub(crate) fn read_response(controllers: &Controllers, response: &Response) {
    match response {
        Response::Vote(body) => {
            if let Some(leader) = body.node_endpoints.first() {
                tell(controllers, leader.node_id, &leader.host, leader.port);
            }
        }
        Response::Fetch(body) => {
            if let Some(leader) = body.node_endpoints.first()
                && let Ok(port) = u16::try_from(leader.port)
            {
                tell(controllers, leader.node_id, &leader.host, port);
            }
        }
        _ => {}
    }
}

fn tell(controllers: &Controllers, id: BrokerId, host: &StrBytes, port: u16) {
    if id.0 >= 0 {
        controllers.tell(VoterEndpoint { id: NodeId(id.0), host: host.to_string(), port });
    }
}
