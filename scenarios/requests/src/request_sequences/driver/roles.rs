//! Which broker has each role of a sequence. The nodes report that, or else their responses show it.

use super::super::operations::{PARTITIONS, PRODUCERS, Role};
use super::session::{Route, Session, Term};
use crate::client::{Unknown, ask};
use broker_core::coordinator::partition_of;
use broker_types::{CoordinatorKind, ErrorCode as E, NodeId};
use broker_wire::messages::convert::{text, to_topic_name};
use broker_wire::messages::metadata_request::MetadataRequestTopic;
use broker_wire::messages::{ApiKey, FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use scenarios_runner::cluster::{PartitionView, View};

/// The last version of FindCoordinator with a single key.
const SINGLE_KEY: i16 = 3;

pub(super) fn roles() -> impl Iterator<Item = Role> {
    let coordinators = (0..PRODUCERS).map(Role::TransactionCoordinator).chain([Role::GroupCoordinator]);
    (0..PARTITIONS).map(Role::Leader).chain(coordinators)
}

impl Session<'_> {
    pub(super) fn view<T>(&self, look: impl FnOnce(&View) -> T) -> T {
        self.driver.caller.scene.shared.view(|view| look(view))
    }

    /// The brokers that serve clients. Metadata does not list a standby.
    pub(super) fn brokers(&self) -> Vec<NodeId> {
        if self.driver.is_black_box {
            return self.view(|view| view.advertised.brokers.clone());
        }
        (1..=self.driver.caller.scene.bootstrap.len() as i32).map(NodeId).collect()
    }

    pub(super) fn is_running(&self, broker: NodeId) -> bool {
        self.driver.caller.scene.shared.is_running(broker)
    }

    pub(super) fn is_active(&self, broker: NodeId) -> bool {
        self.is_running(broker) && (self.driver.is_black_box || self.view(|view| view.is_active(broker)))
    }

    /// Another broker may not forward requests to its controller.
    pub(super) fn any_broker(&self) -> Result<NodeId, Unknown> {
        let mut candidates = self.view(|view| view.advertised.controller).into_iter().chain(self.brokers());
        candidates.find(|broker| self.is_active(*broker)).ok_or(Unknown(E::BrokerNotAvailable))
    }

    /// What a coordinator's role is about.
    fn key(&self, role: Role) -> Option<(CoordinatorKind, String)> {
        match role {
            Role::Leader(_) => None,
            Role::GroupCoordinator => Some((CoordinatorKind::Group, self.group.to_string())),
            Role::TransactionCoordinator(producer) => {
                Some((CoordinatorKind::Transaction, self.transactional_id(producer)))
            }
        }
    }

    /// The partition whose leader has a role.
    pub(super) fn partition<'v>(&self, view: &'v View, role: Role) -> Option<&'v PartitionView> {
        if let Role::Leader(partition) = role {
            return view.partition(self.topic.as_str(), partition as i32);
        }
        let (kind, name) = self.key(role)?;
        view.partition(kind.topic(), partition_of(&name, view.partition_count(kind.topic()) as i32))
    }

    pub(super) fn broker_of(&self, role: Role) -> Option<NodeId> {
        self.view(|view| match self.key(role) {
            Some((kind, name)) => view.coordinator(kind, &name),
            None => self.partition(view, role)?.leader,
        })
    }

    pub(super) fn present_terms(&self) -> Vec<Option<Term>> {
        let term = |role| match self.driver.is_black_box {
            true => self.broker_of(role).map(Term::Of),
            false => self.view(|view| Some(Term::Epoch(self.partition(view, role)?.leader_epoch))),
        };
        roles().map(term).collect()
    }

    /// Whether only the sequence has changed its state: no other election has happened, and nothing can have expired.
    pub(super) fn is_undisturbed(&self) -> bool {
        self.present_terms() == self.terms && self.now().since(self.began) < self.driver.settings.lifetime()
    }

    /// Asks the cluster whether no role has moved.
    pub(super) async fn has_same_roles(&self) -> bool {
        let asked = async {
            self.metadata(self.any_broker()?).await?;
            self.find_coordinators().await
        };
        asked.await.is_ok() && self.is_undisturbed()
    }

    /// Asks for the topic of this sequence. The response also updates the leaders in the view.
    pub(super) async fn metadata(&self, broker: NodeId) -> Result<MetadataResponse, Unknown> {
        let topic = MetadataRequestTopic::default().with_name(Some(to_topic_name(&self.topic)));
        let request = MetadataRequest::default().with_allow_auto_topic_creation(false).with_topics(Some(vec![topic]));
        Ok(ask!(self, Metadata, request, Route { client: 0, broker, api: ApiKey::Metadata, version: i16::MAX }))
    }

    /// Asks for each coordinator of this sequence, which updates the view.
    pub(super) async fn find_coordinators(&self) -> Result<(), Unknown> {
        let route = Route { client: 0, broker: self.any_broker()?, api: ApiKey::FindCoordinator, version: SINGLE_KEY };
        for (kind, name) in roles().filter_map(|role| self.key(role)) {
            let request = FindCoordinatorRequest::default()
                .with_key(text(&name))
                .with_key_type((kind == CoordinatorKind::Transaction).into());
            ask!(self, FindCoordinator, request, route);
        }
        Ok(())
    }
}
