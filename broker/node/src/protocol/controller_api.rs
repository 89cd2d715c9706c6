//! Requests to the active controller and its responses.

use super::refusal::message;
use super::security_api::{self, shared};
use super::{directories, reassignments};
use broker_core::controller::{
    AlterConfigs, AlterOnePartition, AlterPartition, BrokerHeartbeat, ConfigOp, ControllerRequest, ControllerResponse,
    ElectionType, FeatureUpdate, HeartbeatReply, NewPartitions, NewTopic, Refusal, RegisterBroker, RegisterController,
    TopicRef,
};
use broker_types::{ErrorCode, LeaderEpoch, PartitionEpoch, TopicIdPartition, TopicPartition};
use broker_wire::messages::convert::{
    from_broker_epoch, from_broker_id, from_broker_ids, from_offset, from_topic_name, from_uuid, text, to_broker_id,
    to_broker_ids, to_topic_name, to_uuid,
};
use broker_wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use broker_wire::messages::{
    AddRaftVoterResponse, AllocateProducerIdsResponse, AlterConfigsRequest, AlterConfigsResponse,
    AlterPartitionResponse, AssignReplicasToDirsResponse, BrokerHeartbeatResponse, BrokerRegistrationResponse,
    ControllerRegistrationResponse, CreatePartitionsResponse, CreateTopicsResponse, DeleteTopicsResponse,
    DescribeQuorumResponse, ElectLeadersRequest, ElectLeadersResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, RemoveRaftVoterResponse, StrBytes, UnregisterBrokerResponse,
    UpdateFeaturesRequest, UpdateFeaturesResponse, UpdateRaftVoterResponse, alter_configs_response,
    alter_partition_response, broker_registration_request, create_partitions_response, create_topics_response,
    delete_topics_response, elect_leaders_request, incremental_alter_configs_response, update_features_response,
};
use broker_wire::records::metadata::{
    ConfigResource, ConfigResourceType, Endpoint, LeaderRecoveryState, SupportedFeature,
};
use broker_wire::{Request, Response};

/// Converts a request; `None` if it is not for the controller, `Err` if a field has an invalid value.
pub(crate) fn to_controller(request: &Request) -> Option<Result<ControllerRequest, ErrorCode>> {
    Some(match request {
        Request::BrokerRegistration(body) => from_broker_id(body.broker_id)
            .map(|broker| {
                ControllerRequest::RegisterBroker(RegisterBroker {
                    broker,
                    cluster_id: shared(&body.cluster_id),
                    incarnation: from_uuid(body.incarnation_id),
                    endpoints: body.listeners.iter().map(endpoint).collect(),
                    features: body
                        .features
                        .iter()
                        .map(|feature| SupportedFeature {
                            name: shared(&feature.name),
                            min: feature.min_supported_version,
                            max: feature.max_supported_version,
                        })
                        .collect(),
                    rack: body.rack.as_ref().map(shared),
                    log_dirs: body.log_dirs.iter().map(|id| from_uuid(*id)).collect(),
                    previous_epoch: from_broker_epoch(body.previous_broker_epoch),
                })
            })
            .ok_or(ErrorCode::InvalidRequest),
        Request::BrokerHeartbeat(body) => {
            match (from_broker_id(body.broker_id), from_broker_epoch(body.broker_epoch)) {
                (Some(broker), Some(broker_epoch)) => {
                    let heartbeat = BrokerHeartbeat {
                        broker,
                        broker_epoch,
                        metadata_offset: from_offset(body.current_metadata_offset),
                        want_fence: body.want_fence,
                        want_shutdown: body.want_shut_down,
                    };
                    let failed: Vec<_> = body.offline_log_dirs.iter().map(|id| from_uuid(*id)).collect();
                    Ok(match failed.is_empty() {
                        true => ControllerRequest::BrokerHeartbeat(heartbeat),
                        false => ControllerRequest::HeartbeatWithFailures { heartbeat, failed },
                    })
                }
                _ => Err(ErrorCode::StaleBrokerEpoch),
            }
        }
        Request::UnregisterBroker(body) => from_broker_id(body.broker_id)
            .map(|broker| ControllerRequest::UnregisterBroker { broker })
            .ok_or(ErrorCode::InvalidRequest),
        Request::ControllerRegistration(body) => from_broker_id(broker_wire::messages::BrokerId(body.controller_id))
            .map(|controller| {
                ControllerRequest::RegisterController(RegisterController {
                    controller,
                    incarnation: from_uuid(body.incarnation_id),
                    endpoints: body
                        .listeners
                        .iter()
                        .map(|listener| Endpoint {
                            name: shared(&listener.name),
                            host: shared(&listener.host),
                            port: listener.port,
                            security_protocol: listener.security_protocol,
                        })
                        .collect(),
                    features: body
                        .features
                        .iter()
                        .map(|feature| SupportedFeature {
                            name: shared(&feature.name),
                            min: feature.min_supported_version,
                            max: feature.max_supported_version,
                        })
                        .collect(),
                })
            })
            .ok_or(ErrorCode::InvalidRequest),
        Request::CreateTopics(body) => Ok(ControllerRequest::CreateTopics {
            topics: body
                .topics
                .iter()
                .map(|topic| NewTopic {
                    name: from_topic_name(&topic.name),
                    partitions: (topic.num_partitions != -1).then_some(topic.num_partitions),
                    replication_factor: (topic.replication_factor != -1).then_some(topic.replication_factor),
                    assignments: topic
                        .assignments
                        .iter()
                        .map(|assignment| (assignment.partition_index, from_broker_ids(&assignment.broker_ids)))
                        .collect(),
                    configs: topic
                        .configs
                        .iter()
                        .map(|config| (shared(&config.name), config.value.as_ref().map(shared)))
                        .collect(),
                })
                .collect(),
            validate_only: body.validate_only,
        }),
        Request::DeleteTopics(body) => {
            let by_state = body.topics.iter().map(|topic| match &topic.name {
                Some(name) => TopicRef::Name(from_topic_name(name)),
                None => TopicRef::Id(from_uuid(topic.topic_id)),
            });
            let by_name = body.topic_names.iter().map(|name| TopicRef::Name(from_topic_name(name)));
            Ok(ControllerRequest::DeleteTopics { topics: by_state.chain(by_name).collect() })
        }
        Request::CreatePartitions(body) => Ok(ControllerRequest::CreatePartitions {
            topics: body
                .topics
                .iter()
                .map(|topic| NewPartitions {
                    name: from_topic_name(&topic.name),
                    count: topic.count,
                    assignments: topic
                        .assignments
                        .as_ref()
                        .map(|list| list.iter().map(|one| from_broker_ids(&one.broker_ids)).collect()),
                })
                .collect(),
            validate_only: body.validate_only,
        }),
        Request::AlterPartition(body) => match (from_broker_id(body.broker_id), from_broker_epoch(body.broker_epoch)) {
            (Some(broker), Some(broker_epoch)) => {
                Ok(ControllerRequest::AlterPartition(alter_partition(body, broker, broker_epoch)))
            }
            _ => Err(ErrorCode::StaleBrokerEpoch),
        },
        Request::AllocateProducerIds(body) => {
            match (from_broker_id(body.broker_id), from_broker_epoch(body.broker_epoch)) {
                (Some(broker), Some(broker_epoch)) => {
                    Ok(ControllerRequest::AllocateProducerIds { broker, broker_epoch })
                }
                _ => Err(ErrorCode::StaleBrokerEpoch),
            }
        }
        Request::ElectLeaders(body) => elect_leaders(body),
        Request::AssignReplicasToDirs(body) => directories::request(body),
        Request::AlterPartitionReassignments(body) => Ok(reassignments::request(body)),
        Request::IncrementalAlterConfigs(body) => incremental_alter_configs(body),
        Request::AlterConfigs(body) => alter_configs(body),
        Request::UpdateFeatures(body) => update_features(body),
        Request::CreateAcls(body) => Ok(security_api::create_acls(body)),
        Request::DeleteAcls(body) => Ok(security_api::delete_acls(body)),
        Request::AlterUserScramCredentials(body) => Ok(security_api::alter_credentials(body)),
        Request::AlterClientQuotas(body) => Ok(security_api::alter_quotas(body)),
        _ => return None,
    })
}

fn endpoint(listener: &broker_registration_request::Listener) -> Endpoint {
    Endpoint {
        name: shared(&listener.name),
        host: shared(&listener.host),
        port: listener.port,
        security_protocol: listener.security_protocol,
    }
}

fn alter_partition(
    body: &broker_wire::messages::AlterPartitionRequest,
    broker: broker_types::BrokerId,
    broker_epoch: broker_types::BrokerEpoch,
) -> AlterPartition {
    let partitions = body.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| AlterOnePartition {
            partition: TopicIdPartition { topic: from_uuid(topic.topic_id), partition: partition.partition_index },
            leader_epoch: LeaderEpoch(partition.leader_epoch),
            partition_epoch: PartitionEpoch(partition.partition_epoch),
            isr: if partition.new_isr_with_epochs.is_empty() {
                from_broker_ids(&partition.new_isr).into_iter().map(|broker| (broker, None)).collect()
            } else {
                partition
                    .new_isr_with_epochs
                    .iter()
                    .filter_map(|member| {
                        Some((from_broker_id(member.broker_id)?, from_broker_epoch(member.broker_epoch)))
                    })
                    .collect()
            },
            recovery: if partition.leader_recovery_state == 1 {
                LeaderRecoveryState::Recovering
            } else {
                LeaderRecoveryState::Recovered
            },
        })
    });
    AlterPartition { broker, broker_epoch, partitions: partitions.collect() }
}

fn elect_leaders(body: &ElectLeadersRequest) -> Result<ControllerRequest, ErrorCode> {
    let election = match body.election_type {
        0 => ElectionType::Preferred,
        1 => ElectionType::Unclean,
        _ => return Err(ErrorCode::InvalidRequest),
    };
    let partitions = body.topic_partitions.as_ref().map(|topics| topics.iter().flat_map(elected).collect());
    Ok(ControllerRequest::ElectLeaders { election, partitions })
}

fn update_features(body: &UpdateFeaturesRequest) -> Result<ControllerRequest, ErrorCode> {
    let updates = body.feature_updates.iter().map(|update| {
        let allows_downgrade = match update.upgrade_type {
            // Version 0 has only the flag, and the default of this field.
            1 => update.allow_downgrade,
            2 | 3 => true,
            _ => return Err(ErrorCode::InvalidRequest),
        };
        Ok(FeatureUpdate { name: shared(&update.feature), level: update.max_version_level, allows_downgrade })
    });
    Ok(ControllerRequest::UpdateFeatures {
        updates: updates.collect::<Result<_, _>>()?,
        validate_only: body.validate_only,
    })
}

fn elected(topic: &elect_leaders_request::TopicPartitions) -> impl Iterator<Item = TopicPartition> {
    let name = from_topic_name(&topic.topic);
    topic.partitions.iter().map(move |partition| TopicPartition { topic: name.clone(), partition: *partition })
}

fn incremental_alter_configs(body: &IncrementalAlterConfigsRequest) -> Result<ControllerRequest, ErrorCode> {
    let mut resources = Vec::new();
    for resource in &body.resources {
        let mut changes = Vec::new();
        for config in &resource.configs {
            let value = || config.value.as_ref().map(shared).ok_or(ErrorCode::InvalidRequest);
            let change = match config.config_operation {
                0 => ConfigOp::Set(value()?),
                1 => ConfigOp::Delete,
                2 => ConfigOp::Append(value()?),
                3 => ConfigOp::Subtract(value()?),
                _ => return Err(ErrorCode::InvalidRequest),
            };
            changes.push((shared(&config.name), change));
        }
        let resource = config_resource(resource.resource_type, &resource.resource_name)?;
        resources.push(AlterConfigs { resource, changes, resets_others: false });
    }
    Ok(ControllerRequest::IncrementalAlterConfigs { resources, validate_only: body.validate_only })
}

fn alter_configs(body: &AlterConfigsRequest) -> Result<ControllerRequest, ErrorCode> {
    let mut resources = Vec::new();
    for resource in &body.resources {
        let changes = resource.configs.iter().map(|config| {
            let value = config.value.as_ref().ok_or(ErrorCode::InvalidRequest)?;
            Ok((shared(&config.name), ConfigOp::Set(shared(value))))
        });
        let changes = changes.collect::<Result<_, ErrorCode>>()?;
        let resource = config_resource(resource.resource_type, &resource.resource_name)?;
        resources.push(AlterConfigs { resource, changes, resets_others: true });
    }
    Ok(ControllerRequest::IncrementalAlterConfigs { resources, validate_only: body.validate_only })
}

fn config_resource(kind: i8, name: &StrBytes) -> Result<ConfigResource, ErrorCode> {
    let kind = ConfigResourceType::from_code(kind).ok_or(ErrorCode::InvalidRequest)?;
    Ok(ConfigResource { kind, name: shared(name) })
}

pub(crate) fn to_response(request: &Request, answer: Result<ControllerResponse, Refusal>) -> Response {
    match (answer, request) {
        (Ok(ControllerResponse::IncrementalAlterConfigs(results)), Request::AlterConfigs(_)) => {
            Response::AlterConfigs(altered_configs(results))
        }
        (Ok(ControllerResponse::UpdateFeatures), Request::UpdateFeatures(body)) => {
            let results = body.feature_updates.iter().map(|update| {
                let result = update_features_response::UpdatableFeatureResult::default();
                result.with_feature(update.feature.clone()).with_error_message(None)
            });
            let response = UpdateFeaturesResponse::default().with_error_message(None);
            Response::UpdateFeatures(response.with_results(results.collect()))
        }
        (Ok(ControllerResponse::AlterPartitionReassignments(results)), Request::AlterPartitionReassignments(body)) => {
            let response = reassignments::response(results);
            Response::AlterPartitionReassignments(
                response.with_allow_replication_factor_change(body.allow_replication_factor_change),
            )
        }
        (Ok(response), _) => granted(response),
        (Err(refusal), _) => refused(request, &refusal),
    }
}

fn altered_configs(results: Vec<(ConfigResource, Result<(), Refusal>)>) -> AlterConfigsResponse {
    let results = results.into_iter().map(|(resource, result)| {
        let wire = alter_configs_response::AlterConfigsResourceResponse::default()
            .with_resource_type(resource.kind as i8)
            .with_resource_name(text(&resource.name));
        match result {
            Ok(()) => wire.with_error_message(None),
            Err(refusal) => wire.with_error_code(refusal.error.code()).with_error_message(message(&refusal)),
        }
    });
    AlterConfigsResponse::default().with_responses(results.collect())
}

fn granted(response: ControllerResponse) -> Response {
    match response {
        ControllerResponse::RegisterBroker { broker_epoch } => {
            Response::BrokerRegistration(BrokerRegistrationResponse::default().with_broker_epoch(broker_epoch.0))
        }
        ControllerResponse::BrokerHeartbeat(HeartbeatReply { caught_up, fenced, should_shut_down }) => {
            Response::BrokerHeartbeat(
                BrokerHeartbeatResponse::default()
                    .with_is_caught_up(caught_up)
                    .with_is_fenced(fenced)
                    .with_should_shut_down(should_shut_down),
            )
        }
        ControllerResponse::UnregisterBroker => Response::UnregisterBroker(UnregisterBrokerResponse::default()),
        ControllerResponse::RegisterController => {
            Response::ControllerRegistration(ControllerRegistrationResponse::default())
        }
        ControllerResponse::CreateTopics(results) => Response::CreateTopics(
            CreateTopicsResponse::default().with_topics(
                results
                    .into_iter()
                    .map(|(name, result)| {
                        let wire =
                            create_topics_response::CreatableTopicResult::default().with_name(to_topic_name(&name));
                        match result {
                            Ok(created) => wire
                                .with_error_message(None)
                                .with_topic_id(to_uuid(created.id))
                                .with_num_partitions(created.partitions)
                                .with_replication_factor(created.replication_factor)
                                .with_configs(Some(
                                    created
                                        .configs
                                        .iter()
                                        .map(|config| {
                                            create_topics_response::CreatableTopicConfigs::default()
                                                .with_name(text(config.key))
                                                .with_value(Some(text(&config.value)))
                                                .with_config_source(config.source.code())
                                        })
                                        .collect(),
                                )),
                            Err(refusal) => wire
                                .with_error_code(refusal.error.code())
                                .with_error_message(message(&refusal))
                                .with_num_partitions(-1)
                                .with_replication_factor(-1)
                                .with_configs(None),
                        }
                    })
                    .collect(),
            ),
        ),
        ControllerResponse::DeleteTopics(results) => Response::DeleteTopics(
            DeleteTopicsResponse::default().with_responses(
                results
                    .into_iter()
                    .map(|(asked, result)| {
                        let wire = delete_topics_response::DeletableTopicResult::default();
                        match (result, asked) {
                            (Ok((id, name)), _) => {
                                wire.with_topic_id(to_uuid(id)).with_name(Some(to_topic_name(&name)))
                            }
                            (Err(refusal), TopicRef::Name(name)) => {
                                refused_topic(wire, &refusal).with_name(Some(to_topic_name(&name)))
                            }
                            (Err(refusal), TopicRef::Id(id)) => {
                                refused_topic(wire, &refusal).with_topic_id(to_uuid(id)).with_name(None)
                            }
                        }
                    })
                    .collect(),
            ),
        ),
        ControllerResponse::CreatePartitions(results) => Response::CreatePartitions(
            CreatePartitionsResponse::default().with_results(
                results
                    .into_iter()
                    .map(|(name, result)| {
                        let wire = create_partitions_response::CreatePartitionsTopicResult::default()
                            .with_name(to_topic_name(&name));
                        match result {
                            Ok(()) => wire.with_error_message(None),
                            Err(refusal) => {
                                wire.with_error_code(refusal.error.code()).with_error_message(message(&refusal))
                            }
                        }
                    })
                    .collect(),
            ),
        ),
        ControllerResponse::AlterPartition(results) => Response::AlterPartition(altered(results)),
        ControllerResponse::AllocateProducerIds { first, count } => Response::AllocateProducerIds(
            AllocateProducerIdsResponse::default()
                .with_producer_id_start(broker_wire::messages::ProducerId(first.0))
                .with_producer_id_len(count),
        ),
        ControllerResponse::IncrementalAlterConfigs(results) => Response::IncrementalAlterConfigs(
            IncrementalAlterConfigsResponse::default().with_responses(
                results
                    .into_iter()
                    .map(|(resource, result)| {
                        let wire = incremental_alter_configs_response::AlterConfigsResourceResponse::default()
                            .with_resource_type(resource.kind as i8)
                            .with_resource_name(text(&resource.name));
                        match result {
                            Ok(()) => wire.with_error_message(None),
                            Err(refusal) => {
                                wire.with_error_code(refusal.error.code()).with_error_message(message(&refusal))
                            }
                        }
                    })
                    .collect(),
            ),
        ),
        ControllerResponse::ElectLeaders(results) => {
            let mut topics: Vec<ReplicaElectionResult> = Vec::new();
            for (partition, result) in results {
                let name = to_topic_name(&partition.topic);
                if topics.last().is_none_or(|topic| topic.topic != name) {
                    topics.push(ReplicaElectionResult::default().with_topic(name));
                }
                let wire = PartitionResult::default().with_partition_id(partition.partition);
                let wire = match result {
                    Ok(()) => wire.with_error_message(None),
                    Err(refusal) => wire.with_error_code(refusal.error.code()).with_error_message(message(&refusal)),
                };
                topics.last_mut().expect("just pushed").partition_result.push(wire);
            }
            Response::ElectLeaders(ElectLeadersResponse::default().with_replica_election_results(topics))
        }
        ControllerResponse::AlterPartitionReassignments(results) => {
            Response::AlterPartitionReassignments(reassignments::response(results))
        }
        ControllerResponse::UpdateFeatures => Response::UpdateFeatures(UpdateFeaturesResponse::default()),
        ControllerResponse::AssignReplicasToDirs(results) => {
            Response::AssignReplicasToDirs(directories::response(results))
        }
        ControllerResponse::CreateAcls(results) => security_api::created_acls(&results),
        ControllerResponse::DeleteAcls(results) => security_api::deleted_acls(&results),
        ControllerResponse::AlterCredentials(results) => security_api::altered_credentials(&results),
        ControllerResponse::AlterQuotas(results) => security_api::altered_quotas(&results),
        ControllerResponse::ReserveOffsets => unreachable!("only the quorum's driver reserves offsets"),
    }
}

fn refused_topic(
    wire: delete_topics_response::DeletableTopicResult,
    refusal: &Refusal,
) -> delete_topics_response::DeletableTopicResult {
    wire.with_error_code(refusal.error.code()).with_error_message(message(refusal))
}

fn altered(
    results: Vec<(TopicIdPartition, Result<broker_core::controller::AlteredPartition, ErrorCode>)>,
) -> AlterPartitionResponse {
    let mut topics: Vec<alter_partition_response::TopicData> = Vec::new();
    for (partition, result) in results {
        let id = to_uuid(partition.topic);
        if topics.last().is_none_or(|topic| topic.topic_id != id) {
            topics.push(alter_partition_response::TopicData::default().with_topic_id(id));
        }
        let wire = alter_partition_response::PartitionData::default().with_partition_index(partition.partition);
        let wire = match result {
            Ok(now) => wire
                .with_leader_id(to_broker_id(now.leader))
                .with_leader_epoch(now.leader_epoch.0)
                .with_isr(to_broker_ids(&now.isr))
                .with_leader_recovery_state(now.recovery.code())
                .with_partition_epoch(now.partition_epoch.0),
            Err(error) => wire.with_error_code(error.code()),
        };
        topics.last_mut().expect("just pushed").partitions.push(wire);
    }
    AlterPartitionResponse::default().with_topics(topics)
}

/// The response to a refused request. The error is at the top level if the API has one there, otherwise in each item.
pub(crate) fn refused(request: &Request, refusal: &Refusal) -> Response {
    let code = refusal.error.code();
    match request {
        Request::BrokerRegistration(_) => Response::BrokerRegistration(
            BrokerRegistrationResponse::default().with_error_code(code).with_broker_epoch(-1),
        ),
        Request::BrokerHeartbeat(_) => {
            Response::BrokerHeartbeat(BrokerHeartbeatResponse::default().with_error_code(code).with_is_fenced(true))
        }
        Request::UnregisterBroker(_) => Response::UnregisterBroker(
            UnregisterBrokerResponse::default().with_error_code(code).with_error_message(message(refusal)),
        ),
        Request::ControllerRegistration(_) => Response::ControllerRegistration(
            ControllerRegistrationResponse::default().with_error_code(code).with_error_message(message(refusal)),
        ),
        Request::CreateTopics(body) => granted(ControllerResponse::CreateTopics(
            body.topics.iter().map(|topic| (from_topic_name(&topic.name), Err(refusal.clone()))).collect(),
        )),
        Request::DeleteTopics(body) => granted(ControllerResponse::DeleteTopics(
            body.topics
                .iter()
                .map(|topic| match &topic.name {
                    Some(name) => TopicRef::Name(from_topic_name(name)),
                    None => TopicRef::Id(from_uuid(topic.topic_id)),
                })
                .chain(body.topic_names.iter().map(|name| TopicRef::Name(from_topic_name(name))))
                .map(|topic| (topic, Err(refusal.clone())))
                .collect(),
        )),
        Request::CreatePartitions(body) => granted(ControllerResponse::CreatePartitions(
            body.topics.iter().map(|topic| (from_topic_name(&topic.name), Err(refusal.clone()))).collect(),
        )),
        Request::AssignReplicasToDirs(_) => {
            Response::AssignReplicasToDirs(AssignReplicasToDirsResponse::default().with_error_code(code))
        }
        Request::AllocateProducerIds(_) => {
            Response::AllocateProducerIds(AllocateProducerIdsResponse::default().with_error_code(code))
        }
        Request::IncrementalAlterConfigs(body) => Response::IncrementalAlterConfigs(
            IncrementalAlterConfigsResponse::default().with_responses(
                body.resources
                    .iter()
                    .map(|resource| {
                        incremental_alter_configs_response::AlterConfigsResourceResponse::default()
                            .with_resource_type(resource.resource_type)
                            .with_resource_name(resource.resource_name.clone())
                            .with_error_code(code)
                            .with_error_message(message(refusal))
                    })
                    .collect(),
            ),
        ),
        Request::ElectLeaders(body) => {
            let partitions = body.topic_partitions.iter().flatten().flat_map(elected);
            let results = partitions.map(|partition| (partition, Err(refusal.clone()))).collect();
            match granted(ControllerResponse::ElectLeaders(results)) {
                Response::ElectLeaders(body) => Response::ElectLeaders(body.with_error_code(code)),
                other => other,
            }
        }
        Request::AlterConfigs(body) => Response::AlterConfigs(
            AlterConfigsResponse::default().with_responses(
                body.resources
                    .iter()
                    .map(|resource| {
                        alter_configs_response::AlterConfigsResourceResponse::default()
                            .with_resource_type(resource.resource_type)
                            .with_resource_name(resource.resource_name.clone())
                            .with_error_code(code)
                            .with_error_message(message(refusal))
                    })
                    .collect(),
            ),
        ),
        Request::AlterPartitionReassignments(_) => {
            Response::AlterPartitionReassignments(reassignments::refused(refusal))
        }
        Request::UpdateFeatures(_) => Response::UpdateFeatures(
            UpdateFeaturesResponse::default().with_error_code(code).with_error_message(message(refusal)),
        ),
        Request::AddRaftVoter(_) => Response::AddRaftVoter(
            AddRaftVoterResponse::default().with_error_code(code).with_error_message(message(refusal)),
        ),
        Request::UpdateRaftVoter(_) => {
            Response::UpdateRaftVoter(UpdateRaftVoterResponse::default().with_error_code(code))
        }
        Request::RemoveRaftVoter(_) => Response::RemoveRaftVoter(
            RemoveRaftVoterResponse::default().with_error_code(code).with_error_message(message(refusal)),
        ),
        Request::DescribeQuorum(_) => {
            Response::DescribeQuorum(DescribeQuorumResponse::default().with_error_code(code).with_error_message(None))
        }
        _ => security_api::refused(request, refusal)
            .unwrap_or_else(|| Response::AlterPartition(AlterPartitionResponse::default().with_error_code(code))),
    }
}

/// Whether the response comes from a node that is not the active controller.
pub(crate) fn is_not_controller(response: &Response) -> bool {
    let code = match response {
        Response::BrokerRegistration(body) => body.error_code,
        Response::BrokerHeartbeat(body) => body.error_code,
        Response::UnregisterBroker(body) => body.error_code,
        Response::ControllerRegistration(body) => body.error_code,
        Response::CreateTopics(body) => body.topics.first().map_or(0, |topic| topic.error_code),
        Response::DeleteTopics(body) => body.responses.first().map_or(0, |topic| topic.error_code),
        Response::CreatePartitions(body) => body.results.first().map_or(0, |topic| topic.error_code),
        Response::AlterPartition(body) => body.error_code,
        Response::ElectLeaders(body) => body.error_code,
        Response::AlterPartitionReassignments(body) => body.error_code,
        Response::AllocateProducerIds(body) => body.error_code,
        Response::UpdateFeatures(body) => body.error_code,
        Response::AssignReplicasToDirs(body) => body.error_code,
        Response::IncrementalAlterConfigs(body) => body.responses.first().map_or(0, |resource| resource.error_code),
        Response::AlterConfigs(body) => body.responses.first().map_or(0, |resource| resource.error_code),
        Response::CreateAcls(body) => body.results.first().map_or(0, |one| one.error_code),
        Response::DeleteAcls(body) => body.filter_results.first().map_or(0, |one| one.error_code),
        Response::AlterUserScramCredentials(body) => body.results.first().map_or(0, |one| one.error_code),
        Response::AlterClientQuotas(body) => body.entries.first().map_or(0, |one| one.error_code),
        Response::AddRaftVoter(AddRaftVoterResponse { error_code, .. })
        | Response::UpdateRaftVoter(UpdateRaftVoterResponse { error_code, .. })
        | Response::RemoveRaftVoter(RemoveRaftVoterResponse { error_code, .. }) => {
            return *error_code == ErrorCode::NotLeaderOrFollower.code();
        }
        _ => 0,
    };
    code == ErrorCode::NotController.code()
}

/// Leaves out what `version` cannot express.
pub(crate) fn for_version(version: i16, response: Response) -> Response {
    match response {
        Response::ElectLeaders(body) if version == 0 => Response::ElectLeaders(body.with_error_code(0)),
        response => response,
    }
}

/// The version that nodes of this broker use among themselves.
pub(crate) fn version(request: &Request) -> i16 {
    request.api_key().versions().max
}
