//! Checks the changes of broker keys that the controller only stores. The node that they are for tries them out first.

use super::Context;
use crate::config::ConfigError;
use crate::config::run_time::{self, Values};
use crate::listeners::{self, Listeners};
use crate::node::{ListenerKind, Node};
use crate::protocol::controller_api;
use broker_core::controller::{AlterConfigs, ConfigOp, ControllerRequest, ControllerResponse, Refusal};
use broker_types::ErrorCode;
use broker_types::lean::LeanMap;
use broker_wire::records::metadata::{ConfigResource, ConfigResourceType};
use broker_wire::{Request, Response};

/// Takes the resources with an invalid change out of the request. Returns the response for them.
pub(super) async fn refuse_invalid(cx: &Context<'_>, request: &mut Request) -> Option<Response> {
    if !matches!(request, Request::AlterConfigs(_) | Request::IncrementalAlterConfigs(_)) {
        return None;
    }
    let Ok(ControllerRequest::IncrementalAlterConfigs { resources, .. }) = controller_api::to_controller(request)?
    else {
        return None;
    };
    // The controller refuses a repeated resource, so one trial is enough.
    let of_brokers = resources.iter().filter(|one| one.resource.kind == ConfigResourceType::Broker);
    let mut refused = LeanMap::new();
    for (resource, change) in of_brokers.map(|one| (&one.resource, one)).collect::<LeanMap<_, _>>() {
        if let Err(error) = check(cx, change).await {
            refused.insert(resource.clone(), Err(Refusal::new(ErrorCode::InvalidRequest, error.to_string())));
        }
    }
    let mut stays = resources.iter().map(|one| !refused.contains_key(&one.resource));
    match request {
        Request::AlterConfigs(body) => body.resources.retain(|_| stays.next() == Some(true)),
        Request::IncrementalAlterConfigs(body) => body.resources.retain(|_| stays.next() == Some(true)),
        _ => {}
    }
    let results = (!refused.is_empty()).then(|| refused.into_iter().collect())?;
    Some(controller_api::to_response(request, Ok(ControllerResponse::IncrementalAlterConfigs(results))))
}

async fn check(cx: &Context<'_>, change: &AlterConfigs) -> Result<(), ConfigError> {
    let AlterConfigs { resource, changes, resets_others } = change;
    let image = cx.node.image();
    let stored = image.config(resource).into_iter().flatten().filter(|(key, _)| run_time::governs_listeners(key));
    let mut values: Values = stored.map(|(key, value)| (key.to_string(), value.to_string())).collect();
    let mut concerns_listeners = *resets_others && !std::mem::take(&mut values).is_empty();
    for (key, operation) in changes {
        match operation {
            ConfigOp::Set(value) => run_time::check(key, value, resource.name.is_empty())?,
            ConfigOp::Append(_) | ConfigOp::Subtract(_) if run_time::can_change(key) => {
                return Err(ConfigError::new(key, "set the whole value"));
            }
            _ => {}
        }
        if run_time::governs_listeners(key) {
            concerns_listeners |= match operation {
                ConfigOp::Set(value) => {
                    values.insert(key.to_string(), value.to_string());
                    true
                }
                _ => values.remove(&**key).is_some(),
            };
        }
    }
    match () {
        () if !concerns_listeners => Ok(()),
        () if *resource == ConfigResource::broker(cx.node.config.node_id) => try_out(cx.node, &values).await,
        // This is the way to a node whose listeners are closed.
        () if cx.via.kind == ListenerKind::Controller => Ok(()),
        () => Err(ConfigError::new("listeners", "send their settings to the broker that has them")),
    }
}

async fn try_out(node: &Node, values: &Values) -> Result<(), ConfigError> {
    let (new, former) = (Listeners::read(&node.env, &node.config, values).await?, node.security.listeners());
    new.check_replaces(&former)?;
    for endpoint in new.all.iter().map(|one| &one.endpoint) {
        if !node.bound.lock().expect("never held across a panic").contains_key(&endpoint.name) {
            listeners::bind(&*node.env, endpoint).await.map_err(|error| {
                ConfigError::new("listeners", format!("cannot listen on {}:{}: {error}", endpoint.host, endpoint.port))
            })?;
        }
    }
    Ok(())
}
