//! The requests that change ACLs, SCRAM credentials and quotas, and their responses.

use super::refusal::message;
use broker_core::authorizer::AclFilter;
use broker_core::controller::{ControllerRequest, CredentialChange, QuotaChange, Refusal};
use broker_core::metadata::QuotaEntity;
use broker_security::{Mechanism, ScramKeys};
use broker_types::lean::LeanSet;
use broker_wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use broker_wire::messages::convert::text;
use broker_wire::messages::create_acls_response::AclCreationResult;
use broker_wire::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use broker_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse, CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    StrBytes, alter_client_quotas_request, alter_client_quotas_response,
};
use broker_wire::records::metadata::{Acl, QuotaName, RemoveUserScramCredentialRecord, UserScramCredentialRecord};
use broker_wire::{Request, Response};
use bytes::Bytes;
use std::sync::Arc;

pub(crate) fn shared(text: &StrBytes) -> Arc<str> {
    text.as_str().into()
}

pub(super) fn create_acls(body: &CreateAclsRequest) -> ControllerRequest {
    let acls = body.creations.iter().map(|one| Acl {
        resource_type: one.resource_type,
        resource_name: shared(&one.resource_name),
        pattern_type: one.resource_pattern_type,
        principal: shared(&one.principal),
        host: shared(&one.host),
        operation: one.operation,
        permission: one.permission_type,
    });
    ControllerRequest::CreateAcls(acls.collect())
}

pub(super) fn delete_acls(body: &DeleteAclsRequest) -> ControllerRequest {
    let filters = body.filters.iter().map(|one| AclFilter {
        resource_type: one.resource_type_filter,
        resource_name: one.resource_name_filter.as_ref().map(shared),
        pattern_type: one.pattern_type_filter,
        principal: one.principal_filter.as_ref().map(shared),
        host: one.host_filter.as_ref().map(shared),
        operation: one.operation,
        permission: one.permission_type,
    });
    ControllerRequest::DeleteAcls(filters.collect())
}

/// Only keys that cannot be used to log in go on from here.
pub(super) fn alter_credentials(body: &AlterUserScramCredentialsRequest) -> ControllerRequest {
    let deleted = body.deletions.iter().map(|one| {
        CredentialChange::Delete(RemoveUserScramCredentialRecord { name: shared(&one.name), mechanism: one.mechanism })
    });
    let set = body.upsertions.iter().map(|one| {
        // The controller refuses an unknown number.
        let mechanism = if one.mechanism == Mechanism::ScramSha256.scram_code() {
            Mechanism::ScramSha256
        } else {
            Mechanism::ScramSha512
        };
        let ScramKeys { salt, stored_key, server_key, .. } =
            ScramKeys::of_salted(mechanism, &one.salted_password, Bytes::copy_from_slice(&one.salt), 0);
        let (name, mechanism, iterations) = (shared(&one.name), one.mechanism, one.iterations);
        CredentialChange::Set(UserScramCredentialRecord { name, mechanism, salt, stored_key, server_key, iterations })
    });
    ControllerRequest::AlterCredentials(deleted.chain(set).collect())
}

pub(super) fn alter_quotas(body: &AlterClientQuotasRequest) -> ControllerRequest {
    let changes = body.entries.iter().map(|entry| QuotaChange {
        entity: entity(entry),
        values: entry.ops.iter().map(|op| (shared(&op.key), (!op.remove).then_some(op.value.to_bits()))).collect(),
    });
    ControllerRequest::AlterQuotas { changes: changes.collect(), validate_only: body.validate_only }
}

fn entity(entry: &alter_client_quotas_request::EntryData) -> QuotaEntity {
    let parts = entry.entity.iter();
    parts
        .map(|part| QuotaName { kind: shared(&part.entity_type), name: part.entity_name.as_ref().map(shared) })
        .collect()
}

fn outcome<T>(result: &Result<T, Refusal>) -> (i16, Option<StrBytes>) {
    result.as_ref().err().map_or((0, None), |refusal| (refusal.error.code(), message(refusal)))
}

pub(super) fn created_acls(results: &[Result<(), Refusal>]) -> Response {
    let results = results.iter().map(outcome);
    let results = results.map(|(code, why)| AclCreationResult::default().with_error_code(code).with_error_message(why));
    Response::CreateAcls(CreateAclsResponse::default().with_results(results.collect()))
}

pub(super) fn deleted_acls(results: &[Result<Vec<Acl>, Refusal>]) -> Response {
    let results = results.iter().map(|result| {
        let matching = result.iter().flatten().map(|acl| {
            DeleteAclsMatchingAcl::default()
                .with_error_message(None)
                .with_resource_type(acl.resource_type)
                .with_resource_name(text(&acl.resource_name))
                .with_pattern_type(acl.pattern_type)
                .with_principal(text(&acl.principal))
                .with_host(text(&acl.host))
                .with_operation(acl.operation)
                .with_permission_type(acl.permission)
        });
        let (code, why) = outcome(result);
        DeleteAclsFilterResult::default()
            .with_error_code(code)
            .with_error_message(why)
            .with_matching_acls(matching.collect())
    });
    Response::DeleteAcls(DeleteAclsResponse::default().with_filter_results(results.collect()))
}

pub(super) fn altered_credentials(results: &[(Arc<str>, Result<(), Refusal>)]) -> Response {
    let results = results.iter().map(|(user, result)| {
        let (code, why) = outcome(result);
        AlterUserScramCredentialsResult::default().with_user(text(user)).with_error_code(code).with_error_message(why)
    });
    Response::AlterUserScramCredentials(AlterUserScramCredentialsResponse::default().with_results(results.collect()))
}

pub(super) fn altered_quotas(results: &[(QuotaEntity, Result<(), Refusal>)]) -> Response {
    use alter_client_quotas_response::{EntityData, EntryData};
    let entries = results.iter().map(|(entity, result)| {
        let part = |part: &QuotaName| {
            EntityData::default().with_entity_type(text(&part.kind)).with_entity_name(part.name.as_deref().map(text))
        };
        let (code, why) = outcome(result);
        EntryData::default()
            .with_entity(entity.iter().map(part).collect())
            .with_error_code(code)
            .with_error_message(why)
    });
    Response::AlterClientQuotas(AlterClientQuotasResponse::default().with_entries(entries.collect()))
}

/// `None` for other requests.
pub(super) fn refused(request: &Request, refusal: &Refusal) -> Option<Response> {
    Some(match request {
        Request::CreateAcls(body) => created_acls(&vec![Err(refusal.clone()); body.creations.len()]),
        Request::DeleteAcls(body) => deleted_acls(&vec![Err(refusal.clone()); body.filters.len()]),
        Request::AlterUserScramCredentials(body) => {
            let users = body.deletions.iter().map(|one| &one.name).chain(body.upsertions.iter().map(|one| &one.name));
            let users: LeanSet<Arc<str>> = users.map(shared).collect();
            altered_credentials(&users.into_iter().map(|user| (user, Err(refusal.clone()))).collect::<Vec<_>>())
        }
        Request::AlterClientQuotas(body) => {
            altered_quotas(&body.entries.iter().map(|entry| (entity(entry), Err(refusal.clone()))).collect::<Vec<_>>())
        }
        _ => return None,
    })
}
