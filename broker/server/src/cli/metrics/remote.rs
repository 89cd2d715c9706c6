//! The metrics of tiered storage (KIP-930, KIP-963).

use super::add;
use broker_node::{LogStats, RemoteCounters};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::sync::atomic::Ordering;

type PerLog = Family<[(&'static str, String); 2], Gauge>;

const COUNTERS: [(&str, &str); 10] = [
    ("remotecopyrequests", "Copies of segments to the store"),
    ("remotecopyerrors", "Copies that have failed"),
    ("remotecopybytes", "Bytes copied to the store"),
    ("remotefetchrequests", "Reads of the store for consumers"),
    ("remotefetcherrors", "Reads that have failed"),
    ("remotefetchbytes", "Bytes read from the store"),
    ("remotedeleterequests", "Deletions of segments from the store"),
    ("remotedeleteerrors", "Deletions that have failed"),
    ("buildremotelogauxstaterequests", "Rebuilds of followers from the store"),
    ("buildremotelogauxstateerrors", "Rebuilds that have failed"),
];
const GAUGES: [(&str, &str); 4] = [
    ("remotelogsizebytes", "Bytes of a partition in the store"),
    ("remotelogmetadatacount", "Segments of a partition in the store"),
    ("remotecopylagbytes", "Bytes in the closed segments that the store lacks"),
    ("remotecopylagsegments", "Closed segments that the store lacks"),
];

pub(super) struct RemoteMetrics {
    counters: [Counter; COUNTERS.len()],
    logs: [PerLog; GAUGES.len()],
}

impl RemoteMetrics {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let full = |name| format!("kafka_server_brokertopicmetrics_{name}");
        let counters = COUNTERS.map(|(name, help)| add(registry, &full(name), help));
        RemoteMetrics { counters, logs: GAUGES.map(|(name, help)| add(registry, &full(name), help)) }
    }

    pub(super) fn set(&self, logs: &[LogStats], work: &RemoteCounters) {
        let values = [&work.copies[..], &work.fetches, &work.deletions[..2], &work.rebuilds[..2]];
        for (counter, value) in self.counters.iter().zip(values.into_iter().flatten()) {
            counter.inner().store(value.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        self.logs.iter().for_each(PerLog::clear);
        for (name, log) in logs.iter().filter_map(|log| Some((&log.partition, log.remote?))) {
            let labels = [("topic", name.topic.to_string()), ("partition", name.partition.to_string())];
            let values = [log.bytes, log.segments as u64, log.uncopied_bytes, log.uncopied_segments as u64];
            for (family, value) in self.logs.iter().zip(values) {
                family.get_or_create(&labels).set(value.cast_signed());
            }
        }
    }
}
