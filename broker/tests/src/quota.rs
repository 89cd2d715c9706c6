//! Quotas of clients.

use broker_core::metadata::MetadataImage;
use broker_core::quota::*;
use broker_types::LeaderEpoch;
use broker_wire::records::metadata::{ClientQuotaRecord, MetadataRecord, QuotaName};

#[test]
fn the_most_specific_quota_counts() {
    let (alice, app) = (Some(Some("alice")), Some(Some("app")));
    let by_priority = [
        (alice, app),
        (alice, Some(None)),
        (alice, None),
        (Some(None), app),
        (Some(None), Some(None)),
        (Some(None), None),
        (None, app),
        (None, Some(None)),
    ];
    let mut image = MetadataImage::new();
    for (rate, (user, client)) in (1..).map(f64::from).zip(by_priority.into_iter().rev()) {
        let part = |kind: &str, name: Option<Option<&str>>| {
            name.map(|name| QuotaName { kind: kind.into(), name: name.map(Into::into) })
        };
        let entity = part(USER, user).into_iter().chain(part(CLIENT_ID, client)).collect();
        let record = ClientQuotaRecord {
            entity,
            key: Kind::ProducedBytes.key().into(),
            value: rate.to_bits().cast_signed(),
            remove: false,
        };
        image.replay(&MetadataRecord::ClientQuota(record), image.end().offset, LeaderEpoch(1)).unwrap();
        assert_eq!(
            Quota::of_client(image.security(), Kind::ProducedBytes, "alice", "app").map(|one| one.rate),
            Some(rate)
        );
    }
    assert_eq!(Quota::of_client(image.security(), Kind::FetchedBytes, "alice", "app"), None);
}
