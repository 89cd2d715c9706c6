//! Changes of ACLs, SCRAM credentials and quotas.

use super::repeated::repeated;
use super::{Active, ControllerConfig, ControllerResponse, Decision, Refusal, check_batch_size};
use crate::authorizer::{self, AclFilter};
use crate::metadata::QuotaEntity;
use crate::quota::{CLIENT_ID, IP, Kind, USER};
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode, Uuid};
use broker_wire::records::metadata::{
    AccessControlEntryRecord, Acl, ClientQuotaRecord, MetadataRecord, RemoveAccessControlEntryRecord,
    RemoveUserScramCredentialRecord, UserScramCredentialRecord,
};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use std::sync::Arc;

/// The most ACLs that the filters of one request may match together, as in Kafka.
const MAX_MATCHES: usize = 10_000;
/// Each filter is compared with every ACL.
const MAX_COMPARISONS: usize = 100_000_000;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum CredentialChange {
    Set(UserScramCredentialRecord),
    Delete(RemoveUserScramCredentialRecord),
}

/// Changes of the quotas of one entity.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct QuotaChange {
    pub entity: QuotaEntity,
    /// The bits of a double for each key; `None` removes it.
    pub values: Vec<(Arc<str>, Option<u64>)>,
}

fn invalid(why: impl Into<Box<str>>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, why)
}

impl Active {
    pub(super) fn create_acls(
        &self,
        config: &ControllerConfig,
        rng: &mut ChaCha8Rng,
        acls: Vec<Acl>,
    ) -> Result<Decision, Refusal> {
        let (mut records, mut results, mut added) = (Vec::new(), Vec::new(), LeanSet::new());
        for acl in acls {
            let result = authorizer::check(&acl).map_err(invalid);
            let by_name = self.image().security().acls_of(acl.resource_type, acl.pattern_type);
            let exists = by_name
                .and_then(|all| all.get(&acl.resource_name))
                .is_some_and(|all| all.values().any(|one| **one == acl));
            if result.is_ok() && !exists && added.insert(acl.clone()) {
                let id = Uuid(u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64()));
                records.push(MetadataRecord::AccessControlEntry(AccessControlEntryRecord { id, acl }));
            }
            results.push(result);
        }
        check_batch_size(config, &records)?;
        Ok(Decision { records, response: ControllerResponse::CreateAcls(results) })
    }

    pub(super) fn delete_acls(&self, config: &ControllerConfig, filters: &[AclFilter]) -> Result<Decision, Refusal> {
        let (all, mut ids, mut results, mut matches) = (self.image().security().acls(), LeanSet::new(), Vec::new(), 0);
        for filter in filters {
            let found: Vec<_> = all.iter().filter(|(_, acl)| filter.is_valid() && filter.matches(acl)).collect();
            matches += found.len();
            if matches > MAX_MATCHES || filters.len() * all.len() > MAX_COMPARISONS {
                return Err(invalid(format!("too many filters, or they match more than {MAX_MATCHES} ACLs")));
            }
            ids.extend(found.iter().map(|(id, _)| **id));
            let found = found.into_iter().map(|(_, acl)| Acl::clone(acl)).collect();
            results.push(if filter.is_valid() { Ok(found) } else { Err(invalid("the filter has an unknown number")) });
        }
        let removal = |id| MetadataRecord::RemoveAccessControlEntry(RemoveAccessControlEntryRecord { id });
        let records: Vec<_> = ids.into_iter().map(removal).collect();
        check_batch_size(config, &records)?;
        Ok(Decision { records, response: ControllerResponse::DeleteAcls(results) })
    }

    pub(super) fn alter_credentials(
        &self,
        config: &ControllerConfig,
        changes: Vec<CredentialChange>,
    ) -> Result<Decision, Refusal> {
        let user = |change: &CredentialChange| match change {
            CredentialChange::Set(one) => one.name.clone(),
            CredentialChange::Delete(one) => one.name.clone(),
        };
        let twice = repeated(changes.iter().map(user));
        let (mut records, mut results) = (Vec::new(), Vec::new());
        for change in changes.into_iter().filter(|change| !twice.contains(&user(change))) {
            results.push((user(&change), self.credential_record(change).map(|record| records.push(record))));
        }
        let refusal = Refusal::new(ErrorCode::DuplicateResource, "a user may appear only once in a request");
        results.extend(twice.into_iter().map(|name| (name, Err(refusal.clone()))));
        check_batch_size(config, &records)?;
        Ok(Decision { records, response: ControllerResponse::AlterCredentials(results) })
    }

    fn credential_record(&self, change: CredentialChange) -> Result<MetadataRecord, Refusal> {
        let (key, iterations, record) = match change {
            CredentialChange::Set(one) => {
                ((one.name.clone(), one.mechanism), Some(one.iterations), MetadataRecord::UserScramCredential(one))
            }
            CredentialChange::Delete(one) => {
                ((one.name.clone(), one.mechanism), None, MetadataRecord::RemoveUserScramCredential(one))
            }
        };
        let (error, why) = match iterations {
            _ if key.0.is_empty() => (ErrorCode::UnacceptableCredential, "the name of the user is empty"),
            _ if !(1..=2).contains(&key.1) => (ErrorCode::UnsupportedSaslMechanism, "unknown SCRAM mechanism"),
            Some(..4096 | 16_385..) => (ErrorCode::UnacceptableCredential, "expected 4096 to 16384 iterations"),
            None if !self.image().security().credentials().contains_key(&key) => {
                (ErrorCode::ResourceNotFound, "no such credential")
            }
            _ => return Ok(record),
        };
        Err(Refusal::new(error, why))
    }

    pub(super) fn alter_quotas(
        &self,
        config: &ControllerConfig,
        changes: Vec<QuotaChange>,
        validate_only: bool,
    ) -> Result<Decision, Refusal> {
        let (mut records, mut results, mut seen) = (Vec::new(), Vec::new(), LeanSet::new());
        for change in changes {
            let mut entity = change.entity.clone();
            entity.sort();
            let result = match seen.insert(entity.clone()) {
                true => quota_records(&entity, &change.values).map(|more| records.extend(more)),
                false => Err(invalid("the entity appears twice")),
            };
            results.push((change.entity, result));
        }
        if validate_only {
            records.clear();
        }
        check_batch_size(config, &records)?;
        Ok(Decision { records, response: ControllerResponse::AlterQuotas(results) })
    }
}

fn quota_records(entity: &QuotaEntity, values: &[(Arc<str>, Option<u64>)]) -> Result<Vec<MetadataRecord>, Refusal> {
    let kinds: Vec<&str> = entity.iter().map(|part| &*part.kind).collect();
    let is_address = match kinds[..] {
        [IP] => true,
        [USER | CLIENT_ID] | [CLIENT_ID, USER] => false,
        _ => return Err(invalid("expected an ip, or a user, a client-id or both")),
    };
    match entity
        .iter()
        .flat_map(|part| &part.name)
        .find(|name| name.is_empty() || is_address && name.parse::<core::net::IpAddr>().is_err())
    {
        Some(name) => return Err(invalid(format!("{name:?} is not a valid name or address"))),
        None if !repeated(values.iter().map(|(key, _)| key.clone())).is_empty() => {
            return Err(invalid("a key appears twice"));
        }
        None => {}
    }
    let record = |(key, bits): &(Arc<str>, Option<u64>)| {
        let kind =
            Kind::ALL.into_iter().find(|kind| kind.key() == &**key && (*kind == Kind::Connections) == is_address);
        let kind = kind.ok_or_else(|| invalid(format!("{key:?} is not a quota of this entity")))?;
        let may_be_partial = matches!(kind, Kind::RequestTime | Kind::Mutations);
        if bits
            .map(f64::from_bits)
            .is_some_and(|value| !(value > 0.0 && value.is_finite() && (may_be_partial || value.fract() == 0.0)))
        {
            return Err(invalid(format!(
                "{key} must be a {}number above 0",
                if may_be_partial { "" } else { "whole " }
            )));
        }
        let most = if is_address { i32::MAX.into() } else { i64::MAX };
        if !may_be_partial && bits.is_some_and(|bits| f64::from_bits(bits) > most as f64) {
            return Err(invalid(format!("{key} must be at most {most}")));
        }
        let (entity, key, value) = (entity.clone(), key.clone(), bits.unwrap_or(0).cast_signed());
        Ok(MetadataRecord::ClientQuota(ClientQuotaRecord { entity, key, value, remove: bits.is_none() }))
    };
    values.iter().map(record).collect()
}
