//! A broker with several log directories. The partition `t-0` begins in `/a`.

use super::cluster::{BROKER_PORT, CONTROLLER, Cluster, ONE, Setup, TWO};
use super::effects::shows;
use broker_types::ErrorCode;
use broker_wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use broker_wire::messages::convert::{from_error_code, text};
use broker_wire::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest, TopicName};
use broker_wire::{Request, Response};
use sim::{DiskFault, Fault, FaultId};

const DISKS: &str = "log.dirs=/a,/b\nmetadata.log.dir=/data";
const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

macro_rules! check {
    ($setup:expr, |$cluster:ident| $body:block) => {
        Setup::run($setup, DISKS, |$cluster| {
            Box::pin(async move {
                $body;
                true
            })
        })
    };
}

fn break_disk(c: &Cluster, directory: &str, fault: DiskFault) -> FaultId {
    c.world.install(Fault::Disk(c.host(1), DiskFault::Within { directory: directory.into(), fault: Box::new(fault) }))
}

async fn restart(c: &Cluster) {
    c.shut_down(1);
    c.sleep(5000).await;
    c.world.start(c.host(1));
    c.sleep(12_000).await;
}

async fn move_to(c: &Cluster, path: &str) -> ErrorCode {
    move_at(c, 1, "t", path).await
}

async fn move_at(c: &Cluster, broker: i32, topic: &str, path: &str) -> ErrorCode {
    let topic = AlterReplicaLogDirTopic::default().with_name(TopicName(text(topic))).with_partitions(vec![0]);
    let dirs = vec![AlterReplicaLogDir::default().with_path(text(path)).with_topics(vec![topic])];
    let request = Request::AlterReplicaLogDirs(AlterReplicaLogDirsRequest::default().with_dirs(dirs));
    let Response::AlterReplicaLogDirs(body) = c.ask_at(broker, BROKER_PORT, 2, request).await else {
        panic!("another response")
    };
    c.sleep(500).await;
    from_error_code(body.results[0].partitions[0].error_code)
}

/// The topics in each directory. A copy has a `+`, and a failed directory its error.
async fn described(c: &Cluster) -> String {
    let request = Request::DescribeLogDirs(DescribeLogDirsRequest { topics: None });
    let Response::DescribeLogDirs(body) = c.ask(4, request).await else { panic!("another response") };
    let mut words = Vec::new();
    for dir in body.results {
        words.push(dir.log_dir.to_string());
        words.extend((!dir.error.is_none()).then(|| dir.error.name().to_owned()));
        words.extend(
            dir.topics.iter().map(|one| format!("{}{}", one.name, if one.partitions[0].is_future { "+" } else { "" })),
        );
    }
    words.join(" ")
}

#[test]
fn a_failed_directory_takes_only_its_own_partitions_offline() {
    check!(TWO, |c| {
        assert!(c.create("u", 2).await.is_none());
        c.sleep(1000).await;
        assert_eq!(described(c).await, "/a t /b u");
        let fault = break_disk(c, "/a", DiskFault::Full);
        assert_eq!(c.write(0, 1).await, ErrorCode::KafkaStorageError);
        c.sleep(500).await;
        assert_eq!(described(c).await, "/a KAFKA_STORAGE_ERROR /b u");
        let [t, u] = [c.partitions("t").await.remove(0), c.partitions("u").await.remove(0)];
        assert_eq!((t.leader_id.0, t.isr_nodes.len(), t.offline_replicas.len()), (2, 1, 1));
        assert_eq!((u.leader_id.0, u.isr_nodes.len(), u.offline_replicas.len()), (1, 2, 0));
        assert_eq!(move_to(c, "/b").await, ErrorCode::KafkaStorageError);
        assert!(c.create("v", 2).await.is_none());
        c.world.remove(fault);
        restart(c).await;
        assert_eq!(described(c).await, "/a t /b u v");
        assert_eq!(c.partitions("t").await[0].isr_nodes.len(), 2);
    });
}

#[test]
fn no_empty_log_takes_the_place_of_one_that_cannot_be_read() {
    check!(ONE, |c| {
        assert!(c.write(0, 100).await.is_none());
        let (bytes, fault) = (c.fetched_bytes().await, break_disk(c, "/a", DiskFault::ReadError { ppm: 1_000_000 }));
        restart(c).await;
        assert_eq!(described(c).await, "/a KAFKA_STORAGE_ERROR /b");
        assert_eq!(c.leader().await, -1);
        c.world.remove(fault);
        restart(c).await;
        assert_eq!(c.fetched_bytes().await, bytes);
    });
}

#[test]
fn a_broker_stops_if_it_cannot_report_a_failed_directory() {
    shows!("log.dir.failure.timeout.ms=1000", ONE.with(DISKS), |c| {
        c.world.pause(c.host(CONTROLLER));
        break_disk(c, "/a", DiskFault::Full);
        c.write(0, 1).await;
        c.sleep(2000).await;
        !c.world.is_up(c.host(1))
    });
}

#[test]
fn a_slow_move_can_be_cancelled_and_goes_on_after_a_restart() {
    check!(ONE, |c| {
        assert!(c.write(0, 1000).await.is_none());
        assert!(c.accepts((4, "1"), RATE, "10").await);
        c.sleep(1000).await;
        assert_eq!(move_to(c, "/c").await, ErrorCode::LogDirNotFound);
        assert!(move_to(c, "/b").await.is_none());
        assert_eq!(described(c).await, "/a t /b t+");
        assert!(move_to(c, "/a").await.is_none());
        assert_eq!((described(c).await, c.files("/b/t-0", "").len()), ("/a t /b".to_owned(), 0));
        assert!(move_to(c, "/b").await.is_none());
        restart(c).await;
        assert!(c.write(0, 1).await.is_none());
        let bytes = c.fetched_bytes().await;
        assert_eq!(described(c).await, "/a t /b t+");
        assert!(c.accepts((4, "1"), RATE, "1000000").await);
        c.sleep(3000).await;
        assert_eq!((described(c).await, c.files("/a/t-0", "").len()), ("/a /b t".to_owned(), 0));
        assert_eq!(c.fetched_bytes().await, bytes);
    });
}

#[test]
fn a_broker_without_the_replica_answers_a_move_with_the_error_that_kafkas_tool_retries() {
    check!(TWO, |c| {
        assert!(c.create("u", 1).await.is_none());
        c.sleep(1000).await;
        assert_eq!(move_at(c, 2, "u", "/b").await, ErrorCode::ReplicaNotAvailable);
    });
}
