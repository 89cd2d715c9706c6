//! What the gate of a listener needs from its node, and the quota of new connections.

use crate::node::{ListenerKind, Node};
use crate::requests;
use crate::security::Caller;
use broker_core::quota::Quota;
use broker_security::{Credentials, Mechanism, ScramKeys, Session};
use broker_wire::Response;
use std::net::IpAddr;
use std::time::Duration;

/// The longest time for which a connection above the quota stays open.
const MAX_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Users<'a>(pub(super) &'a Node, pub(super) ListenerKind);

impl Credentials for Users<'_> {
    fn scram(&self, user: &str, mechanism: Mechanism) -> Option<ScramKeys> {
        let (Users(node, _), code) = (self, mechanism.scram_code());
        let found = node.security.early.credential(&node.image(), &node.security.initial_credentials, user, code)?;
        let iterations = found.iterations.cast_unsigned();
        Some(ScramKeys { salt: found.salt, iterations, stored_key: found.stored_key, server_key: found.server_key })
    }

    fn api_versions(&self, version: i16) -> Response {
        requests::api_versions(self.0, self.1, version)
    }
}

/// Warns once if rights or quotas still have the former spelling of the caller's name.
pub(super) fn caller(node: &Node, session: &Session, address: IpAddr) -> Caller {
    let caller = Caller {
        former_principal: session.former_principal.clone(),
        ..Caller::new(session.principal.clone(), address)
    };
    if let Some(former) = &session.former_principal {
        let (image, authorizer) = (node.image(), &node.config.security.authorizer);
        let is_used = authorizer.as_ref().is_some_and(|one| one.super_users.contains(&**former))
            || image.security().acls().values().any(|acl| acl.principal == *former)
            || caller.former_user_with_quota(image.security()).is_some();
        if is_used && node.security.warned.lock().expect("never held across a panic").insert(former.clone()) {
            let (former, principal) = (&**former, &*session.principal);
            tracing::warn!(
                former,
                principal,
                "ACLs, quotas or super.users have a former spelling, which still applies; replace it"
            );
        }
    }
    caller
}

/// Counts a new connection. If its address is above the quota, returns when to close it (KIP-612).
pub(super) fn excess(node: &Node, address: IpAddr) -> Option<Duration> {
    let image = node.image();
    let quota = image
        .security()
        .has_quotas()
        .then(|| Quota::of_address(image.security(), &address.to_canonical().to_string()))??;
    let delay = node.security.charge(&quota, node.env.mono(), 1.0);
    if delay.is_zero() {
        return None;
    }
    node.security.charge(&quota, node.env.mono(), -1.0);
    Some(delay.min(MAX_DELAY))
}
