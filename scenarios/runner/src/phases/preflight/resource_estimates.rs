//! What a run will need, estimated from its workloads before it starts: memory, and the cleanup of old records.

use crate::phases::checker_context;
use crate::phases::time_limits::millis;
use crate::scenario_size::Traffic;
use broker_types::observation::CoordinatorKind;
use scenarios_file::{Bytes, Scenario};

/// The default of `--max-memory`.
pub const MAX_MEMORY: Bytes = Bytes(4 << 30);

// Bytes of memory. Disks and the history stay in memory until the verdict.
const PER_RUN: u128 = 64 << 20;
const PER_BROKER: u128 = 768 << 10;
const PER_REPLICA: u128 = 32 << 10;
const PER_RECORD: u128 = 1536;
const PER_READ: u128 = 1 << 10;
const PER_OPERATION: u128 = 12 << 10;
const PER_CLIENT: u128 = 96 << 10;
/// A client keeps the metadata of each partition of its topics.
const PER_KNOWN_PARTITION: u128 = 1 << 10;
/// The history has two empty polls per second for each reader of an idle partition.
const PER_POLLED_SECOND: u128 = 512;
/// The connection over which one broker replicates from another.
const PER_FETCHER: u128 = 24 << 10;
/// The default of `segment.bytes`.
const MAX_SEGMENT: u128 = 1 << 30;
/// The bytes of generated values for one byte of memory.
const COMPRESSION: u128 = 32;

/// Whether the end of a run waits only briefly for sessions and for the cleanup.
pub fn has_short_end(scenario: &Scenario) -> bool {
    let waits = [checker_context::time_for_cleanup(scenario), crate::phases::time_limits::longest_session(scenario)];
    waits.into_iter().flatten().all(|time| time.as_secs() <= 20)
}

/// The reasons not to start a run, each with its fix.
pub fn unmet_needs(scenario: &Scenario, max_memory: Bytes) -> Vec<String> {
    let mut traffic = Traffic::of(scenario);
    let mut unmet = Vec::new();
    let (mut memory, mut records, mut bytes, mut replicas) = (PER_RUN + traffic.operations * PER_OPERATION, 0, 0, 0);
    let mut largest_log = 0;
    for topic in scenario.all_topics() {
        let (load, copies) = (*traffic.load(&topic.name), u128::from(topic.replication_factor));
        let partitions = u128::from(topic.partitions);
        let seconds = u128::from(scenario.run.duration.0.as_secs());
        // The disks compress the values, but an object store does not.
        memory += if scenario.cluster.has_store() { load.bytes * 3 / 2 } else { load.bytes / COMPRESSION };
        largest_log = largest_log.max(load.bytes / partitions.max(1));
        memory += load.records * (PER_RECORD + load.readers * PER_READ);
        memory += load.clients * (PER_CLIENT + partitions * PER_KNOWN_PARTITION);
        memory += load.readers * partitions * seconds * PER_POLLED_SECOND;
        records += load.records;
        bytes += load.bytes;
        replicas += partitions * copies;
    }
    for kind in checker_context::coordinators(scenario) {
        let key = match kind {
            CoordinatorKind::Group => "offsets.topic.num.partitions",
            CoordinatorKind::Share => "share.coordinator.state.topic.num.partitions",
            CoordinatorKind::Transaction => "transaction.state.log.num.partitions",
        };
        let copies = checker_context::coordinators_topic(scenario, kind).replication_factor;
        replicas += u128::from(millis(scenario, key, 3)) * u128::from(copies);
    }
    // The final checks read one segment at a time.
    memory += largest_log.min(MAX_SEGMENT) * 3 / 2;
    let brokers = u128::from(scenario.cluster.brokers);
    memory += brokers * PER_BROKER + replicas * PER_REPLICA + replicas.min(brokers.pow(2)) * PER_FETCHER;
    if memory > max_memory.0.into() {
        let (memory, bytes) = (rounded_up(memory), rounded_up(bytes));
        unmet.push(format!(
            "the run needs about {memory} of memory for {records} records ({bytes}) and {replicas} replicas, but the \
             limit is {max_memory}; lower `rate`, `value-bytes`, `partitions` or `duration`, or use --max-memory {memory}"
        ));
    }
    unmet
}

fn rounded_up(bytes: u128) -> String {
    if bytes > 1 << 30 { format!("{}GiB", bytes.div_ceil(1 << 30)) } else { format!("{}MiB", bytes.div_ceil(1 << 20)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unmet(config: &str, produce: &str, limit: Bytes) -> String {
        let topic = format!("name = 't'\n[[topic]]\nname = 'a'\nconfig = {{ {config} }}");
        let text = format!("{topic}\n[[workload]]\nproduce = {{ topic = 'a', {produce} }}");
        unmet_needs(&text.parse().unwrap(), limit).concat()
    }

    #[test]
    fn the_suggested_limit_is_enough() {
        let large = "rate = '5000/s', value-bytes = '900KB'";
        assert!(unmet("", large, MAX_MEMORY).ends_with("--max-memory 10GiB"));
        assert_eq!(unmet("", large, Bytes(10 << 30)), "");
        assert!(unmet("", "rate = '1000000/s', value-bytes = 16", MAX_MEMORY).contains("60000000 records"));
    }

    #[test]
    fn the_catalog_is_within_the_limits() {
        for entry in scenarios_file::list_catalog() {
            let scenario = scenarios_file::find(&entry.name).unwrap().scenario;
            assert_eq!(unmet_needs(&scenario, MAX_MEMORY).concat(), "", "{}", entry.name);
        }
    }
}
