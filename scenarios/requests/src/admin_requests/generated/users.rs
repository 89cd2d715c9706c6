//! The credentials and quotas of users that never connect.

use super::OPERATIONS;
use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::ErrorCode as E;
use broker_types::lean::LeanMap;
use broker_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use broker_wire::messages::alter_user_scram_credentials_request::{ScramCredentialDeletion, ScramCredentialUpsertion};
use broker_wire::messages::convert::text;
use broker_wire::messages::describe_client_quotas_request::ComponentData;
use broker_wire::messages::describe_user_scram_credentials_request::UserName;
use broker_wire::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, DescribeClientQuotasRequest,
    DescribeUserScramCredentialsRequest,
};
use scenarios_runner::cluster::config::security::SALT;

/// The iterations of each user and mechanism.
type Credentials = LeanMap<(String, i8), i32>;
/// The names by their kinds. `None` is the default of a kind.
type Entity = LeanMap<String, Option<String>>;
type Quotas = LeanMap<(Entity, String), f64>;

pub(crate) async fn play(round: &mut Round<'_>) -> Option<()> {
    let users = ["a", "ab"].map(|end| format!("{}-{end}", round.topic));
    let (mut credentials, mut quotas) = (Credentials::new(), Quotas::new());
    for _ in 0..OPERATIONS {
        round.use_controller();
        let user = round.caller.pick(&users)?;
        change_credential(round, &mut credentials, user).await?;
        round.use_controller();
        change_quotas(round, &mut quotas, &users[0]).await?;
        round.use_informed_broker().await?;
        compare_credentials(round, &credentials, &users).await?;
        compare_quotas(round, &quotas, &users[0]).await?;
    }
    Some(())
}

async fn change_credential(round: &mut Round<'_>, model: &mut Credentials, user: String) -> Option<()> {
    let (name, mechanism) = (text(&user), round.caller.pick(&[1, 1, 1, 2, 2, 2, 3])?);
    let iterations = round.caller.pick(&[4096, 16_384, 5000, 4095, 16_385]).filter(|_| round.caller.below(3) > 0);
    let mut body = AlterUserScramCredentialsRequest::default();
    match iterations {
        Some(count) => {
            let new =
                ScramCredentialUpsertion::default().with_name(name).with_mechanism(mechanism).with_iterations(count);
            body.upsertions.push(new.with_salt(SALT).with_salted_password(vec![7; 32 * mechanism as usize].into()));
        }
        None => body.deletions.push(ScramCredentialDeletion::default().with_name(name).with_mechanism(mechanism)),
    }
    let what = format!("the change of {user} with mechanism {mechanism} to {iterations:?} iterations");
    let error = match iterations {
        _ if mechanism == 3 => E::UnsupportedSaslMechanism,
        Some(count @ 4096..=16_384) => {
            model.insert((user, mechanism), count);
            E::None
        }
        Some(_) => E::UnacceptableCredential,
        None => model.remove(&(user, mechanism)).map_or(E::ResourceNotFound, |_| E::None),
    };
    let result = ask!(round, AlterUserScramCredentials, body).results.pop()?;
    round.expect_code(&what, result.error_code, error)
}

async fn compare_credentials(round: &mut Round<'_>, model: &Credentials, users: &[String]) -> Option<()> {
    let names = users.iter().map(|user| UserName::default().with_name(text(user))).collect();
    let body = DescribeUserScramCredentialsRequest::default().with_users(Some(names));
    let mut found = Credentials::new();
    for one in ask!(round, DescribeUserScramCredentials, body).results {
        found.extend(one.credential_infos.iter().map(|info| ((one.user.to_string(), info.mechanism), info.iterations)));
    }
    round.caller.expect("DescribeUserScramCredentials", &found, model)
}

async fn change_quotas(round: &mut Round<'_>, model: &mut Quotas, user: &str) -> Option<()> {
    let mut entity = Entity::from([("user".to_owned(), Some(user.to_owned()))]);
    entity.extend(
        round
            .caller
            .pick(&[None, Some(None), Some(Some("app".to_owned()))])?
            .map(|name| ("client-id".to_owned(), name)),
    );
    let (mut next, mut entry, mut error) = (model.clone(), EntryData::default(), E::None);
    for key in ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "connection_creation_rate"] {
        let is_for_addresses = key.starts_with("connection");
        if round.caller.below(if is_for_addresses { 12 } else { 2 }) > 0 {
            continue;
        }
        let value = round
            .caller
            .pick(&[1.0, 1.0, 70.0, 70.0, 4096.0, 1.5, 0.0])
            .filter(|_| is_for_addresses || round.caller.below(3) > 0);
        if is_for_addresses || value == Some(0.0) || value == Some(1.5) && key.ends_with("byte_rate") {
            error = E::InvalidRequest;
        }
        next.remove(&(entity.clone(), key.to_owned()));
        next.extend(value.map(|value| ((entity.clone(), key.to_owned()), value)));
        entry
            .ops
            .push(OpData::default().with_key(text(key)).with_value(value.unwrap_or(0.0)).with_remove(value.is_none()));
    }
    for (kind, name) in &entity {
        let at = round.caller.below(entry.entity.len() + 1);
        entry
            .entity
            .insert(at, EntityData::default().with_entity_type(text(kind)).with_entity_name(name.as_deref().map(text)));
    }
    let is_trial = round.caller.below(6) == 0;
    let body = AlterClientQuotasRequest::default().with_entries(vec![entry]).with_validate_only(is_trial);
    let result = ask!(round, AlterClientQuotas, body).entries.pop()?;
    round.expect_code(&format!("AlterClientQuotas to {next:?}"), result.error_code, error)?;
    if error.is_none() && !is_trial {
        *model = next;
    }
    Some(())
}

async fn compare_quotas(round: &mut Round<'_>, model: &Quotas, user: &str) -> Option<()> {
    let (own, is_strict) = (
        ComponentData::default().with_entity_type(text("user")).with_match(Some(text(user))),
        round.caller.below(4) == 0,
    );
    let body = DescribeClientQuotasRequest::default().with_components(vec![own]).with_strict(is_strict);
    let (mut found, mut expected) = (Quotas::new(), model.clone());
    for one in ask!(round, DescribeClientQuotas, body).entries? {
        let parts = one
            .entity
            .iter()
            .map(|part| (part.entity_type.to_string(), part.entity_name.as_deref().map(str::to_owned)));
        let entity: Entity = parts.collect();
        round.caller.expect(
            &format!("whether the listed entity {entity:?} has a quota"),
            !one.values.is_empty(),
            true,
        )?;
        found.extend(one.values.iter().map(|quota| ((entity.clone(), quota.key.to_string()), quota.value)));
    }
    expected.retain(|(entity, _), _| !is_strict || entity.len() == 1);
    round.caller.expect("DescribeClientQuotas", found, expected)
}
