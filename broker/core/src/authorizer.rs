//! Decides what a principal may do, like Kafka's StandardAuthorizer (KIP-801): a function of the ACLs in the metadata.
//!
//! A super user may do everything. Otherwise one DENY that matches wins over every ALLOW. If no ACL is about the resource at all,
//! `allow.everyone.if.no.acl.found` decides.

use crate::metadata::SecurityImage;
pub use broker_wire::messages::Operation;
use broker_wire::records::metadata::Acl;
use std::collections::BTreeSet;
use std::sync::Arc;

/// In a filter, this number matches every type of resource, pattern, operation and permission.
const ANY: i8 = 1;
/// In a filter, the patterns that apply to a name.
const MATCH: i8 = 2;
pub const LITERAL: i8 = 3;
pub const PREFIXED: i8 = 4;
pub const DENY: i8 = Acl::DENY;
pub const ALLOW: i8 = 3;
/// The operation that stands for all.
pub const ALL: i8 = 2;
const CLUSTER_NAME: &str = "kafka-cluster";
/// The longest name, principal or host.
const MAX_TEXT_BYTES: usize = 32_767;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource<'a> {
    Topic(&'a str),
    Group(&'a str),
    Cluster,
    TransactionalId(&'a str),
}

impl<'a> Resource<'a> {
    /// Kafka's number for its type, and its name.
    #[must_use]
    pub fn parts(self) -> (i8, &'a str) {
        match self {
            Resource::Topic(name) => (2, name),
            Resource::Group(name) => (3, name),
            Resource::Cluster => (4, CLUSTER_NAME),
            Resource::TransactionalId(name) => (5, name),
        }
    }

    /// The operations that exist for its type.
    #[must_use]
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Resource::Topic(_) => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Resource::Group(_) => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Resource::Cluster => {
                &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
            Resource::TransactionalId(_) => &[Write, Describe],
        }
    }
}

/// Who asks.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// `User:name`.
    pub principal: &'a str,
    /// Its address, as Java prints it.
    pub host: &'a str,
    /// Another spelling of the principal, from an earlier release. The ACLs of both apply.
    pub former_principal: Option<&'a str>,
}

impl Subject<'_> {
    fn names(&self) -> impl Iterator<Item = &str> {
        [self.principal].into_iter().chain(self.former_principal)
    }
}

/// A subject with its authorizer, for a decision that is made after its request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Rights {
    authorizer: Authorizer,
    principal: Box<str>,
    former_principal: Option<Box<str>>,
    host: Box<str>,
}

impl Rights {
    #[must_use]
    pub fn new(authorizer: &Authorizer, Subject { principal, host, former_principal }: Subject<'_>) -> Self {
        let (authorizer, former_principal) = (authorizer.clone(), former_principal.map(Into::into));
        Rights { authorizer, principal: principal.into(), former_principal, host: host.into() }
    }

    pub(crate) fn may_describe(&self, acls: &SecurityImage, topic: &str) -> bool {
        self.may(acls, Operation::Describe, topic)
    }

    pub(crate) fn may(&self, acls: &SecurityImage, operation: Operation, topic: &str) -> bool {
        let subject = Subject {
            principal: &self.principal,
            host: &self.host,
            former_principal: self.former_principal.as_deref(),
        };
        self.authorizer.allows(Some(acls), subject, operation, Resource::Topic(topic))
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Authorizer {
    /// `super.users`
    pub super_users: BTreeSet<String>,
    /// `allow.everyone.if.no.acl.found`
    pub allows_without_acls: bool,
}

impl Authorizer {
    /// Whether the subject may do this. `acls` is `None` until the node has read them all; only super users may act then.
    #[must_use]
    pub fn allows(
        &self,
        acls: Option<&SecurityImage>,
        subject: Subject<'_>,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        if subject.names().any(|name| self.super_users.contains(name)) {
            return true;
        }
        let Some(acls) = acls else { return false };
        let (mut has_any, mut is_allowed) = (false, false);
        for acl in about(acls, resource) {
            has_any = true;
            if applies(acl, subject, operation) {
                if acl.permission != ALLOW {
                    return false;
                }
                is_allowed = true;
            }
        }
        is_allowed || !has_any && self.allows_without_acls
    }

    /// Whether the subject may write to some topic.
    #[must_use]
    pub fn allows_any_write(&self, acls: Option<&SecurityImage>, subject: Subject<'_>) -> bool {
        let allows = |name: &str| self.allows(acls, subject, Operation::Write, Resource::Topic(name));
        let grants = |acl: &&Arc<Acl>| {
            acl.resource_type == Resource::Topic("").parts().0 && applies(acl, subject, Operation::Write)
        };
        // No topic has such a name, so only patterns match it.
        let example =
            |acl: &Acl| format!("{}{}", acl.resource_name, if acl.pattern_type == PREFIXED { "?" } else { "" });
        allows("?") || acls.iter().flat_map(|acls| acls.acls().values()).filter(grants).any(|acl| allows(&example(acl)))
    }
}

/// The ACLs whose pattern matches a resource.
pub fn about<'a>(acls: &'a SecurityImage, resource: Resource<'a>) -> impl Iterator<Item = &'a Arc<Acl>> {
    let (kind, name) = resource.parts();
    let literal = acls.acls_of(kind, LITERAL).into_iter().flat_map(move |all| [all.get(name), all.get("*")]).flatten();
    // Each step finds the longest beginning of the name that can still have ACLs.
    let (prefixed, mut rest) = (acls.acls_of(kind, PREFIXED), name);
    let beginnings = std::iter::from_fn(move || {
        loop {
            let (found, entries) = prefixed?.get_prev(rest).filter(|_| !rest.is_empty())?;
            let common = found.chars().zip(rest.chars()).take_while(|(a, b)| a == b).map(|(a, _)| a.len_utf8()).sum();
            rest = &rest[..common];
            if common == found.len() {
                rest = &rest[..rest.char_indices().next_back().map_or(0, |(last, _)| last)];
                return Some(entries);
            }
        }
    });
    literal.chain(beginnings).flat_map(|entries| entries.values())
}

/// An ALLOW of an operation includes its description. A DENY includes nothing.
fn applies(acl: &Acl, subject: Subject<'_>, operation: Operation) -> bool {
    use Operation::*;
    let including: &[Operation] = match operation {
        Describe if acl.permission == ALLOW => &[Read, Write, Delete, Alter],
        DescribeConfigs if acl.permission == ALLOW => &[AlterConfigs],
        _ => &[],
    };
    (subject.names().any(|name| *acl.principal == *name) || &*acl.principal == "User:*")
        && (*acl.host == *subject.host || &*acl.host == "*")
        && (acl.operation == ALL || including.iter().chain([&operation]).any(|one| *one as i8 == acl.operation))
}

/// Returns what is wrong with a new ACL.
pub(crate) fn check(acl: &Acl) -> Result<(), &'static str> {
    let is_cluster = acl.resource_type == Resource::Cluster.parts().0;
    Err(match () {
        () if !(2..=7).contains(&acl.resource_type) => "invalid resource type",
        () if ![LITERAL, PREFIXED].contains(&acl.pattern_type) => "invalid pattern type",
        () if !(ALL..=15).contains(&acl.operation) => "invalid operation",
        () if ![DENY, ALLOW].contains(&acl.permission) => "invalid permission type",
        () if acl.resource_name.is_empty() => "the resource name is empty",
        () if is_cluster && &*acl.resource_name != CLUSTER_NAME => "the only name of the cluster is kafka-cluster",
        () if !acl.principal.contains(':') => "a principal has the form User:name",
        () if [&acl.resource_name, &acl.principal, &acl.host].iter().any(|text| text.len() > MAX_TEXT_BYTES) => {
            "a text is too long"
        }
        () => return Ok(()),
    })
}

/// Selects ACLs to describe or delete. `None` matches everything.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AclFilter {
    pub resource_type: i8,
    pub resource_name: Option<Arc<str>>,
    pub pattern_type: i8,
    pub principal: Option<Arc<str>>,
    pub host: Option<Arc<str>>,
    pub operation: i8,
    pub permission: i8,
}

impl AclFilter {
    /// Whether all its numbers have a meaning.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let limits =
            [(self.resource_type, 7), (self.pattern_type, PREFIXED), (self.operation, 15), (self.permission, ALLOW)];
        limits.iter().all(|(number, most)| (ANY..=*most).contains(number))
    }

    #[must_use]
    pub fn matches(&self, acl: &Acl) -> bool {
        let number = |wanted: i8, found: i8| wanted == ANY || wanted == found;
        let text = |wanted: &Option<Arc<str>>, found: &Arc<str>| wanted.as_ref().is_none_or(|wanted| wanted == found);
        let pattern = match (self.pattern_type, &self.resource_name) {
            (MATCH, None) => true,
            (MATCH, Some(name)) if acl.pattern_type == PREFIXED => name.starts_with(&*acl.resource_name),
            (MATCH, Some(name)) => *name == acl.resource_name || &*acl.resource_name == "*",
            (wanted, name) => number(wanted, acl.pattern_type) && text(name, &acl.resource_name),
        };
        pattern
            && number(self.resource_type, acl.resource_type)
            && text(&self.principal, &acl.principal)
            && text(&self.host, &acl.host)
            && number(self.operation, acl.operation)
            && number(self.permission, acl.permission)
    }
}
