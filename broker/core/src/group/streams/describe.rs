//! StreamsGroupDescribe, and the endpoints for interactive queries.

use super::topology::Layout;
use crate::group::GroupCoordinator;
use crate::group::refusal::refused;
use crate::group::state::streams_group::{Streams, StreamsGroup, listed};
use crate::metadata::MetadataImage;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, MemberId, TopicName};
use broker_wire::messages::streams::*;
use broker_wire::messages::transactions::TransactionPartitions;
use broker_wire::{Request, Response};

impl GroupCoordinator {
    pub(in crate::group) fn describe_streams_groups(&self, request: &Request) -> Response {
        let (mut response, groups) = (refused(request, ErrorCode::None), self.log.committed());
        let Response::StreamsGroupDescribe(body) = &mut response else { return response };
        for described in &mut body.groups {
            let group = match groups.roster::<Streams>(&described.group) {
                Ok(group) => group,
                Err(refusal) => return refusal.response(request),
            };
            described.state =
                groups.get(&described.group).and_then(|group| group.state_name()).unwrap_or_default().into();
            (described.epoch, described.assignment_epoch) = (group.epoch(), group.assignment_epoch());
            described.topology.0 = group.own.topology.as_ref().map(|topology| with_sizes(topology, &self.image));
            described.members = group.member_ids().map(|id| member(group, id)).collect();
        }
        response
    }
}

/// The broker creates missing internal topics from this description.
fn with_sizes(topology: &Topology, image: &MetadataImage) -> DescribedTopology {
    let sizes = Layout::new(topology, image).sizes;
    let parts = topology.subtopologies.iter().cloned().map(|mut part| {
        for topic in part.changelogs.iter_mut().chain(&mut part.repartition_sources) {
            topic.partitions = sizes.get(&topic.name).copied().unwrap_or(topic.partitions);
        }
        let Subtopology { id, sources, repartition_sinks, changelogs, repartition_sources, .. } = part;
        DescribedSubtopology { id, sources, repartition_sinks, changelogs, repartition_sources }
    });
    DescribedTopology { epoch: topology.epoch, subtopologies: Some(parts.collect()) }
}

fn member(group: &StreamsGroup, id: &MemberId) -> DescribedStreamsMember {
    let known = (*group.members[id]).clone();
    DescribedStreamsMember {
        member: id.clone(),
        member_epoch: group.member_epoch(id),
        instance: known.instance,
        rack: known.rack,
        client_id: known.client_id,
        client_host: known.client_host,
        topology_epoch: known.topology_epoch,
        process: known.process,
        endpoint: known.endpoint,
        tags: known.tags,
        task_offsets: Vec::new(),
        task_end_offsets: Vec::new(),
        assignment: listed(&group.assigned(id)),
        target: group.targets.get(id).map(|target| listed(target)).unwrap_or_default(),
        is_classic: false,
    }
}

/// The input partitions whose state can be queried at each endpoint. The members of one process have the same one.
pub(super) fn endpoints(group: &StreamsGroup, image: &MetadataImage) -> Vec<EndpointPartitions> {
    let mut all: LeanMap<_, [LeanMap<TopicName, Vec<i32>>; 2]> = LeanMap::new();
    for (id, member) in &group.members {
        let Some(Endpoint { host, port }) = member.endpoint.0.clone() else { continue };
        let roles = all.entry((host, port)).or_default();
        for task in &group.assigned(id) {
            for topic in group.own.inputs(task, image) {
                roles[usize::from(task.is_standby)].entry(topic.name.clone()).or_default().push(task.partition);
            }
        }
    }
    let entries = all.into_iter().map(|((host, port), roles)| {
        let [active, standby] = roles.map(|topics| {
            topics.into_iter().map(|(topic, partitions)| TransactionPartitions { topic, partitions }).collect()
        });
        EndpointPartitions { endpoint: Endpoint { host, port }, active, standby }
    });
    entries.collect()
}
