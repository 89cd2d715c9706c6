//! The ACLs of one user, and what it may do with them. Rights are checked before a name is looked up, so no topic has to exist.

use super::OPERATIONS;
use crate::admin_requests::round::Round;
use crate::client::ask;
use crate::restricted_user::Guest;
use broker_types::ErrorCode as E;
use broker_types::lean::LeanSet;
use broker_wire::messages::convert::{text, to_topic_name};
use broker_wire::messages::create_acls_request::AclCreation;
use broker_wire::messages::delete_acls_request::DeleteAclsFilter;
use broker_wire::messages::describe_configs_request::DescribeConfigsResource;
use broker_wire::messages::groups::DescribeGroupsRequest;
use broker_wire::messages::metadata_request::MetadataRequestTopic;
use broker_wire::messages::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeConfigsRequest, MetadataRequest,
};
use broker_wire::{Request, Response};
use checker::Answer;

// Kafka's numbers. The model does not take them from the broker.
const ANY: i8 = 1;
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const DELETE: i8 = 6;
const ALTER: i8 = 7;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;

/// The ends of the resources' names. Each begins with its user's name, so that an ACL for all users affects no other
/// script. Some are prefixes of others, and the last two only share one.
const NAMES: [&str; 4] = ["acl", "acl-a", "acl-aa", "acl-ab"];
const ALL_USERS: &str = "User:*";
/// No simulated host has it.
const OTHER_HOST: &str = "192.0.2.1";

/// Also a filter, in which [`ANY`] and an empty text match everything.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Acl {
    principal: String,
    kind: i8,
    name: String,
    pattern: i8,
    host: String,
    operation: i8,
    permission: i8,
}

impl Acl {
    fn draw(round: &mut Round<'_>, guest: &Guest) -> Option<Acl> {
        let (caller, operations) =
            (&mut round.caller, [ALL, READ, READ, WRITE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS]);
        let pattern = caller.pick(&[LITERAL, PREFIXED])?;
        let is_for_all = caller.below(4) == 0;
        let is_wildcard = pattern == LITERAL && !is_for_all && caller.below(4) == 0;
        Some(Acl {
            principal: if is_for_all { ALL_USERS.to_owned() } else { guest.principal() },
            kind: caller.pick(&[TOPIC, TOPIC, TOPIC, GROUP])?,
            name: if is_wildcard { "*".to_owned() } else { resource(guest, caller.pick(&NAMES)?) },
            pattern,
            host: caller.pick(&["*", "*", "*", OTHER_HOST])?.to_owned(),
            operation: caller.pick(&operations)?,
            permission: caller.pick(&[ALLOW, ALLOW, ALLOW, DENY])?,
        })
    }

    fn covers(&self, name: &str) -> bool {
        if self.pattern == PREFIXED { name.starts_with(&self.name) } else { self.name == name || self.name == "*" }
    }

    fn is_selected_by(&self, filter: &Acl) -> bool {
        let has_name = filter.name.is_empty()
            || if filter.pattern == MATCH { self.covers(&filter.name) } else { filter.name == self.name };
        let numbers =
            [(self.kind, filter.kind), (self.operation, filter.operation), (self.permission, filter.permission)];
        has_name
            && self.principal == filter.principal
            && [ANY, MATCH, self.pattern].contains(&filter.pattern)
            && ["", &self.host].contains(&&*filter.host)
            && numbers.iter().all(|(own, wanted)| own == wanted || *wanted == ANY)
    }
}

fn resource(guest: &Guest, end: &str) -> String {
    format!("{}.{end}", guest.name)
}

/// A DENY wins. Only an ALLOW implies the right to describe.
fn is_allowed(model: &LeanSet<Acl>, kind: i8, name: &str, operation: i8) -> bool {
    let implying: &[i8] = match operation {
        DESCRIBE => &[READ, WRITE, DELETE, ALTER],
        DESCRIBE_CONFIGS => &[ALTER_CONFIGS],
        _ => &[],
    };
    let has = |permission, also: &[i8]| {
        let mut own = model
            .iter()
            .filter(|acl| (acl.kind, acl.permission) == (kind, permission) && acl.host == "*" && acl.covers(name));
        own.any(|acl| [ALL, operation].contains(&acl.operation) || also.contains(&acl.operation))
    };
    has(ALLOW, implying) && !has(DENY, &[])
}

pub(crate) async fn play(round: &mut Round<'_>) -> Option<()> {
    let (guest, mut model) = (Guest::new(round.caller).await?, LeanSet::new());
    for _ in 0..OPERATIONS {
        round.use_controller();
        match round.caller.pick(&Vec::from_iter(model.clone())).filter(|_| round.caller.below(3) == 0) {
            Some(known) => delete(round, &mut model, known).await?,
            None => create(round, &guest, &mut model).await?,
        }
        round.use_informed_broker().await?;
        compare(round, &guest, &model).await?;
        for _ in 0..3 {
            try_request(round, &guest, &model).await?;
        }
    }
    Some(())
}

/// Also repeats one that exists, or is in the same request.
async fn create(round: &mut Round<'_>, guest: &Guest, model: &mut LeanSet<Acl>) -> Option<()> {
    let mut acls = vec![Acl::draw(round, guest)?, Acl::draw(round, guest)?];
    model.extend(acls.clone());
    acls.extend(round.caller.pick(&Vec::from_iter(model.clone())));
    let creations = acls.iter().map(|acl| {
        AclCreation::default()
            .with_resource_type(acl.kind)
            .with_resource_name(text(&acl.name))
            .with_resource_pattern_type(acl.pattern)
            .with_principal(text(&acl.principal))
            .with_host(text(&acl.host))
            .with_operation(acl.operation)
            .with_permission_type(acl.permission)
    });
    let results = ask!(round, CreateAcls, CreateAclsRequest::default().with_creations(creations.collect())).results;
    results.iter().try_for_each(|one| round.expect_code("CreateAcls", one.error_code, E::None))
}

/// Widens a known ACL to a filter.
async fn delete(round: &mut Round<'_>, model: &mut LeanSet<Acl>, mut filter: Acl) -> Option<()> {
    for number in [&mut filter.kind, &mut filter.operation, &mut filter.permission] {
        *number = round.caller.pick(&[*number, ANY])?;
    }
    let own_name = (filter.principal != ALL_USERS).then_some(&mut filter.name);
    for name in own_name.into_iter().chain([&mut filter.host]) {
        *name = round.caller.pick(&[name.clone(), name.clone(), String::new()])?;
    }
    filter.pattern = round.caller.pick(&[filter.pattern, ANY, MATCH])?;
    let optional = |name: &str| (!name.is_empty()).then(|| text(name));
    let asked = DeleteAclsFilter::default()
        .with_resource_type_filter(filter.kind)
        .with_resource_name_filter(optional(&filter.name))
        .with_pattern_type_filter(filter.pattern)
        .with_principal_filter(optional(&filter.principal))
        .with_host_filter(optional(&filter.host))
        .with_operation(filter.operation)
        .with_permission_type(filter.permission);
    let result =
        ask!(round, DeleteAcls, DeleteAclsRequest::default().with_filters(vec![asked])).filter_results.pop()?;
    round.expect_code("DeleteAcls", result.error_code, E::None)?;
    let deleted = model.extract_if(|acl| acl.is_selected_by(&filter)).count();
    round.caller.expect(&format!("the number of ACLs that match {filter:?}"), result.matching_acls.len(), deleted)
}

async fn compare(round: &mut Round<'_>, guest: &Guest, model: &LeanSet<Acl>) -> Option<()> {
    let body = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let (result, mut found) = (ask!(round, DescribeAcls, body), LeanSet::new());
    round.expect_code("DescribeAcls", result.error_code, E::None)?;
    for resource in result.resources {
        let is_own = resource.resource_name.starts_with(&self::resource(guest, ""));
        found.extend(resource.acls.iter().filter(|acl| is_own || *acl.principal == guest.principal()).map(|acl| Acl {
            principal: acl.principal.to_string(),
            kind: resource.resource_type,
            name: resource.resource_name.to_string(),
            pattern: resource.pattern_type,
            host: acl.host.to_string(),
            operation: acl.operation,
            permission: acl.permission_type,
        }));
    }
    round.caller.expect(&format!("the ACLs of {}", guest.principal()), &found, model)
}

async fn try_request(round: &mut Round<'_>, guest: &Guest, model: &LeanSet<Acl>) -> Option<()> {
    let caller = &mut *round.caller;
    let name = &resource(guest, caller.pick(&NAMES)?);
    let (api, kind, operation) = caller.pick(&[
        ("Fetch", TOPIC, READ),
        ("Produce", TOPIC, WRITE),
        ("Metadata", TOPIC, DESCRIBE),
        ("DescribeConfigs", TOPIC, DESCRIBE_CONFIGS),
        ("DescribeGroups", GROUP, DESCRIBE),
    ])?;
    let error = match operation {
        READ => guest.fetch(caller, name, 0, -1).await?.pop()?.error_code,
        WRITE => guest.produce(caller, name, None).await?,
        _ => match caller.send_with(&guest.client, i16::MAX, description(kind, operation, name)).await? {
            Response::Metadata(mut body) => body.topics.pop()?.error_code,
            Response::DescribeConfigs(mut body) => body.results.pop()?.error_code,
            Response::DescribeGroups(mut body) => body.groups.pop()?.error.code(),
            _ => return None,
        },
    };
    caller.report(Answer::Access {
        principal: guest.principal(),
        request: format!("{api} for {name}"),
        has_right: is_allowed(model, kind, name, operation),
        was_denied: [E::TopicAuthorizationFailed, E::GroupAuthorizationFailed].map(E::code).contains(&error),
    });
    Some(())
}

fn description(kind: i8, operation: i8, name: &str) -> Request {
    if kind == GROUP {
        Request::DescribeGroups(DescribeGroupsRequest {
            groups: vec![name.into()],
            include_authorized_operations: false,
        })
    } else if operation == DESCRIBE {
        let topics = vec![MetadataRequestTopic::default().with_name(Some(to_topic_name(&name.into())))];
        Request::Metadata(MetadataRequest::default().with_allow_auto_topic_creation(false).with_topics(Some(topics)))
    } else {
        let resource = DescribeConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(name));
        Request::DescribeConfigs(DescribeConfigsRequest::default().with_resources(vec![resource]))
    }
}
