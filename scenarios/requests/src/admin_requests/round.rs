//! The requests of one script, and the conditions under which their results are known.

use crate::client::{Caller, Disruption, ask};
use broker_core::coordinator::partition_of;
use broker_types::{
    CoordinatorKind, ErrorCode, GroupId, LeaderEpoch, Mark, MonoTime, NodeId, TopicId, TopicName, Uuid,
};
use broker_wire::messages::convert::{from_error_code, to_uuid};
use broker_wire::messages::metadata_request::MetadataRequestTopic;
use broker_wire::messages::{ApiKey, MetadataRequest};
use broker_wire::{Request, Response};
use checker::Rule;
use reports::FaultKind;
use scenarios_file::Software;
use scenarios_runner::cluster::properties;
use std::collections::BTreeMap;
use std::time::Duration;

/// The partitions of a round's topic.
pub(super) const PARTITIONS: i32 = 2;

/// The errors for the second copy of a valid change.
const DONE_BEFORE: [ErrorCode; 3] =
    [ErrorCode::TopicAlreadyExists, ErrorCode::UnknownTopicId, ErrorCode::InvalidPartitions];

pub(crate) struct Round<'a> {
    pub(super) caller: &'a mut Caller,
    pub(super) topic: TopicName,
    pub(super) topic_id: TopicId,
    /// Has the name of the topic.
    pub(super) group: GroupId,
    properties: BTreeMap<String, String>,
    /// The partition whose leader has the script's state; `None` for the controller.
    home: Option<(String, i32)>,
    /// The partitions that hold state from earlier parts of the script, with their leader epochs at that time.
    former_homes: Vec<((String, i32), Option<LeaderEpoch>)>,
    /// [`Round::era`] when the script began.
    began: (Option<LeaderEpoch>, Option<u64>),
    deadline: MonoTime,
    /// The API of the last request.
    api: ApiKey,
}

impl<'a> Round<'a> {
    pub(super) fn new(caller: &'a mut Caller) -> Self {
        let name = format!("round.{}", caller.scene.recorder.value().0);
        let mut round = Round {
            topic: name.as_str().into(),
            topic_id: Uuid::ZERO,
            group: name.as_str().into(),
            properties: properties(&caller.scenario, NodeId(1)),
            home: None,
            former_homes: Vec::new(),
            began: (None, None),
            deadline: MonoTime::NEVER,
            api: ApiKey::ApiVersions,
            caller,
        };
        round.use_controller();
        round
    }

    /// Changes when the script's state may be lost: with an election, or when offsets expire.
    fn era(&self) -> (Option<LeaderEpoch>, Option<u64>) {
        self.caller.scene.shared.view(|view| {
            let epoch = match &self.home {
                Some((topic, index)) => view.partition(topic, *index).map(|state| state.leader_epoch),
                None => view.controller.map(|(epoch, _)| epoch),
            };
            (epoch, view.marks.get(&Mark::OffsetExpired).copied())
        })
    }

    /// Whether the partition with the script's state has enough replicas in sync to take a write.
    pub(super) fn has_min_isr(&self) -> bool {
        let min = self.number("min.insync.replicas", 1) as usize;
        self.caller.scene.shared.view(|view| {
            let state = self.home.as_ref().and_then(|(topic, index)| view.partition(topic, *index));
            state.is_none_or(|state| state.isr.len() >= min.min(state.replicas.len()))
        })
    }

    /// Whether the cluster follows Apache Kafka 4.3. Earlier releases lack some requests, or return other errors.
    pub(super) fn has_current_rules(&self) -> bool {
        match &self.caller.scenario.cluster.software {
            Software::BuiltIn { .. } => true,
            Software::Described(_) => false,
            Software::Apache(kafka) => {
                let release: Vec<u32> = kafka.version.split('.').map_while(|part| part.parse().ok()).take(2).collect();
                release[..] >= [4, 3][..] && kafka.upgrade.is_none()
            }
        }
    }

    fn begin(&mut self, home: Option<(String, i32)>) {
        self.home = home;
        self.former_homes.clear();
        (self.began, self.deadline) = (self.era(), self.caller.env.mono() + Duration::from_secs(15));
    }

    pub(super) fn use_controller(&mut self) {
        self.begin(None);
        // After half of this time, a broker may forward a request again.
        self.end_before(self.time("broker.session.timeout.ms", 9000) / 2);
    }

    /// Directs further requests to the leader of a partition, and waits until it has the round's topic.
    pub(super) async fn use_leader(&mut self, topic: &str, index: i32) -> Option<()> {
        self.caller.call.broker = self.caller.scene.shared.view(|view| view.partition(topic, index)?.leader)?;
        self.begin(Some((topic.to_owned(), index)));
        loop {
            let topic = MetadataRequestTopic::default().with_topic_id(to_uuid(self.topic_id)).with_name(None);
            let found = ask!(self, Metadata, MetadataRequest::default().with_topics(Some(vec![topic]))).topics.pop()?;
            self.pause().await;
            if found.error_code == 0 {
                return self.caller.expect("the partitions of a new topic", found.partitions.len() as i32, PARTITIONS);
            }
        }
    }

    /// `None` if no other workload uses this kind of coordinator.
    pub(super) async fn use_coordinator(&mut self, kind: CoordinatorKind) -> Option<()> {
        let count = self.caller.scene.shared.view(|view| view.partition_count(kind.topic()));
        self.use_leader(kind.topic(), partition_of(self.topic.as_str(), count as i32)).await
    }

    /// Directs further requests to another leader. The script still ends if its earlier state may be lost.
    pub(super) async fn continue_at_leader(&mut self, topic: &str, index: i32) -> Option<()> {
        let mut former_homes = std::mem::take(&mut self.former_homes);
        former_homes.extend(self.home.clone().map(|home| (home, self.began.0)));
        let deadline = self.deadline;
        let expirations = self.began.1;

        self.use_leader(topic, index).await?;
        self.former_homes = former_homes;
        self.deadline = deadline;
        self.began.1 = expirations;
        Some(())
    }

    pub(super) async fn continue_at_coordinator(&mut self, kind: CoordinatorKind) -> Option<()> {
        let count = self.caller.scene.shared.view(|view| view.partition_count(kind.topic()));
        self.continue_at_leader(kind.topic(), partition_of(self.topic.as_str(), count as i32)).await
    }

    fn has_kept_former_leaders(&self) -> bool {
        self.caller.scene.shared.view(|view| {
            let mut homes = self.former_homes.iter();
            homes.all(|((topic, index), epoch)| view.partition(topic, *index).map(|state| state.leader_epoch) == *epoch)
        })
    }

    /// Ends the script before a timeout of the broker can change its state, even if that clock runs fast.
    pub(super) fn end_before(&mut self, timeout: Duration) {
        self.deadline = self.deadline.min(self.caller.env.mono() + timeout.min(Duration::from_secs(60)) / 2);
    }

    /// The same for a timeout on the broker's wall clock. `None` if the scenario lets clocks jump.
    pub(super) fn end_before_wall_time(&mut self, timeout: Duration) -> Option<()> {
        self.end_before(timeout);
        (!self.caller.has_step(&[FaultKind::ClockStep, FaultKind::ClockSkew])).then_some(())
    }

    /// Draws a broker, and waits until it has all metadata that is committed now.
    pub(super) async fn use_informed_broker(&mut self) -> Option<()> {
        let shared = self.caller.scene.shared.clone();
        let (end, broker) = (
            shared.view(|view| view.metadata_end),
            NodeId(1 + self.caller.below(self.caller.scene.bootstrap.len()) as i32),
        );
        if shared.metadata_end(broker) >= Some(end) && shared.is_running(broker) {
            self.caller.call.broker = broker;
        }
        while shared.metadata_end(self.caller.call.broker)? < end {
            self.caller.env.sleep(Duration::from_millis(20)).await;
            (self.caller.env.mono() < self.deadline).then_some(())?;
        }
        // Files and messages show only that it has fetched them. It can apply them seconds later.
        if !shared.behavior().reports_facts()
            && !shared.behavior().has(scenarios_runner::observers::probes::Probe::Metadata)
        {
            self.await_applied().await?;
        }
        Some(())
    }

    pub(super) async fn pause(&mut self) {
        self.caller.env.sleep(Duration::from_millis(200)).await;
    }

    /// Pauses while the script waits for work in the background, which began at `since`. A calm cluster must finish it soon.
    pub(super) async fn wait_for(&mut self, what: &str, since: checker::SimTime) -> Option<()> {
        if let Some(limit) = self.caller.background_limit(since) {
            let is_late = Duration::from_nanos(self.caller.call.sent.0.saturating_sub(since.0)) > limit;
            self.caller.expect(
                &format!("whether {what} ({}) takes more than {limit:?}", self.topic),
                is_late,
                false,
            )?;
        }
        self.pause().await;
        Some(())
    }

    /// A value in `server.properties`.
    pub(super) fn setting(&self, key: &str) -> Option<&str> {
        self.properties.get(key).map(|value| value.trim())
    }

    pub(super) fn number(&self, key: &str, default: u64) -> u64 {
        self.setting(key).and_then(|value| value.parse().ok()).unwrap_or(default)
    }

    pub(super) fn time(&self, key: &str, default_ms: u64) -> Duration {
        Duration::from_millis(self.number(key, default_ms))
    }

    pub(super) async fn send(&mut self, version: i16, request: Request) -> Option<Response> {
        if *self.caller.scene.stop.borrow() && self.home.is_none() {
            return None;
        }

        self.api = request.api_key();
        let response = self.caller.send(version, request).await?;
        let is_state_known = self.era() == self.began && self.has_kept_former_leaders();
        (is_state_known && self.caller.env.mono() < self.deadline).then_some(response)
    }

    /// Has an error code of the last response checked. `None` if the script cannot go on.
    pub(super) fn expect(&self, request: &str, found: ErrorCode, expected: ErrorCode) -> Option<()> {
        let may_be_repeated = || {
            let is_once =
                self.caller.scene.shared.judge(|judge| judge.context().requires(Rule::ChangesAreForwardedOnce));
            is_once == Some(false) && self.home.is_none() && expected == ErrorCode::None && DONE_BEFORE.contains(&found)
        };
        if found != expected && (Disruption::of(self.api, found).is_some() || may_be_repeated()) {
            return None;
        }
        self.caller.expect(
            &format!("{request} ({})", self.topic),
            format_args!("{}", found.name()),
            format_args!("{}", expected.name()),
        )
    }

    pub(super) fn expect_code(&self, request: &str, found: i16, expected: ErrorCode) -> Option<()> {
        self.expect(request, from_error_code(found), expected)
    }
}
