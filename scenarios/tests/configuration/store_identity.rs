//! A broker deletes nothing unless it can read the cluster's store.

use super::cluster::Cluster;
use super::requests::change;
use super::tiers::{KEPT, OFFLOADED, TOPIC, fill, has_records, list};
use broker_types::{ErrorCode, TopicName};
use sim::{Fault, StoreFault};

const LIST: (i8, &str) = (2, TopicName::REMOTE_METADATA);
const ID: &str = "remote.log.store.id";

async fn local_start(c: &Cluster) -> i64 {
    c.sleep(5000).await;
    list(c, 8, -4).await.unwrap()
}

fn names(c: &Cluster, part: &str) -> Vec<String> {
    c.world.objects("").into_keys().filter(|name| name.contains(part)).collect()
}

async fn lose_object(c: &Cluster, name: String) {
    c.as_client(|env| async move { env.objects().unwrap().delete(&name).await.unwrap() }).await;
}

#[test]
fn segments_stay_on_the_disk_while_the_store_is_another_or_cannot_be_read() {
    assert!(KEPT.run("", |c| Box::pin(async {
        assert_eq!(fill(c).await, 3);
        for fault in [StoreFault::Elsewhere, StoreFault::Missing, StoreFault::Outage] {
            let fault = c.world.install(Fault::Store(c.host(1), fault));
            assert!(c.accepts(TOPIC, "local.retention.bytes", "0").await);
            assert_eq!(local_start(c).await, 0);
            c.world.remove(fault);
        }
        local_start(c).await == 4 && has_records(c, 0).await && has_records(c, 3).await
    })));
}

#[test]
fn a_deletion_in_another_store_does_not_count() {
    assert!(OFFLOADED.run("", |c| Box::pin(async {
        assert_eq!(fill(c).await, 4);
        let fault = c.world.install(Fault::Store(c.host(1), StoreFault::Elsewhere));
        assert_eq!(c.delete(5).await, ErrorCode::None);
        c.sleep(5000).await;
        c.world.remove(fault);
        c.sleep(5000).await;
        names(c, "/").is_empty()
    })));
}

#[test]
fn a_segment_stays_on_the_disk_if_the_right_store_has_lost_one_of_its_objects() {
    assert!(KEPT.run("", |c| Box::pin(async {
        assert_eq!(fill(c).await, 3);
        lose_object(c, names(c, ".blocks").remove(1)).await;
        c.accepts(TOPIC, "local.retention.bytes", "0").await && local_start(c).await == 1
    })));
}

#[test]
fn a_store_that_lacks_a_segment_is_served_and_adopted_only_by_the_operator() {
    assert!(OFFLOADED.run("", |c| Box::pin(async {
        assert_eq!(fill(c).await, 4);
        assert!(!c.accepts(LIST, ID, "vPeOCWypqUOSepEvx0cbog").await, "the first identity stays");
        lose_object(c, names(c, "identity-").remove(0)).await;
        lose_object(c, names(c, ".log").remove(0)).await;
        c.ask(1, change(LIST, &[(ID, None)])).await;

        assert_eq!(c.write(0, 10).await, ErrorCode::None);
        assert_eq!((local_start(c).await, c.described(LIST.0, LIST.1, ID).await), (4, None));
        assert!(has_records(c, 1).await && names(c, ".log").len() == 3);

        let offered = names(c, "identity-").remove(0).replace("identity-", "");
        c.accepts(LIST, ID, &offered).await && local_start(c).await == 5
    })));
}

#[test]
fn a_store_that_fails_each_write_does_not_fill_the_list_of_segments() {
    assert!(OFFLOADED.run("", |c| Box::pin(async {
        let listed = || c.files("/data/__remote_log_metadata-0/", ".log").concat().len();
        assert_eq!(fill(c).await, 4);
        let fault = c.world.install(Fault::Store(c.host(1), StoreFault::FalseErrors));
        assert_eq!((c.write(0, 10).await, local_start(c).await), (ErrorCode::None, 4));
        let after_one_attempt = listed();
        c.sleep(20_000).await;
        assert_eq!(listed(), after_one_attempt);
        c.world.remove(fault);
        local_start(c).await == 5
    })));
}
