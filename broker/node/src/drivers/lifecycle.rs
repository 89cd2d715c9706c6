//! The broker's registration, heartbeats and controlled shutdown (KIP-631, KIP-841).
//!
//! Registration gives the broker its epoch, and heartbeats keep it unfenced. Before it stops, the broker asks the controller to
//! move its leaderships to other brokers.

use super::channel::Backoff;
use super::forward::ControllerChannel;
use super::replicas::Applied;
use crate::node::Node;
use crate::protocol::controller_api;
use crate::race::{First, race};
use broker_core::metadata::{BrokerRegistration, FEATURES, KRAFT_VERSION};
use broker_env::watch;
use broker_types::{BrokerEpoch, DirectoryId, ErrorCode};
use broker_wire::messages::convert::{text, to_broker_epoch, to_offset, to_uuid};
use broker_wire::messages::{BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest, broker_registration_request};
use broker_wire::records::metadata::ConfigResource;
use broker_wire::{Request, Response};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The longest time that a controlled shutdown waits for leaderships to move.
const SHUTDOWN_PATIENCE: Duration = Duration::from_secs(30);

/// Requests a controlled shutdown. Answered when the broker may stop.
pub(crate) type ShutdownRequest = oneshot::Sender<()>;

pub(crate) struct Standing {
    /// The epoch in the clean-shutdown file (KIP-966); `None` after an unclean stop.
    pub(crate) previous_epoch: Option<BrokerEpoch>,
    pub(crate) epoch: watch::Sender<Option<BrokerEpoch>>,
    /// Whether this broker is unfenced, according to its last heartbeat.
    pub(crate) unfenced: watch::Sender<bool>,
    pub(crate) applied: watch::Receiver<Applied>,
}

/// Registers, then keeps the session alive until the node stops.
pub(crate) async fn run(node: Arc<Node>, standing: Standing, mut shutdown: oneshot::Receiver<ShutdownRequest>) {
    let mut channel = ControllerChannel::new(node.clone(), "broker-lifecycle");
    let Some(mut epoch) = register(&node, &standing, &mut channel).await else { return };
    tracing::info!(broker_epoch = %epoch, "registered");
    standing.epoch.send(Some(epoch));
    let interval = node.config.settings.heartbeat_interval;
    let mut stopping: Option<(ShutdownRequest, broker_types::MonoTime)> = None;
    let mut shutdown_taken = false;
    let mut had_stalled = false;
    let mut was_unfenced = false;
    let mut pause = Duration::ZERO;
    loop {
        let until = node.env.mono() + pause;
        if shutdown_taken {
            node.env.timer(until).await;
        } else if let First::Left(asked) = race(&mut shutdown, node.env.timer(until)).await {
            shutdown_taken = true;
            if let Ok(done) = asked {
                stopping = Some((done, node.env.mono() + SHUTDOWN_PATIENCE));
            }
        }
        // The controller waits for this offset before it unfences this broker, and before it lets another one stop whose
        // partitions this broker must lead. What counts is what the replicas have processed.
        let applied = *standing.applied.borrow();
        let disk_has_stalled = node.disk_has_stalled();
        if disk_has_stalled && !had_stalled {
            tracing::warn!("the disk does not answer; asking the controller to fence this broker");
        }
        had_stalled = disk_has_stalled;
        let body = BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(node.config.node_id.0))
            .with_broker_epoch(epoch.0)
            .with_current_metadata_offset(to_offset(applied.offset))
            .with_want_fence(!applied.logs_are_open || disk_has_stalled)
            .with_want_shut_down(stopping.is_some())
            .with_offline_log_dirs(ids(&node, node.log_dirs.offline()).map(to_uuid).collect());
        let request = Request::BrokerHeartbeat(body);
        let deadline = node.env.mono() + node.config.settings.session_timeout;
        let reply = channel.ask(controller_api::version(&request), &request, deadline).await;
        pause = interval;
        if let Some(Response::BrokerHeartbeat(body)) = reply {
            if body.error_code == 0 {
                if !body.is_fenced && !std::mem::replace(&mut was_unfenced, true) {
                    warn_of_replaced_minimum(&node);
                }
                standing.unfenced.send(!body.is_fenced);
                if body.is_fenced {
                    pause = pause.min(Duration::from_millis(100));
                }
            } else {
                let error = ErrorCode::from_code(body.error_code).unwrap_or(ErrorCode::UnknownServerError);
                tracing::warn!(%error, "heartbeat refused");
                pause = pause.min(Duration::from_millis(500));
                if error == ErrorCode::StaleBrokerEpoch && stopping.is_none() {
                    epoch = register_again(&node, &standing, &mut channel).await.unwrap_or(epoch);
                }
            }
            let may_stop = body.error_code == 0 && body.should_shut_down;
            if let Some((done, patience)) = stopping.take() {
                if may_stop || node.env.mono() >= patience {
                    let _ = done.send(());
                    return;
                }
                stopping = Some((done, patience));
                pause = pause.min(Duration::from_millis(50));
            }
        } else if let Some((done, _)) = stopping.take() {
            // No answer for a whole session: either this broker is fenced by now, or there is no controller to move its
            // leaderships.
            let _ = done.send(());
            return;
        }
    }
}

/// With eligible leader replicas, the cluster can have a minimum that no operator has set for it.
fn warn_of_replaced_minimum(node: &Node) {
    const KEY: &str = "min.insync.replicas";
    let image = node.image();
    let shared = image.config(&ConfigResource::all_brokers()).and_then(|values| values.get(KEY));
    if let Some((shared, own)) = shared.zip(node.config.given.get(KEY))
        && shared.trim() != own.trim()
    {
        tracing::warn!("{KEY}={own} has no effect: the cluster has the value {shared}; change it with kafka-configs");
    }
}

/// Tries once to take the registration back from a former process, whose request arrived late. That process is dead, because this
/// one has the lock on its directories. A broker with other directories keeps its registration. Also registers
/// a running broker that was unregistered.
async fn register_again(node: &Node, standing: &Standing, channel: &mut ControllerChannel) -> Option<BrokerEpoch> {
    let is_former = |registration: &BrokerRegistration| {
        registration.incarnation != node.incarnation
            && ids(node, 0..node.log_dirs.count()).any(|id| registration.log_dirs.contains(&id))
    };
    let (image, own) = (node.image(), (*node.broker_epoch.borrow())?);
    let is_unregistered = image.end().offset.0 > own.0;
    if !image.broker(node.config.node_id).map_or(is_unregistered, is_former) {
        return None;
    }
    let request = registration(node, None);
    let deadline = node.env.mono() + node.config.settings.session_timeout;
    let reply = channel.ask(controller_api::version(&request), &request, deadline).await?;
    let Response::BrokerRegistration(body) = reply else { return None };
    let epoch = (body.error_code == 0).then_some(BrokerEpoch(body.broker_epoch))?;
    tracing::warn!(broker_epoch = %epoch, "registered again: the registration of this process was removed or replaced");
    standing.epoch.send(Some(epoch));
    Some(epoch)
}

fn ids(node: &Node, directories: impl Iterator<Item = usize>) -> impl Iterator<Item = DirectoryId> {
    directories.filter_map(|index| node.log_dirs.id(index))
}

fn registration(node: &Node, previous_epoch: Option<BrokerEpoch>) -> Request {
    let bound = node.bound.lock().expect("never held across a panic").clone();
    let listeners = node.config.advertised_listeners.iter().map(|endpoint| {
        let port = if endpoint.port == 0 { bound.get(&endpoint.name).copied().unwrap_or(0) } else { endpoint.port };
        let host = if endpoint.host.is_empty() { "localhost" } else { &endpoint.host };
        broker_registration_request::Listener::default()
            .with_name(text(&endpoint.name))
            .with_host(text(host))
            .with_port(port)
            .with_security_protocol(node.config.security.protocol(&endpoint.name) as i16)
    });
    let features = FEATURES.iter().chain([&KRAFT_VERSION]).map(|feature| {
        broker_registration_request::Feature::default()
            .with_name(text(feature.name))
            .with_min_supported_version(feature.min)
            .with_max_supported_version(feature.max)
    });
    let body = BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(node.config.node_id.0))
        .with_cluster_id(text(&node.config.cluster_id))
        .with_incarnation_id(to_uuid(node.incarnation))
        .with_listeners(listeners.collect())
        .with_features(features.collect())
        .with_rack(node.config.rack.as_deref().map(text))
        .with_log_dirs(ids(node, node.log_dirs.online()).map(to_uuid).collect())
        .with_previous_broker_epoch(to_broker_epoch(previous_epoch));
    Request::BrokerRegistration(body)
}

/// Sends registrations until one is accepted. After a restart they are refused while the old session lasts.
async fn register(node: &Arc<Node>, standing: &Standing, channel: &mut ControllerChannel) -> Option<BrokerEpoch> {
    let request = registration(node, standing.previous_epoch);
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(500));
    loop {
        let deadline = node.env.mono() + Duration::from_secs(60);
        let reply = channel.ask(controller_api::version(&request), &request, deadline).await;
        if let Some(Response::BrokerRegistration(body)) = reply {
            match ErrorCode::from_code(body.error_code) {
                Some(ErrorCode::None) => return Some(BrokerEpoch(body.broker_epoch)),
                Some(error @ (ErrorCode::InconsistentClusterId | ErrorCode::UnsupportedVersion)) => {
                    tracing::error!(%error, "the controller does not accept this broker");
                    node.fail(&format!("the controller does not accept this broker: {error}"));
                    return None;
                }
                Some(error) => tracing::info!(%error, "registration refused; retrying"),
                None => {}
            }
        }
        backoff.pause(&*node.env).await;
    }
}
