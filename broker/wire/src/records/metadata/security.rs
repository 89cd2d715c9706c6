//! The records of ACLs, SCRAM credentials and quotas. Numbers stand for what they do in Kafka's requests.

use crate::schema::schema;
use broker_types::Uuid;
use bytes::Bytes;
use std::sync::Arc;

schema! {
    /// An ACL was created.
    pub struct AccessControlEntryRecord [0..=0, flexible 0..] {
        pub id: Uuid,
        pub acl: Acl,
    }

    pub struct RemoveAccessControlEntryRecord [0..=0, flexible 0..] {
        pub id: Uuid,
    }

    /// Replaces the credential of a user for one mechanism.
    pub struct UserScramCredentialRecord [0..=0, flexible 0..] {
        pub name: Arc<str>,
        /// 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        pub mechanism: i8,
        pub salt: Bytes,
        pub stored_key: Bytes,
        pub server_key: Bytes,
        pub iterations: i32,
    }

    pub struct RemoveUserScramCredentialRecord [0..=0, flexible 0..] {
        pub name: Arc<str>,
        pub mechanism: i8,
    }

    /// Sets or removes one quota.
    pub struct ClientQuotaRecord [0..=0, flexible 0..] {
        pub entity: Vec<QuotaName>,
        pub key: Arc<str>,
        /// The bits of a double.
        pub value: i64,
        pub remove: bool,
    }

    /// One part of whom a quota is for.
    #[derive(PartialOrd, Ord)]
    pub struct QuotaName {
        /// `user`, `client-id` or `ip`.
        pub kind: Arc<str>,
        /// `None` for the default.
        pub name: Option<Arc<str>>,
    }
}

/// Allows or denies one operation on a resource.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Acl {
    pub resource_type: i8,
    pub resource_name: Arc<str>,
    /// Whether the name is whole, or the beginning of names.
    pub pattern_type: i8,
    pub principal: Arc<str>,
    pub host: Arc<str>,
    pub operation: i8,
    pub permission: i8,
}

impl Acl {
    /// The permission that wins.
    pub const DENY: i8 = 2;
}

/// Its fields are those of its record, without tagged fields of their own.
impl crate::schema::Field for Acl {
    const MIN_SIZE: usize = 7;

    fn write(&self, to: &mut crate::schema::Writer<'_>) {
        self.resource_type.write(to);
        self.resource_name.write(to);
        self.pattern_type.write(to);
        self.principal.write(to);
        self.host.write(to);
        self.operation.write(to);
        self.permission.write(to);
    }

    fn read(from: &mut crate::schema::Reader) -> Result<Self, crate::schema::RecordError> {
        Ok(Acl {
            resource_type: i8::read(from)?,
            resource_name: Arc::read(from)?,
            pattern_type: i8::read(from)?,
            principal: Arc::read(from)?,
            host: Arc::read(from)?,
            operation: i8::read(from)?,
            permission: i8::read(from)?,
        })
    }
}
