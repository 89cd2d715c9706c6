use broker_core::authorizer::Operation::*;
use broker_core::authorizer::*;
use broker_core::metadata::MetadataImage;
use broker_types::{LeaderEpoch, Uuid};
use broker_wire::records::metadata::{AccessControlEntryRecord, Acl, MetadataRecord, RemoveAccessControlEntryRecord};
use proptest::prelude::*;

const ALICE: Subject<'_> = Subject { principal: "User:alice", host: "10.0.0.1", former_principal: None };

/// A name that ends in a dot is a prefix.
fn acl(permission: i8, operation: Operation, name: &str) -> Acl {
    Acl {
        resource_type: 2,
        resource_name: name.trim_end_matches('.').into(),
        pattern_type: if name.ends_with('.') { PREFIXED } else { LITERAL },
        principal: ALICE.principal.into(),
        host: "*".into(),
        operation: operation as i8,
        permission,
    }
}

fn image(acls: &[Acl]) -> MetadataImage {
    let mut image = MetadataImage::new();
    for (id, acl) in (1..).zip(acls) {
        let record = MetadataRecord::AccessControlEntry(AccessControlEntryRecord { id: Uuid(id), acl: acl.clone() });
        image.replay(&record, image.end().offset, LeaderEpoch(1)).unwrap();
    }
    image
}

fn may(acls: &[Acl], operation: Operation) -> bool {
    Authorizer::default().allows(Some(image(acls).security()), ALICE, operation, Resource::Topic("orders"))
}

#[test]
fn a_deny_wins_and_includes_nothing() {
    assert!(!may(&[], Read));
    assert!(may(&[acl(ALLOW, Read, "orders")], Read) && may(&[acl(ALLOW, Read, "*")], Describe));
    assert!(!may(&[acl(ALLOW, Read, "orders")], Write));
    let both = [acl(ALLOW, Read, "orders"), acl(DENY, Read, "o.")];
    assert!(!may(&both, Read) && may(&both, Describe));
    assert!(!may(&[Acl { host: "10.0.0.2".into(), ..acl(ALLOW, Read, "orders") }], Read));
    assert!(!may(&[Acl { principal: "User:bob".into(), ..acl(ALLOW, Read, "orders") }], Read));
}

#[test]
fn the_first_acl_of_a_resource_locks_out_all_but_super_users() {
    let open = Authorizer { allows_without_acls: true, super_users: ["User:root".to_owned()].into() };
    let may = |acls, principal| open.allows(acls, Subject { principal, ..ALICE }, Read, Resource::Topic("orders"));
    let [elsewhere, here] = ["other", "orders"].map(|name| image(&[acl(ALLOW, Write, name)]));
    assert!(may(Some(elsewhere.security()), "User:bob") && !may(Some(here.security()), "User:bob"));
    assert!(may(None, "User:root") && !may(None, "User:bob"));
}

#[test]
fn an_idempotent_producer_needs_one_topic_that_no_deny_covers() {
    let writes = |acls: &[Acl]| Authorizer::default().allows_any_write(Some(image(acls).security()), ALICE);
    assert!(writes(&[acl(ALLOW, Write, "or."), acl(DENY, Write, "or")]));
    assert!(!writes(&[acl(ALLOW, Write, "or."), acl(DENY, Write, "o.")]));
    assert!(!writes(&[acl(ALLOW, Read, "*")]));
}

proptest! {
    #[test]
    fn the_index_finds_what_a_scan_finds(names in prop::collection::vec("[abä]{1,3}\\.?", 1..12), name in "[abä]{0,4}") {
        let mut image = image(&names.iter().map(|name| acl(ALLOW, Read, name)).collect::<Vec<_>>());
        let removal = MetadataRecord::RemoveAccessControlEntry(RemoveAccessControlEntryRecord { id: Uuid(1) });
        image.replay(&removal, image.end().offset, LeaderEpoch(1)).unwrap();
        let matches = |pattern: &&String| pattern.strip_suffix('.').map_or(**pattern == name, |prefix| name.starts_with(prefix));
        prop_assert_eq!(about(image.security(), Resource::Topic(&name)).count(), names[1..].iter().filter(matches).count());
        prop_assert_eq!(&MetadataImage::from_records(&image.to_records(), image.end()).unwrap(), &image);
    }
}
