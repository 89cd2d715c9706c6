//! Users that try to use the first topic of the scenario, with and without the right.

use crate::client::{Caller, ask};
use crate::restricted_user::{Guest, create_acls, known_to_broker, metadata_end};
use broker_core::authorizer::{ALL, DENY, Operation, PREFIXED};
use broker_types::{ErrorCode, Offset};
use broker_wire::messages::create_acls_request::AclCreation;
use broker_wire::messages::delete_acls_request::DeleteAclsFilter;
use broker_wire::messages::{CreateAclsRequest, DeleteAclsRequest};
use broker_wire::{Request, Response};
use checker::Answer;

/// No broker has this id, so a fetch with it moves no high watermark.
const NO_REPLICA: i32 = 999;

/// None of them may write.
pub(super) struct Tenant {
    guest: Guest,
    topic: String,
    /// Whether it may read, on brokers that know the metadata below this offset. `None` after a change without an answer.
    may_read: Option<(bool, Offset)>,
    /// Its ACL for reading.
    deletable: Option<AclCreation>,
}

impl Tenant {
    /// It has no ACL, or may read, or has a DENY next to two ALLOWs.
    pub(super) async fn new(caller: &mut Caller) -> Option<Tenant> {
        let (topic, guest) = (caller.scenario.topics.first()?.name.clone(), Guest::new(caller).await?);
        let (read, all) = (guest.acl(&topic, Operation::Read as i8), guest.acl(&topic, ALL));
        let (may_read, deletable) = match caller.below(5) {
            0 => ((false, Offset::ZERO), None),
            1 | 2 => ((true, create_acls(caller, vec![read.clone()]).await?), Some(read)),
            _ => {
                let acls = vec![
                    all.clone().with_permission_type(DENY),
                    all.with_resource_pattern_type(PREFIXED),
                    read.clone(),
                ];
                create_acls(caller, acls).await?;
                ((false, Offset::ZERO), Some(read))
            }
        };
        Some(Tenant { guest, topic, may_read: Some(may_read), deletable })
    }

    pub(super) async fn delete_acl(&mut self, caller: &mut Caller) -> Option<()> {
        let acl = self.deletable.take()?;
        let loses_right = self.may_read.take_if(|(may_read, _)| *may_read).is_some();
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(acl.resource_type)
            .with_resource_name_filter(Some(acl.resource_name))
            .with_pattern_type_filter(acl.resource_pattern_type)
            .with_principal_filter(Some(acl.principal))
            .with_host_filter(Some(acl.host))
            .with_operation(acl.operation)
            .with_permission_type(acl.permission_type);
        let result =
            ask!(caller, DeleteAcls, DeleteAclsRequest::default().with_filters(vec![filter])).filter_results.pop()?;
        if loses_right && result.error_code == 0 {
            self.may_read = Some((false, metadata_end(caller)));
        }
        Some(())
    }

    pub(super) async fn try_request(&self, caller: &mut Caller) -> Option<()> {
        let (guest, topic, known) = (&self.guest, &self.topic, known_to_broker(caller)?);
        let (request, has_right, error) = match caller.below(8) {
            // Without records, so that a broker that lets it pass adds nothing that other checks do not know.
            0 | 1 => ("Produce", false, guest.produce(caller, topic, None).await?),
            2 => ("a follower's Fetch", false, guest.fetch(caller, topic, 0, NO_REPLICA).await?.pop()?.error_code),
            3 => {
                let request =
                    Request::CreateAcls(CreateAclsRequest::default().with_creations(vec![guest.acl(topic, ALL)]));
                let Response::CreateAcls(mut body) = caller.send_with(&guest.client, i16::MAX, request).await? else {
                    return None;
                };
                ("CreateAcls", false, body.results.pop()?.error_code)
            }
            _ => {
                let (may_read, _) = self.may_read.filter(|(_, since)| *since <= known)?;
                ("Fetch", may_read, guest.fetch(caller, topic, 0, -1).await?.pop()?.error_code)
            }
        };
        let was_denied = [ErrorCode::TopicAuthorizationFailed, ErrorCode::ClusterAuthorizationFailed]
            .map(ErrorCode::code)
            .contains(&error);
        caller.report(Answer::Access {
            principal: guest.principal(),
            request: request.to_owned(),
            has_right,
            was_denied,
        });
        Some(())
    }
}
