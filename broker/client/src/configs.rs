//! Requests for the configuration of topics and brokers.

use crate::admin::{Admin, Verdict, message};
use crate::error::ClientError;
use crate::operations::verdict;
use broker_types::{ErrorCode, NodeId, TopicName};
use broker_wire::messages::convert::{from_error_code, text};
use broker_wire::messages::describe_configs_request::DescribeConfigsResource;
use broker_wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use broker_wire::messages::{ApiKey, DescribeConfigsRequest, IncrementalAlterConfigsRequest, Request, Response};

/// The resource type of topics.
const TOPIC: i8 = 2;
/// The resource type of brokers.
const BROKER: i8 = 4;
/// The IncrementalAlterConfigs operation that sets a value.
const SET: i8 = 0;
/// The IncrementalAlterConfigs operation that restores the default.
const DELETE: i8 = 1;

/// One configuration value of a topic, according to one broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicConfig {
    /// The value, which can be the default. `None` if there is none, or if it is secret.
    pub value: Option<String>,
    /// The broker that responded. Negative for a bootstrap server, whose id is unknown: the first is -1.
    pub served_by: NodeId,
}

impl Admin {
    /// Sets one configuration value of a topic (KIP-339). `None` restores the default.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION, INVALID_CONFIG and others. After `default.api.timeout.ms`, the last error.
    pub async fn set_topic_config(&self, name: &TopicName, key: &str, value: Option<&str>) -> Result<(), ClientError> {
        self.set_config(TOPIC, name.as_str(), key, value).await
    }

    /// The same for one broker, or without `broker` for all of them (KIP-226).
    ///
    /// # Errors
    /// INVALID_REQUEST if the key cannot change while a broker runs. After `default.api.timeout.ms`, the last error.
    pub async fn set_broker_config(
        &self,
        broker: Option<NodeId>,
        key: &str,
        value: Option<&str>,
    ) -> Result<(), ClientError> {
        self.set_config(BROKER, &broker.map(|id| id.to_string()).unwrap_or_default(), key, value).await
    }

    /// Sets a quota of a client id, such as `consumer_byte_rate`.
    ///
    /// # Errors
    /// INVALID_REQUEST for an unknown key. After `default.api.timeout.ms`, the last error.
    pub async fn set_client_quota(&self, client_id: &str, key: &str, value: u64) -> Result<(), ClientError> {
        use broker_wire::messages::alter_client_quotas_request::{
            AlterClientQuotasRequest, EntityData, EntryData, OpData,
        };
        let make = |_| {
            let entity =
                EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text(client_id)));
            let change = OpData::default().with_key(text(key)).with_value(value as f64);
            let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![change]);
            Request::AlterClientQuotas(AlterClientQuotasRequest::default().with_entries(vec![entry]))
        };
        let read = |_, response| {
            let Response::AlterClientQuotas(response) = response else { return None };
            let result = response.entries.into_iter().next()?;
            Some(verdict(result.error_code, message(result.error_message), &[]))
        };
        self.ask_any(ApiKey::AlterClientQuotas, make, read).await?
    }

    /// Sets or removes one setting of a group, which need not exist.
    ///
    /// # Errors
    /// INVALID_CONFIG. After `default.api.timeout.ms`, the last error.
    pub async fn set_group_config(&self, group: &str, key: &str, value: Option<&str>) -> Result<(), ClientError> {
        const GROUP: i8 = 32;
        self.set_config(GROUP, group, key, value).await
    }

    async fn set_config(&self, kind: i8, name: &str, key: &str, value: Option<&str>) -> Result<(), ClientError> {
        let make = |_| {
            let config = AlterableConfig::default()
                .with_name(text(key))
                .with_config_operation(if value.is_some() { SET } else { DELETE })
                .with_value(value.map(text));
            let resource = AlterConfigsResource::default()
                .with_resource_type(kind)
                .with_resource_name(text(name))
                .with_configs(vec![config]);
            Request::IncrementalAlterConfigs(IncrementalAlterConfigsRequest::default().with_resources(vec![resource]))
        };
        let read = |_, response| match response {
            Response::IncrementalAlterConfigs(response) => {
                let result = response.responses.into_iter().next()?;
                Some(match from_error_code(result.error_code) {
                    ErrorCode::None => Verdict::Done(()),
                    code => Verdict::Refused(code, message(result.error_message)),
                })
            }
            _ => None,
        };
        self.ask_any(ApiKey::IncrementalAlterConfigs, make, read).await
    }

    /// Returns one configuration value of a topic, according to any broker.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION if the broker does not have the topic, INVALID_CONFIG if the key does not exist.
    /// After `default.api.timeout.ms`, the last error.
    pub async fn topic_config(&self, name: &TopicName, key: &str) -> Result<TopicConfig, ClientError> {
        let make = |_| {
            let resource = DescribeConfigsResource::default()
                .with_resource_type(TOPIC)
                .with_resource_name(text(name.as_str()))
                .with_configuration_keys(Some(vec![text(key)]));
            Request::DescribeConfigs(DescribeConfigsRequest::default().with_resources(vec![resource]))
        };
        let read = |served_by, response| match response {
            Response::DescribeConfigs(response) => {
                let result = response.results.into_iter().next()?;
                Some(match from_error_code(result.error_code) {
                    ErrorCode::None => match result.configs.into_iter().find(|config| config.name.as_str() == key) {
                        Some(config) => {
                            Verdict::Done(TopicConfig { value: config.value.map(|value| value.to_string()), served_by })
                        }
                        None => Verdict::Refused(ErrorCode::InvalidConfig, format!("topics have no {key}")),
                    },
                    code => Verdict::Refused(code, message(result.error_message)),
                })
            }
            _ => None,
        };
        self.ask_any(ApiKey::DescribeConfigs, make, read).await
    }
}
