//! Prometheus metrics on `--metrics HOST:PORT`, named as Kafka's exporters name them.
//!
//! Gauges are read from the node at each scrape. Appends are counted from the node's observations.

mod logs;
mod remote;

use anyhow::Context;
use broker_node::Inspector;
use broker_types::observation::{Appended, LogDirFailed};
use broker_types::{Observation, Observer, ReplicaRole, TopicIdPartition};
use logs::LogMetrics;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Metric, Registry};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The largest request accepted from a scraper.
const REQUEST_MAX_BYTES: usize = 8 * 1024;
/// The time limit for one scrape.
const PATIENCE: Duration = Duration::from_secs(5);

pub(super) struct Metrics {
    registry: Registry,
    messages_in: Counter,
    bytes_in: Counter,
    replication_bytes_in: Counter,
    elections_lost: Counter,
    offline_log_dirs: Gauge,
    rebalances: Counter,
    offset_commits: Counter,
    scraped: Scraped,
}

/// Metrics that are read from the node at each scrape.
struct Scraped {
    replicas: Gauge,
    leaders: Gauge,
    under_replicated: Gauge,
    offline: Gauge,
    active_brokers: Gauge,
    active_controller: Gauge,
    quorum_epoch: Gauge,
    metadata_end: Gauge,
    connections: Gauge,
    refused: Counter,
    requests: Counter,
    groups: Gauge,
    group_members: Gauge,
    share_sessions: Gauge,
    share_partitions: Gauge,
    transactional_ids: Gauge,
    open_transactions: Gauge,
    groups_load_max: Gauge,
    transactions_load_max: Gauge,
    unconfirmed_writes: Counter,
    producer_ids: Gauge,
    late_transactions: Gauge,
    closed: Family<Vec<(String, String)>, Counter>,
    logs: LogMetrics,
    remote: remote::RemoteMetrics,
}

impl Metrics {
    pub(super) fn new() -> Self {
        let mut registry = Registry::default();
        let r = &mut registry;
        let scraped = Scraped {
            replicas: add(r, "kafka_server_replicamanager_partitioncount", "Replicas on this broker"),
            leaders: add(r, "kafka_server_replicamanager_leadercount", "Partitions that this broker leads"),
            under_replicated: add(
                r,
                "kafka_server_replicamanager_underreplicatedpartitions",
                "Led partitions whose ISR lacks a replica",
            ),
            offline: add(
                r,
                "kafka_controller_kafkacontroller_offlinepartitionscount",
                "Partitions of the cluster without a leader",
            ),
            active_brokers: add(
                r,
                "kafka_controller_kafkacontroller_activebrokercount",
                "Unfenced brokers of the cluster",
            ),
            active_controller: add(
                r,
                "kafka_controller_kafkacontroller_activecontrollercount",
                "1 on the active controller",
            ),
            quorum_epoch: add(r, "kafka_server_raft_metrics_current_epoch", "Epoch of the metadata quorum"),
            metadata_end: add(
                r,
                "kafka_server_broker_metadata_metrics_last_applied_record_offset",
                "End of the metadata that this node has replayed",
            ),
            connections: add(r, "kafka_server_socket_server_metrics_connection_count", "Open connections"),
            refused: add(r, "kafka_server_connections_refused", "Connections refused because of a limit"),
            requests: add(r, "kafka_network_requestmetrics_requests", "Requests received"),
            groups: add(
                r,
                "kafka_coordinator_group_groupmetadatamanager_numgroups",
                "Groups that this broker coordinates",
            ),
            group_members: add(r, "kafka_coordinator_group_members", "Members of these groups"),
            share_sessions: add(r, "kafka_server_sharesessioncache_sharesessionscount", "Share sessions"),
            share_partitions: add(r, "kafka_server_share_partitions", "Partitions that are loaded for share groups"),
            transactional_ids: add(
                r,
                "kafka_coordinator_transaction_transactional_ids",
                "Transactional ids that this broker coordinates",
            ),
            open_transactions: add(
                r,
                "kafka_coordinator_transaction_open_transactions",
                "Open transactions of these ids",
            ),
            groups_load_max: add(
                r,
                "kafka_server_group_coordinator_metrics_partition_load_time_max",
                "Longest time to load a partition of groups, in milliseconds",
            ),
            transactions_load_max: add(
                r,
                "kafka_server_transaction_coordinator_metrics_partition_load_time_max",
                "Longest time to load a partition of transactions, in milliseconds",
            ),
            unconfirmed_writes: add(
                r,
                "kafka_server_addpartitionstotxnmanager_verificationfailure",
                "First writes of transactions that their coordinator did not confirm",
            ),
            producer_ids: add(
                r,
                "kafka_server_replicamanager_produceridcount",
                "Producers in this broker's logs, once for each partition",
            ),
            late_transactions: add(
                r,
                "kafka_server_replicamanager_partitionswithlatetransactionscount",
                "Partitions with a transaction that has been open for too long",
            ),
            closed: add(r, "kafka_server_connections_closed", "Connections closed by this node, by reason"),
            logs: LogMetrics::new(r),
            remote: remote::RemoteMetrics::new(r),
        };
        Metrics {
            messages_in: add(r, "kafka_server_brokertopicmetrics_messagesin", "Records appended as leader"),
            bytes_in: add(r, "kafka_server_brokertopicmetrics_bytesin", "Bytes appended as leader"),
            replication_bytes_in: add(
                r,
                "kafka_server_brokertopicmetrics_replicationbytesin",
                "Bytes appended as follower",
            ),
            elections_lost: add(
                r,
                "kafka_controller_quorum_resignations",
                "Times this node resigned as leader of the quorum",
            ),
            rebalances: add(
                r,
                "kafka_server_group_coordinator_metrics_group_completed_rebalance_count",
                "Completed rebalances",
            ),
            offset_commits: add(r, "kafka_server_group_coordinator_metrics_offset_commit_count", "Committed offsets"),
            offline_log_dirs: add(r, "kafka_log_logmanager_offlinelogdirectorycount", "Log directories that failed"),
            scraped,
            registry,
        }
    }

    async fn text(&self, node: &Inspector) -> String {
        let (partitions, producers) = (node.partitions(), node.producers().await);
        let scraped = &self.scraped;
        let logs = node.logs().await;
        scraped.remote.set(&logs, &node.counters().remote);
        scraped.logs.set(&logs, &node.counters().cleaner);
        scraped.replicas.set(partitions.replicas.into());
        scraped.leaders.set(partitions.leaders.into());
        scraped.under_replicated.set(partitions.under_replicated.into());
        scraped.offline.set(partitions.offline.into());
        scraped.active_brokers.set(i64::try_from(node.active_brokers()).unwrap_or(i64::MAX));
        scraped.active_controller.set(node.is_active_controller().into());
        scraped.quorum_epoch.set(node.quorum_epoch().into());
        scraped.metadata_end.set(node.metadata_end());
        let counters = node.counters();
        scraped.connections.set(counters.connections.load(Ordering::Relaxed));
        // The node counts these itself.
        scraped.refused.inner().store(counters.connections_refused.load(Ordering::Relaxed), Ordering::Relaxed);
        scraped.requests.inner().store(counters.requests.load(Ordering::Relaxed), Ordering::Relaxed);
        self.rebalances.inner().store(counters.rebalances.load(Ordering::Relaxed), Ordering::Relaxed);
        scraped.groups.set(counters.groups.load(Ordering::Relaxed));
        scraped.group_members.set(counters.group_members.load(Ordering::Relaxed));
        scraped.share_sessions.set(counters.share_sessions.load(Ordering::Relaxed));
        scraped.share_partitions.set(counters.share_partitions.load(Ordering::Relaxed));
        scraped.transactional_ids.set(counters.transactional_ids.load(Ordering::Relaxed));
        scraped.open_transactions.set(counters.open_transactions.load(Ordering::Relaxed));
        scraped.groups_load_max.set(counters.groups_load_max_ms.load(Ordering::Relaxed));
        scraped.transactions_load_max.set(counters.transactions_load_max_ms.load(Ordering::Relaxed));
        let unconfirmed = counters.unconfirmed_writes.load(Ordering::Relaxed);
        scraped.unconfirmed_writes.inner().store(unconfirmed, Ordering::Relaxed);
        scraped.producer_ids.set(i64::try_from(producers.producers).unwrap_or(i64::MAX));
        scraped.late_transactions.set(i64::try_from(producers.late_transactions).unwrap_or(i64::MAX));
        for (reason, count) in counters.closed() {
            let labels = vec![("reason".to_owned(), reason.to_owned())];
            scraped.closed.get_or_create(&labels).inner().store(count, Ordering::Relaxed);
        }
        let mut text = String::new();
        encode(&mut text, &self.registry).expect("a string takes everything");
        text
    }
}

/// Creates and registers a metric.
fn add<M: Metric + Default + Clone>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register(name, help, metric.clone());
    metric
}

/// Counts observations.
pub(super) struct Counted(pub(super) Arc<Metrics>);

impl Observer for Counted {
    fn observe(&self, fact: Observation) {
        let metrics = &self.0;
        match &fact {
            Observation::Appended(Appended { partition, base, last, size, role, .. })
                if *partition != TopicIdPartition::METADATA =>
            {
                match role {
                    ReplicaRole::Leader => {
                        metrics.messages_in.inc_by((last.0 - base.0).unsigned_abs() + 1);
                        metrics.bytes_in.inc_by(u64::from(*size));
                    }
                    ReplicaRole::Follower => {
                        metrics.replication_bytes_in.inc_by(u64::from(*size));
                    }
                }
            }
            Observation::LogDirFailed(LogDirFailed) | Observation::DirectoryOffline(_) => {
                metrics.offline_log_dirs.inc();
            }
            Observation::QuorumResigned(_) => {
                metrics.elections_lost.inc();
            }
            Observation::OffsetCommitted(_) => {
                metrics.offset_commits.inc();
            }
            _ => {}
        }
    }
}

/// Binds the address before the node starts, so that an invalid one is reported first.
pub(super) async fn bind(address: &str) -> anyhow::Result<TcpListener> {
    TcpListener::bind(address).await.with_context(|| format!("--metrics {address}: cannot listen on this address"))
}

/// Answers scrapers, one at a time.
pub(super) async fn serve(listener: TcpListener, metrics: Arc<Metrics>, node: Inspector) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let _ = tokio::time::timeout(PATIENCE, answer(stream, &metrics, &node)).await;
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn answer(mut stream: TcpStream, metrics: &Metrics, node: &Inspector) -> std::io::Result<()> {
    let mut request = Vec::new();
    while !request.windows(4).any(|end| end == b"\r\n\r\n") {
        if request.len() > REQUEST_MAX_BYTES || stream.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
    }
    let path = request.strip_prefix(b"GET ").and_then(|rest| rest.split(|byte| b" ?".contains(byte)).next());
    let (status, body) = match matches!(path, Some(b"/metrics" | b"/")) {
        true => ("200 OK", metrics.text(node).await),
        false => ("404 Not Found", "GET /metrics\n".to_owned()),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/openmetrics-text; version=1.0.0; charset=utf-8\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await?;
    stream.write_all(body.as_bytes()).await?;
    stream.shutdown().await
}
