//! What every handler knows about its request: where it arrived, who sent it, what that principal may do, and its quotas.

use super::refused_batches::RefusedBatches;
use crate::node::{Node, Via};
use crate::security::Caller;
use broker_core::authorizer::{Operation, Resource, Rights, Subject};
use broker_core::coordinator::Client;
use broker_core::metadata::MetadataImage;
use broker_core::quota::{Kind, Quota};
use broker_security::Protocol;
use broker_types::ErrorCode;
use broker_wire::{ApiKey, RequestHeader};
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The first version of AddPartitionsToTxn that only brokers send.
pub(super) const FROM_BROKERS: i16 = 4;

pub(crate) struct Context<'a> {
    pub(super) node: &'a Arc<Node>,
    pub(super) via: &'a Via,
    pub(super) header: &'a RequestHeader,
    pub(super) caller: &'a Caller,
    pub(super) usage: &'a Usage,
    /// `None` inside an envelope.
    pub(super) link: Option<&'a Link>,
    /// The ACLs that decide about the whole request. `None` without an authorizer, and until the node has read them.
    acls: Option<Arc<MetadataImage>>,
    /// A request with many denied parts gets one line.
    has_logged: AtomicBool,
}

/// Lives as long as a connection.
#[derive(Default)]
pub(crate) struct Link {
    /// The first request for a share session sets it.
    pub(super) shares: OnceLock<(broker_core::share::leader::ConnectionId, tokio::sync::oneshot::Sender<()>)>,
    pub(super) refused: RefusedBatches,
}

/// What a request costs, and how long its connection must rest for that.
#[derive(Default)]
pub(crate) struct Usage {
    /// `None` while the cluster has no quotas.
    quotas: Option<Arc<MetadataImage>>,
    pub(super) bytes: usize,
    /// The quota that gets the time of the request, once that is known.
    time_quota: OnceLock<Quota>,
    delay_ms: AtomicI32,
}

impl Usage {
    pub(crate) fn new(node: &Node, bytes: usize) -> Self {
        let image = node.metadata.borrow();
        Usage {
            quotas: image.security().has_quotas().then(|| image.clone()),
            bytes,
            time_quota: OnceLock::new(),
            delay_ms: AtomicI32::new(0),
        }
    }

    /// Counts the time that the request has taken. It delays the client's next request, on whichever connection.
    pub(crate) fn end(&self, node: &Node, busy: Duration) {
        if let Some(quota) = self.time_quota.get() {
            node.security.charge(quota, node.env.mono(), busy.as_secs_f64() * 100.0);
        }
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.quotas.is_some()
    }

    pub(crate) fn delay(&self) -> Duration {
        Duration::from_millis(self.delay_ms.load(Ordering::Relaxed).unsigned_abs().into())
    }

    /// Makes the delay at least this long. Returns it.
    pub(super) fn delay_by(&self, ms: i32) -> i32 {
        self.delay_ms.fetch_max(ms, Ordering::Relaxed).max(ms)
    }
}

impl<'a> Context<'a> {
    pub(crate) fn new(
        node: &'a Arc<Node>,
        via: &'a Via,
        header: &'a RequestHeader,
        caller: &'a Caller,
        usage: &'a Usage,
    ) -> Self {
        let acls = node.config.security.authorizer.as_ref().and_then(|_| node.loaded_image());
        Context { node, via, header, caller, usage, link: None, acls, has_logged: AtomicBool::new(false) }
    }

    pub(crate) fn on(self, link: &'a Link) -> Self {
        Context { link: Some(link), ..self }
    }

    pub(super) fn version(&self) -> i16 {
        self.header.api_version
    }

    /// The sender, as the descriptions of groups show it.
    pub(super) fn client(&self) -> Client {
        let rights = (self.header.api_key == ApiKey::ConsumerGroupHeartbeat).then(|| self.rights()).flatten();
        Client { id: self.caller.client_id.clone(), host: format!("/{}", self.caller.address).into(), rights }
    }

    /// For decisions in a state machine. `None` without an authorizer.
    pub(super) fn rights(&self) -> Option<Arc<Rights>> {
        self.node
            .config
            .security
            .authorizer
            .as_ref()
            .map(|authorizer| Arc::new(Rights::new(authorizer, self.subject())))
    }

    /// The caller, if the controller could treat it otherwise than this broker. Without one, a request needs no envelope, which
    /// the controllers of earlier releases cannot open.
    pub(super) fn forwarded(&self) -> Option<Caller> {
        let has_login =
            self.caller.user() != "ANONYMOUS" || self.node.security.to_controllers.protocol() != Protocol::Plaintext;
        (has_login || self.has_authorizer() || self.usage.is_limited()).then(|| self.caller.clone())
    }

    pub(super) fn has_authorizer(&self) -> bool {
        self.node.config.security.authorizer.is_some()
    }

    fn subject(&self) -> Subject<'_> {
        Subject {
            principal: &self.caller.principal,
            host: &self.caller.host,
            former_principal: self.caller.former_principal.as_deref(),
        }
    }

    pub(super) fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let (authorizer, acls) = (self.node.config.security.authorizer.as_ref(), self.acls.as_deref());
        authorizer.is_none_or(|one| one.allows(acls.map(MetadataImage::security), self.subject(), operation, resource))
    }

    pub(super) fn allows_any_write(&self) -> bool {
        let (authorizer, acls) = (self.node.config.security.authorizer.as_ref(), self.acls.as_deref());
        authorizer.is_none_or(|one| one.allows_any_write(acls.map(MetadataImage::security), self.subject()))
    }

    /// Like `allows`, but logs a denial, and returns the error of that type of resource.
    pub(super) fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<(), ErrorCode> {
        if self.allows(operation, resource) {
            return Ok(());
        }
        if !self.has_logged.swap(true, Ordering::Relaxed) {
            let (Subject { principal, host, .. }, request) = (self.subject(), self.header.api_key.name());
            let why = self.acls.is_none().then_some("only super.users are served until the node has read all ACLs");
            tracing::info!(principal, host, request, ?operation, ?resource, why, "denied");
        }
        Err(match resource {
            Resource::Topic(_) => ErrorCode::TopicAuthorizationFailed,
            Resource::Group(_) => ErrorCode::GroupAuthorizationFailed,
            Resource::TransactionalId(_) => ErrorCode::TransactionalIdAuthorizationFailed,
            _ => ErrorCode::ClusterAuthorizationFailed,
        })
    }

    /// What the caller may do with a resource, as bits by Kafka's numbers. A special value unless it `has_asked` (KIP-430).
    pub(super) fn operations(&self, resource: Resource<'_>, has_asked: bool) -> i32 {
        match () {
            () if !has_asked => i32::MIN,
            () if resource == Resource::Cluster && !self.allows(Operation::Describe, resource) => 0,
            () => resource
                .operations()
                .iter()
                .filter(|one| self.allows(**one, resource))
                .map(|one| 1 << *one as i32)
                .sum(),
        }
    }

    pub(super) fn quota(&self, kind: Kind) -> Option<Quota> {
        let image = self.usage.quotas.as_ref()?.security();
        let user = self.caller.former_user_with_quota(image).unwrap_or(self.caller.user());
        Quota::of_client(image, kind, user, &self.caller.client_id)
    }

    /// Whether the cluster needs this request to keep running. No quota delays it.
    pub(super) fn is_from_node(&self) -> bool {
        use ApiKey::*;
        let api = self.header.api_key;
        let is_of_quorum = matches!(api, Fetch | FetchSnapshot | UpdateRaftVoter | ControllerRegistration);
        let is_of_broker = matches!(
            api,
            AlterPartition | BrokerRegistration | BrokerHeartbeat | AllocateProducerIds | AssignReplicasToDirs
        );
        (is_of_quorum || is_of_broker || api == AddPartitionsToTxn && self.version() >= FROM_BROKERS)
            && self.allows(Operation::ClusterAction, Resource::Cluster)
    }

    /// Delays a caller that is above its `request_percentage`, and lets [`Usage::end`] count this request.
    pub(super) fn count_time(&self) {
        if let Some(quota) = self.quota(Kind::RequestTime) {
            self.charge(Kind::RequestTime, 0.0);
            let _ = self.usage.time_quota.set(quota);
        }
    }

    /// Counts an amount against a quota of the caller. Returns whether the caller is above it.
    pub(super) fn charge(&self, kind: Kind, amount: f64) -> bool {
        let Some(quota) = self.quota(kind) else { return false };
        let delay = self.node.security.charge(&quota, self.node.env.mono(), amount).as_millis();
        self.usage.delay_by(i32::try_from(delay).unwrap_or(i32::MAX));
        delay > 0
    }
}
