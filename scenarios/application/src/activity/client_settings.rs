//! What the requests of an application show about its settings.

use broker_types::ErrorCode;
use broker_types::lean::{LeanMap, LeanSet};
use broker_wire::record_batch::split_fetched_batches;
use broker_wire::{ApiKey, Request, RequestHeader};
use checker::SimTime;
use reports::text::{list, moment};
use std::time::Duration;

/// Clients send these from their own threads, also when the application does nothing.
const ROUTINE: [ApiKey; 8] = [
    ApiKey::Fetch,
    ApiKey::ShareFetch,
    ApiKey::Heartbeat,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::StreamsGroupHeartbeat,
    ApiKey::ShareGroupHeartbeat,
    ApiKey::Metadata,
    ApiKey::ApiVersions,
];

/// A choice of the application that gives up a guarantee.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Risk {
    NoAcks,
    AcksOfLeader,
    NoIdempotence,
    OffsetsOutside,
    NoGeneration,
}

impl Risk {
    fn phrase(self) -> &'static str {
        match self {
            Risk::NoAcks => "acks=0",
            Risk::AcksOfLeader => "acks=1",
            Risk::NoIdempotence => "enable.idempotence=false",
            Risk::OffsetsOutside => "commits of offsets outside its transactions",
            Risk::NoGeneration => "offsets in transactions without the group's generation",
        }
    }

    /// The others can only double records.
    pub(crate) fn can_lose(self) -> bool {
        matches!(self, Risk::NoAcks | Risk::AcksOfLeader)
    }
}

#[derive(Default)]
pub(crate) struct Habits {
    risks: LeanSet<Risk>,
    /// The latest value of each timeout, by the name of its setting.
    pub(crate) timeouts: LeanMap<&'static str, Duration>,
    /// When each API was first and last used.
    used: LeanMap<ApiKey, (SimTime, SimTime)>,
    /// The number of requests, without Metadata and ApiVersions.
    pub(crate) requests: u64,
    pub(crate) has_librdkafka: bool,
    /// The error of the latest OffsetFetch.
    pub(crate) refused_offsets: Option<ErrorCode>,
    pub(crate) impossible_errors: LeanSet<(ApiKey, ErrorCode)>,
}

/// The errors of its API that Kafka never returns for this request.
fn impossible_errors(request: &Request, version: i16) -> &'static [ErrorCode] {
    match request {
        // The leader checks the size of the ISR only for acks=all.
        Request::Produce(body) if body.acks == 1 => {
            &[ErrorCode::NotEnoughReplicas, ErrorCode::NotEnoughReplicasAfterAppend]
        }
        // Version 2 introduced PRODUCER_FENCED in place of INVALID_PRODUCER_EPOCH (KIP-588).
        Request::AddPartitionsToTxn(_) | Request::AddOffsetsToTxn(_) | Request::EndTxn(_) => {
            if version < 2 {
                &[ErrorCode::ProducerFenced]
            } else {
                &[ErrorCode::InvalidProducerEpoch]
            }
        }
        _ => &[],
    }
}

impl Habits {
    pub(crate) fn note(&mut self, now: SimTime, header: &RequestHeader, client: &str, request: &Request) {
        let api = header.api_key;
        self.impossible_errors.extend(impossible_errors(request, header.api_version).iter().map(|error| (api, *error)));
        self.has_librdkafka |= client == "rdkafka";
        self.used.entry(api).or_insert((now, now)).1 = now;
        self.requests += u64::from(!matches!(api, ApiKey::Metadata | ApiKey::ApiVersions));

        let millis = |count: i32| Duration::from_millis(count.try_into().unwrap_or(0));
        match request {
            Request::ApiVersions(body) => {
                let name = body.client_software_name.as_str();
                self.has_librdkafka |= name.contains("rdkafka") || name.starts_with("confluent-kafka");
            }
            Request::Produce(body) => {
                self.timeouts.insert("request.timeout.ms", millis(body.timeout_ms));
                self.risks.extend((body.acks == 0).then_some(Risk::NoAcks));
                self.risks.extend((body.acks == 1).then_some(Risk::AcksOfLeader));

                let records = body.topic_data.first().and_then(|topic| topic.partition_data.first()?.records.clone());
                let batches = records.and_then(|records| split_fetched_batches(records).ok());
                if batches.into_iter().flatten().any(|batch| batch.header().producer_id < 0) {
                    self.risks.insert(Risk::NoIdempotence);
                }
            }
            Request::JoinGroup(body) => {
                self.timeouts.insert("session.timeout.ms", body.session_timeout);
                self.timeouts.extend(body.rebalance_timeout.map(|time| ("max.poll.interval.ms", time)));
            }
            Request::ConsumerGroupHeartbeat(body) => {
                self.timeouts.extend(body.rebalance_timeout.map(|time| ("max.poll.interval.ms", time)));
            }
            Request::InitProducerId(body) if body.transactional_id.is_some() => {
                self.timeouts.insert("transaction.timeout.ms", millis(body.transaction_timeout_ms));
            }
            Request::OffsetCommit(_) if self.has_used(&[ApiKey::EndTxn]) => _ = self.risks.insert(Risk::OffsetsOutside),
            Request::TxnOffsetCommit(body) if body.member.as_str().is_empty() && self.uses_group() => {
                self.risks.insert(Risk::NoGeneration);
            }
            _ => {}
        }
    }

    fn has_used(&self, apis: &[ApiKey]) -> bool {
        apis.iter().any(|api| self.used.contains_key(api))
    }

    pub(crate) fn uses_group(&self) -> bool {
        self.has_used(&[ApiKey::JoinGroup, ApiKey::ConsumerGroupHeartbeat, ApiKey::StreamsGroupHeartbeat])
    }

    /// A member of a share group can acknowledge with each fetch.
    pub(crate) fn has_tried_to_commit(&self) -> bool {
        self.has_used(&[ApiKey::OffsetCommit, ApiKey::TxnOffsetCommit, ApiKey::ShareFetch])
    }

    /// The time from the first fetch to the first commit.
    pub(crate) fn commit_interval(&self) -> Option<Duration> {
        let first = |api: ApiKey| Some(self.used.get(&api)?.0.0);
        let commit = first(ApiKey::TxnOffsetCommit).or(first(ApiKey::OffsetCommit))?;
        Some(Duration::from_nanos(commit.saturating_sub(first(ApiKey::Fetch)?)))
    }

    /// A sentence with the risks that can explain a failure.
    pub(crate) fn risks(&self, can_explain: &dyn Fn(Risk) -> bool) -> Option<String> {
        let risks = self.risks.iter().filter(|risk| can_explain(**risk));
        let phrases: Vec<String> = risks.map(|risk| risk.phrase().to_owned()).collect();
        (!phrases.is_empty()).then(|| format!("The application's requests show {}.", list(&phrases)))
    }

    /// A sentence if the application lacks its committed offsets.
    pub(crate) fn missing_offsets(&self) -> Option<String> {
        let known = if self.has_librdkafka { "; librdkafka can hang after that (its issue 5586)" } else { "" };
        Some(format!("Its last OffsetFetch got {}{known}.", self.refused_offsets?.name()))
    }

    pub(crate) fn last_request(&self) -> Option<String> {
        let last = |ignored: &[ApiKey]| {
            let counted = self.used.iter().filter(|(api, _)| !ignored.contains(api));
            let (api, (_, at)) = counted.max_by_key(|(_, (_, at))| *at)?;
            Some(format!("{} at {}", api.name(), moment(Duration::from_nanos(at.0))))
        };

        let latest = last(&[])?;
        Some(match last(&ROUTINE).filter(|other| *other != latest) {
            Some(other) => format!("Its last request was {latest}; apart from polls and heartbeats, it was {other}."),
            None => format!("Its last request was {latest}."),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::{ProducerEpoch, ProducerId};
    use broker_wire::messages::{EndTxnRequest, ProduceRequest};

    #[test]
    fn only_acks_all_can_lack_replicas() {
        let impossible = |acks| impossible_errors(&Request::Produce(ProduceRequest::default().with_acks(acks)), 9);
        assert_eq!(impossible(1), [ErrorCode::NotEnoughReplicas, ErrorCode::NotEnoughReplicasAfterAppend]);
        assert_eq!(impossible(-1), []);
    }

    #[test]
    fn the_error_of_a_fenced_producer_depends_on_the_version() {
        let request = Request::EndTxn(EndTxnRequest {
            transactional_id: "a".into(),
            producer_id: ProducerId(1),
            producer_epoch: ProducerEpoch(0),
            commit: true,
        });
        assert_eq!(impossible_errors(&request, 1), [ErrorCode::ProducerFenced]);
        assert_eq!(impossible_errors(&request, 2), [ErrorCode::InvalidProducerEpoch]);
    }
}
