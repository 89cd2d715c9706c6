//! ACLs, SCRAM credentials and quotas.

use broker_planted::{Bug, planted};
use broker_types::Uuid;
use broker_wire::records::metadata::{
    AccessControlEntryRecord, Acl, ClientQuotaRecord, MetadataRecord, QuotaName, RemoveUserScramCredentialRecord,
    UserScramCredentialRecord,
};
use imbl::OrdMap;
use std::sync::Arc;

/// For whom a quota is. The parts are sorted.
pub type QuotaEntity = Vec<QuotaName>;

/// The ACLs of one type of resource and pattern, by their names. Each has its id, so that a removal takes no other one along
/// (CVE-2024-27309).
type AclsByName = OrdMap<Arc<str>, OrdMap<Uuid, Arc<Acl>>>;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct SecurityImage {
    acls: OrdMap<Uuid, Arc<Acl>>,
    acls_by_resource: OrdMap<(i8, i8), AclsByName>,
    credentials: OrdMap<(Arc<str>, i8), Arc<UserScramCredentialRecord>>,
    /// The values are the bits of doubles.
    quotas: OrdMap<QuotaEntity, OrdMap<Arc<str>, i64>>,
}

impl SecurityImage {
    #[must_use]
    pub fn acls(&self) -> &OrdMap<Uuid, Arc<Acl>> {
        &self.acls
    }

    pub(crate) fn acls_of(&self, resource_type: i8, pattern_type: i8) -> Option<&AclsByName> {
        self.acls_by_resource.get(&(resource_type, pattern_type))
    }

    /// By user and mechanism.
    #[must_use]
    pub fn credentials(&self) -> &OrdMap<(Arc<str>, i8), Arc<UserScramCredentialRecord>> {
        &self.credentials
    }

    /// Everyone with a quota.
    pub fn quota_entities(&self) -> impl Iterator<Item = &QuotaEntity> {
        self.quotas.keys()
    }

    #[must_use]
    pub fn has_quotas(&self) -> bool {
        !self.quotas.is_empty()
    }

    /// The keys and values of one entity.
    pub fn quotas_of(&self, entity: &[QuotaName]) -> impl Iterator<Item = (&str, f64)> + use<'_> {
        let values = self.quotas.get(entity).into_iter().flatten();
        values.map(|(key, bits)| (&**key, f64::from_bits(bits.cast_unsigned())))
    }

    pub(super) fn add_acl(&mut self, record: &AccessControlEntryRecord) {
        self.remove_acl(record.id);
        let acl = Arc::new(record.acl.clone());
        let by_name = self.acls_by_resource.entry((acl.resource_type, acl.pattern_type)).or_default();
        by_name.entry(acl.resource_name.clone()).or_default().insert(record.id, acl.clone());
        self.acls.insert(record.id, acl);
    }

    pub(super) fn remove_acl(&mut self, id: Uuid) {
        let Some(acl) = self.acls.remove(&id) else { return };
        let kind = (acl.resource_type, acl.pattern_type);
        let by_name = self.acls_by_resource.entry(kind).or_default();
        let others = by_name.remove(&acl.resource_name).unwrap_or_default().without(&id);
        if !others.is_empty() && !planted(Bug::Z18) {
            by_name.insert(acl.resource_name.clone(), others);
        } else if by_name.is_empty() {
            self.acls_by_resource.remove(&kind);
        }
    }

    pub(super) fn set_credential(&mut self, record: &UserScramCredentialRecord) {
        self.credentials.insert((record.name.clone(), record.mechanism), Arc::new(record.clone()));
    }

    pub(super) fn remove_credential(&mut self, record: &RemoveUserScramCredentialRecord) {
        self.credentials.remove(&(record.name.clone(), record.mechanism));
    }

    pub(super) fn change_quota(&mut self, record: &ClientQuotaRecord) {
        let mut entity = record.entity.clone();
        entity.sort();
        let mut values = self.quotas.remove(&entity).unwrap_or_default();
        if record.remove {
            values.remove(&record.key);
        } else {
            values.insert(record.key.clone(), record.value);
        }
        if !values.is_empty() {
            self.quotas.insert(entity, values);
        }
    }

    pub(super) fn write(&self, records: &mut Vec<MetadataRecord>) {
        for (id, acl) in self.acls.iter().filter(|(_, acl)| !(acl.permission == Acl::DENY && planted(Bug::Z21))) {
            records
                .push(MetadataRecord::AccessControlEntry(AccessControlEntryRecord { id: *id, acl: Acl::clone(acl) }));
        }
        records.extend(self.credentials.values().map(|one| MetadataRecord::UserScramCredential((**one).clone())));
        for (entity, values) in &self.quotas {
            for (key, value) in values {
                let (entity, key, value) = (entity.clone(), key.clone(), *value);
                records.push(MetadataRecord::ClientQuota(ClientQuotaRecord { entity, key, value, remove: false }));
            }
        }
    }
}
