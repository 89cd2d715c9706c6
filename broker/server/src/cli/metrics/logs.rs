//! The metrics of each log, and of the log cleaner.

use super::add;
use broker_node::{CleanerCounters, LogStats};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::sync::atomic::Ordering;

/// One gauge for each partition.
type PerLog = Family<[(&'static str, String); 2], Gauge>;

pub(super) struct LogMetrics {
    /// Size, segments, start and end.
    logs: [PerLog; 4],
    /// In the order of [`CleanerCounters`].
    cleaner: [Gauge; 4],
    uncleanable: Gauge,
    uncleanable_bytes: Gauge,
}

impl LogMetrics {
    pub(super) fn new(r: &mut Registry) -> Self {
        LogMetrics {
            logs: [
                add(r, "kafka_log_log_size", "Bytes in the segments of a log"),
                add(r, "kafka_log_log_numlogsegments", "Segments of a log"),
                add(r, "kafka_log_log_logstartoffset", "First offset of a log"),
                add(r, "kafka_log_log_logendoffset", "End of a log"),
            ],
            cleaner: [
                add(r, "kafka_log_logcleanermanager_max_dirty_percent", "Dirty share of the dirtiest log that is due"),
                add(r, "kafka_log_logcleaner_max_compaction_delay_secs", "Time beyond max.compaction.lag.ms"),
                add(r, "kafka_log_logcleaner_max_clean_time_secs", "Duration of the last cleaning"),
                add(r, "kafka_log_logcleaner_max_buffer_utilization_percent", "Use of the last cleaning's map"),
            ],
            uncleanable: add(
                r,
                "kafka_log_logcleanermanager_uncleanable_partitions_count",
                "Logs with a damaged batch",
            ),
            uncleanable_bytes: add(r, "kafka_log_logcleanermanager_uncleanable_bytes", "Bytes in these logs"),
        }
    }

    pub(super) fn set(&self, logs: &[LogStats], cleaner: &CleanerCounters) {
        // Deleted partitions have no metrics.
        self.logs.iter().for_each(PerLog::clear);
        for log in logs {
            let labels =
                [("topic", log.partition.topic.to_string()), ("partition", log.partition.partition.to_string())];
            let values = [log.bytes.cast_signed(), log.segments as i64, log.log_start.0, log.log_end.0];
            for (family, value) in self.logs.iter().zip(values) {
                family.get_or_create(&labels).set(value);
            }
        }
        let values = [&cleaner.dirty_percent, &cleaner.overdue_secs, &cleaner.last_secs, &cleaner.map_percent];
        for (gauge, value) in self.cleaner.iter().zip(values) {
            gauge.set(value.load(Ordering::Relaxed));
        }
        let uncleanable = logs.iter().filter(|log| log.is_uncleanable);
        self.uncleanable.set(uncleanable.clone().count() as i64);
        self.uncleanable_bytes.set(uncleanable.map(|log| log.bytes.cast_signed()).sum());
    }
}
