//! A client that takes its ids and epochs from responses, so that its requests reach live members and open transactions.

use super::layouts::{draw, layout};
use crate::world::{BROKER, CONTROLLER, Raw, Received};
use broker_core::metadata::{TOPIC_KEYS, TopicKey};
use broker_env::SharedEnv;
use broker_types::ErrorCode;
use broker_wire::messages::{ShareAcknowledgeResponse, ShareFetchResponse};
use broker_wire::record_batch::RecordBatch;
use broker_wire::{ApiKey, Listener, Request, Response, decode_request, decode_response};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The properties of a node with small internal topics.
pub const SETTINGS: &str = "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\n\
    transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
    transaction.state.log.min.isr=1\ngroup.initial.rebalance.delay.ms=100\nrequest.timeout.ms=2000";

pub struct Caller {
    pub env: SharedEnv,
    rng: ChaCha8Rng,
    /// The percentage of fields that get an odd value.
    pub oddness: usize,
    pub listener: Listener,
    /// Its transactional id, and its instance id if it is a static member.
    pub name: &'static str,
    pub is_static: bool,
    pub topic: &'static str,
    pub topic_ids: BTreeMap<String, u128>,
    pub group: &'static str,
    pub member: String,
    /// The generation or the member epoch.
    pub generation: i64,
    /// Id and epoch.
    pub producer: (i64, i64),
    pub sequence: i64,
    /// The id and next epoch of its fetch session.
    pub session: (i64, i64),
    pub share_epoch: i64,
    pub broker_epoch: i64,
    pub quorum_epoch: i64,
    /// The last ones that were drawn.
    pub resource_type: i64,
    pub key: TopicKey,
    pub answered: BTreeSet<(Listener, ApiKey)>,
    /// The states of the node that responses have shown.
    pub reached: BTreeSet<&'static str>,
}

impl Caller {
    pub fn new(env: SharedEnv, name: &'static str, seed: u64) -> Self {
        Caller {
            env,
            rng: ChaCha8Rng::seed_from_u64(seed),
            oddness: 0,
            listener: Listener::Broker,
            name,
            is_static: false,
            topic: name,
            topic_ids: BTreeMap::new(),
            group: name,
            member: String::new(),
            generation: -1,
            producer: (-1, -1),
            sequence: 0,
            session: (0, 0),
            share_epoch: 0,
            broker_epoch: -1,
            quorum_epoch: 1,
            resource_type: 0,
            key: TOPIC_KEYS[0],
            answered: BTreeSet::new(),
            reached: BTreeSet::new(),
        }
    }

    pub fn below(&mut self, limit: usize) -> usize {
        self.rng.next_u32() as usize % limit
    }

    pub fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())]
    }

    pub fn is_odd(&mut self) -> bool {
        self.below(100) < self.oddness
    }

    pub async fn call(&mut self, api: ApiKey, version: i16) -> Option<Response> {
        self.call_with(api, version, layout(api).1).await
    }

    /// Sends a request with these fields. Panics if there is no response although there must be one.
    pub async fn call_with(&mut self, api: ApiKey, version: i16, fields: &str) -> Option<Response> {
        let frame = draw(self, api, version, fields);
        // The decoder refuses oversized strings.
        let request = decode_request(self.listener, frame.clone()).map(|(_, request)| request);
        self.print(format!("v{version} {request:?}"));
        // These wait as long as a client wants, for records, replicas or other members.
        let may_wait = matches!(
            api,
            ApiKey::Fetch | ApiKey::Produce | ApiKey::DeleteRecords | ApiKey::JoinGroup | ApiKey::SyncGroup
        );
        let may_close = request.is_err() || matches!(&request, Ok(Request::Produce(body)) if body.acks == 0);
        let to = if self.listener == Listener::Broker { BROKER } else { CONTROLLER };
        let mut raw = Raw::open(&self.env, to).await.expect("the node takes connections");
        assert!(raw.send([&(frame.len() as u32).to_be_bytes(), &frame[..]].concat()).await);
        let response = match raw.frame(Duration::from_secs(if may_wait { 2 } else { 60 })).await {
            Received::Frame(frame) => decode_response(api, version, frame).expect("a valid response").1,
            Received::Nothing if may_wait => return None,
            Received::Closed if may_close => return None,
            other => panic!("{}: {other:?} after {api} v{version}", self.name),
        };
        self.print(format!("{response:?}"));
        self.answered.insert((self.listener, api));
        let reached = self.learn(&request.expect("it was answered"), &response);
        self.reached.extend(reached);
        Some(response)
    }

    /// The output of a failed test is the conversation that led to the failure.
    fn print(&self, message: String) {
        let message = message.replace(&"x".repeat(2000), "…").replace(&"x".repeat(100), "…");
        println!("{:?} {} {message:.900}", self.env.mono(), self.name);
    }

    /// Repeats a request until its response shows a state.
    pub async fn reach(&mut self, state: &str, api: ApiKey, version: i16, fields: &str) {
        self.reached.remove(state);
        for _ in 0..60 {
            self.call_with(api, version, fields).await;
            if self.reached.contains(state) {
                return;
            }
            self.env.sleep(Duration::from_millis(250)).await;
        }
        panic!("{api} keeps failing: no {state}");
    }

    /// Creates its topic and the internal ones, unless they exist.
    pub async fn create_topics(&mut self) {
        self.call(ApiKey::CreateTopics, 7).await;
        for fields in ["group i8=0", "transaction i8=1"] {
            self.reach("coordinator", ApiKey::FindCoordinator, 3, fields).await;
        }
    }

    /// Writes to its topic and to both coordinators. Panics unless each write succeeds soon.
    pub async fn write_everywhere(&mut self) {
        self.reach("record", ApiKey::Produce, 9, "!text i16=-1 i32=1000 [ topic [ partition plain-records ] ]").await;
        self.reach("committed offset", ApiKey::OffsetCommit, 8, layout(ApiKey::OffsetCommit).1).await;
        self.reach("producer", ApiKey::InitProducerId, 2, "transaction i32=60000").await;
    }

    /// Takes ids and epochs from a response. Returns the state that it shows.
    fn learn(&mut self, request: &Request, response: &Response) -> Option<&'static str> {
        match response {
            Response::Metadata(body) => {
                let topics = body.topics.iter().filter(|topic| !topic.topic_id.is_nil());
                let ids = topics.filter_map(|one| Some((one.name.as_ref()?.0.to_string(), one.topic_id.as_u128())));
                self.topic_ids.extend(ids);
                None
            }
            Response::FindCoordinator(body) => (body.error_code == 0).then_some("coordinator"),
            Response::Produce(body) if body.responses.first()?.partition_responses.first()?.error_code == 0 => {
                let Request::Produce(sent) = request else { return None };
                let header = *RecordBatch::parse(sent.topic_data[0].partition_data[0].records.clone()?).ok()?.header();
                if header.producer_id >= 0 {
                    self.sequence = i64::from(header.base_sequence) + i64::from(header.record_count);
                }
                Some(if header.is_transactional() { "transactional record" } else { "record" })
            }
            Response::Fetch(body) => {
                self.session = (body.session_id.into(), if body.session_id == 0 { 0 } else { self.session.1 + 1 });
                (self.session.1 > 1).then_some("fetch session")
            }
            Response::JoinGroup(body) if matches!(body.error, ErrorCode::None | ErrorCode::MemberIdRequired) => {
                (self.member, self.generation) = (body.member.as_str().to_owned(), body.generation.into());
                (body.members.len() > 1).then_some("several classic members")
            }
            Response::SyncGroup(body) => body.error.is_none().then_some("classic assignment"),
            Response::ConsumerGroupHeartbeat(body) if body.error.is_none() => {
                (self.member, self.generation) = (body.member.as_ref()?.as_str().to_owned(), body.member_epoch.into());
                (body.member_epoch > 0).then_some("consumer member")
            }
            Response::ShareFetch(ShareFetchResponse { error, .. })
            | Response::ShareAcknowledge(ShareAcknowledgeResponse { error, .. }) => {
                self.share_epoch = if error.is_none() { self.share_epoch + 1 } else { 0 };
                None
            }
            Response::JoinGroup(_) | Response::ConsumerGroupHeartbeat(_) if self.oddness == 0 => {
                (self.member, self.generation) = (String::new(), -1);
                None
            }
            Response::OffsetCommit(body) => {
                body.topics.first()?.partitions.first()?.error.is_none().then_some("committed offset")
            }
            Response::TxnOffsetCommit(body) => {
                body.topics.first()?.partitions.first()?.error.is_none().then_some("pending offset")
            }
            Response::InitProducerId(body) if body.error_code == 0 => {
                (self.producer, self.sequence) = ((body.producer_id.0, body.producer_epoch.into()), 0);
                Some("producer")
            }
            Response::EndTxn(body) if body.error.is_none() => {
                if let (Some(id), Some(epoch)) = (body.producer_id, body.producer_epoch) {
                    (self.producer, self.sequence) = ((id.0, epoch.0.into()), 0);
                }
                Some("ended transaction")
            }
            Response::ListTransactions(body) => {
                body.transactions.iter().any(|one| &*one.state == "Ongoing").then_some("open transaction")
            }
            Response::DescribeQuorum(body) => {
                self.quorum_epoch = body.topics.first()?.partitions.first()?.leader_epoch.into();
                None
            }
            Response::BrokerRegistration(body) if body.error_code == 0 => {
                self.broker_epoch = body.broker_epoch;
                None
            }
            Response::BrokerHeartbeat(body) => (body.error_code == 0 && !body.is_fenced).then_some("second broker"),
            _ => None,
        }
    }
}
