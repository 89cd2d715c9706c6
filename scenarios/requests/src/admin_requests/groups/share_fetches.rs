//! Fetches for a share group (KIP-932, KIP-1222) that a broker must refuse. None of them opens a session.

use crate::admin_requests::round::Round;
use crate::client::ask;
use broker_types::ErrorCode as E;
use broker_wire::messages::share::ShareFetchRequest as Fetch;
use std::time::Duration;

pub(crate) async fn refusals(round: &mut Round<'_>) -> Option<()> {
    round.use_informed_broker().await?;
    let group = Some(round.group.clone());
    let renewal = || Fetch {
        group: group.clone(),
        member: Some("first".into()),
        session_epoch: 1,
        renews: true,
        ..Fetch::default()
    };

    for (what, body, error) in [
        ("without a session", renewal(), E::ShareSessionNotFound),
        ("with an empty member id", Fetch { member: Some("".into()), ..renewal() }, E::InvalidRequest),
        ("that renews and waits", Fetch { max_wait: Duration::from_secs(1), ..renewal() }, E::InvalidRequest),
        ("that renews and wants bytes", Fetch { max_bytes: 1, ..renewal() }, E::InvalidRequest),
        ("that renews and wants records", Fetch { max_records: 1, ..renewal() }, E::InvalidRequest),
    ] {
        match ask!(round, ShareFetch, body).error {
            // Share groups are off.
            E::UnsupportedVersion => break,
            found => round.expect(&format!("ShareFetch {what}"), found, error)?,
        }
    }
    Some(())
}
