//! DescribeAcls and DescribeUserScramCredentials. Changes go to the active controller.

use crate::node::Node;
use crate::protocol::controller_api;
use crate::protocol::security_api::shared;
use broker_core::authorizer::AclFilter;
use broker_core::controller::Refusal;
use broker_types::ErrorCode;
use broker_types::lean::LeanMap;
use broker_wire::messages::convert::text;
use broker_wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use broker_wire::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use broker_wire::messages::{
    DescribeAclsRequest, DescribeAclsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
};
use broker_wire::{Request, Response};

/// Like Kafka, a node without an authorizer refuses requests about ACLs.
pub(super) fn disabled(request: &Request) -> Response {
    const MESSAGE: &str = "No Authorizer is configured on the broker";
    match request {
        Request::DescribeAcls(_) => failed(ErrorCode::SecurityDisabled, MESSAGE),
        _ => controller_api::refused(request, &Refusal::new(ErrorCode::SecurityDisabled, MESSAGE)),
    }
}

fn failed(error: ErrorCode, message: &str) -> Response {
    Response::DescribeAcls(
        DescribeAclsResponse::default().with_error_code(error.code()).with_error_message(Some(text(message))),
    )
}

pub(super) fn describe(node: &Node, body: &DescribeAclsRequest) -> Response {
    let filter = AclFilter {
        resource_type: body.resource_type_filter,
        resource_name: body.resource_name_filter.as_ref().map(shared),
        pattern_type: body.pattern_type_filter,
        principal: body.principal_filter.as_ref().map(shared),
        host: body.host_filter.as_ref().map(shared),
        operation: body.operation,
        permission: body.permission_type,
    };
    if !filter.is_valid() {
        return failed(ErrorCode::InvalidRequest, "the filter has an unknown number");
    }
    let image = node.image();
    let mut by_resource: LeanMap<_, Vec<AclDescription>> = LeanMap::new();
    for acl in image.security().acls().values().filter(|acl| filter.matches(acl)) {
        let described = AclDescription::default().with_principal(text(&acl.principal)).with_host(text(&acl.host));
        let described = described.with_operation(acl.operation).with_permission_type(acl.permission);
        by_resource.entry((acl.resource_type, &acl.resource_name, acl.pattern_type)).or_default().push(described);
    }
    let resources = by_resource.into_iter().map(|((kind, name, pattern), acls)| {
        DescribeAclsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_pattern_type(pattern)
            .with_acls(acls)
    });
    Response::DescribeAcls(DescribeAclsResponse::default().with_error_message(None).with_resources(resources.collect()))
}

/// Shows only mechanisms and iterations. Without names, all users.
pub(super) fn describe_credentials(node: &Node, body: &DescribeUserScramCredentialsRequest) -> Response {
    let image = node.image();
    let credentials = image.security().credentials();
    let mut asked: LeanMap<&str, usize> = LeanMap::new();
    body.users.iter().flatten().for_each(|user| *asked.entry(&user.name).or_default() += 1);
    if asked.is_empty() {
        asked.extend(credentials.keys().map(|(name, _)| (&**name, 1)));
    }
    let results = asked.into_iter().map(|(name, times)| {
        let own = credentials.range((name.into(), i8::MIN)..=(name.into(), i8::MAX));
        let infos: Vec<_> = own
            .map(|(_, one)| CredentialInfo::default().with_mechanism(one.mechanism).with_iterations(one.iterations))
            .collect();
        let result = DescribeUserScramCredentialsResult::default().with_user(text(name));
        let (error, why) = match () {
            () if times > 1 => (ErrorCode::DuplicateResource, "a user may appear only once in a request"),
            () if infos.is_empty() => (ErrorCode::ResourceNotFound, "the user has no credential"),
            () => return result.with_error_message(None).with_credential_infos(infos),
        };
        result.with_error_code(error.code()).with_error_message(Some(text(why)))
    });
    let response = DescribeUserScramCredentialsResponse::default().with_error_message(None);
    Response::DescribeUserScramCredentials(response.with_results(results.collect()))
}
