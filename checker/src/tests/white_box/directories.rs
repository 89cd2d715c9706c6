//! A log directory of broker 2 fails.

use super::progress::Cluster;
use super::*;
use crate::conditions::Conditions;
use broker_types::observation::{DirectoryOffline, ReplicaOffline, ReplicaPlaced};

fn placed(directory: u32) -> Event {
    Says(2, 0, ReplicaPlaced { partition: partition(2), directory, has_moved: false }.into())
}

fn fails() -> Event {
    Says(2, 0, DirectoryOffline { directory: 2 }.into())
}

pub(super) fn failure() -> Vec<Event> {
    vec![placed(2), fails(), Says(2, 0, ReplicaOffline { partition: partition(2) }.into())]
}

pub(super) const CHANGES: &[(&str, &str, Change)] = &[
    ("log-directories", "a replica goes offline with another directory", |story| {
        replace(story, &placed(2), &[placed(1)]);
    }),
    ("log-directories", "a replica goes offline although all directories work", |story| {
        replace(story, &placed(2), &[]);
        replace(story, &fails(), &[]);
    }),
];

#[test]
fn an_offline_leader_must_be_replaced_while_all_else_works() {
    let is_late = |conditions: Conditions, is_replaced: bool| {
        let mut cluster = Cluster::new(ctx());
        cluster.conditions(1, &Conditions { without_disk: [NodeId(1)].into(), ..conditions });
        cluster.says(1, 1, DirectoryOffline { directory: 2 }.into());
        cluster.says(1, 1, ReplicaOffline { partition: data() }.into());
        if is_replaced {
            cluster.says(2, 101, changed(Some(2), 1, 1, &[2, 3]));
        }
        cluster.says(60, 3, loaded(0));
        cluster.fired().contains(&"log-directories".to_owned())
    };
    let cut = Conditions { cut: [(NodeId(1), NodeId(101))].into(), ..Conditions::default() };
    assert!(is_late(Conditions::default(), false));
    assert!(!is_late(Conditions::default(), true));
    assert!(!is_late(cut, false));
}
