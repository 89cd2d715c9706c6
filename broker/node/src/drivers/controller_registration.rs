//! A controller's registration (KIP-919). It shows the active controller which feature levels this process supports.

use super::channel::Backoff;
use super::forward::ControllerChannel;
use crate::node::Node;
use crate::protocol::controller_api;
use crate::race::race;
use broker_core::metadata::{FEATURES, KRAFT_VERSION};
use broker_wire::messages::controller_registration_request::{ControllerRegistrationRequest, Feature, Listener};
use broker_wire::messages::convert::{text, to_uuid};
use broker_wire::{Request, Response};
use std::sync::Arc;
use std::time::Duration;

/// Sends the registration until it is accepted or the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let mut stopping = node.stopping.clone();
    race(stopping.wait_for(|stop| *stop), register(&node)).await;
}

async fn register(node: &Arc<Node>) {
    let config = &node.config;
    let own = node.controllers.own().into_iter();
    let listeners = own.zip(&config.controller_listeners).map(|(voter, listener)| {
        Listener::default()
            .with_name(text(&listener.name))
            .with_host(text(&voter.host))
            .with_port(voter.port)
            .with_security_protocol(config.security.protocol(&listener.name) as i16)
    });
    let features = FEATURES.iter().chain([&KRAFT_VERSION]).map(|feature| {
        Feature::default()
            .with_name(text(feature.name))
            .with_min_supported_version(feature.min)
            .with_max_supported_version(feature.max)
    });
    let body = ControllerRegistrationRequest::default()
        .with_controller_id(config.node_id.0)
        .with_incarnation_id(to_uuid(node.incarnation))
        .with_listeners(listeners.collect())
        .with_features(features.collect());
    let request = Request::ControllerRegistration(body);
    let mut channel = ControllerChannel::new(node.clone(), "controller-registration");
    let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));
    loop {
        let deadline = node.env.mono() + Duration::from_secs(60);
        match channel.ask(controller_api::version(&request), &request, deadline).await {
            Some(Response::ControllerRegistration(body)) if body.error_code == 0 => return,
            _ => backoff.pause(&*node.env).await,
        }
    }
}
