//! What a fault does, in words.

use crate::text::{list, long_time};
use crate::{FaultLine, Timeline};
use std::time::Duration;

/// Delays of threads at more sites are only counted.
const NAMED_SITES: usize = 4;

/// The faults of a run. Those that hit several nodes at the same time become one: a power loss of the whole cluster, for example.
#[must_use]
pub(crate) fn merged(faults: &[FaultLine]) -> Vec<FaultLine> {
    let mut merged: Vec<FaultLine> = Vec::new();
    for fault in faults {
        let key = |fault: &FaultLine| (fault.kind.clone(), fault.target.clone(), fault.from, fault.to);
        match merged.iter_mut().find(|other| key(other) == key(fault)) {
            Some(other) => {
                for (name, count) in &fault.effects {
                    *other.effects.entry(name.clone()).or_default() += count;
                }
                other
                    .nodes
                    .extend(fault.nodes.iter().filter(|node| !other.nodes.contains(node)).copied().collect::<Vec<_>>());
            }
            None => merged.push(fault.clone()),
        }
    }
    merged
}

/// Whether this step is ordinary work of operators or clients, so that nothing has to recover from it.
pub(crate) fn is_operation(fault: &FaultLine) -> bool {
    const OPERATIONS: [&str; 18] = [
        "shape-input",
        "upgrade-features",
        "join-group",
        "leave-group",
        "restart-consumer",
        "create-topic",
        "delete-topic",
        "add-partitions",
        "alter-config",
        "delete-records",
        "elect-leader",
        "reassign",
        "cancel-reassignment",
        "move-replicas",
        "set-transaction-version",
        "add-voter",
        "remove-voter",
        "add-broker",
    ];
    OPERATIONS.contains(&fault.kind.as_str())
}

/// Whether it stops a node's process, at once or in order.
pub(crate) fn ends_process(fault: &FaultLine) -> bool {
    const KINDS: [&str; 13] = [
        "crash",
        "power-loss",
        "wipe",
        "shutdown",
        "restart",
        "rolling-restart",
        "damage-file",
        "reconfigure",
        "limit-files",
        "upgrade",
        "rolling-upgrade",
        "rollback",
        "rolling-rollback",
    ];
    KINDS.contains(&fault.kind.as_str())
}

/// Whether no packet passes the links of this fault.
pub(crate) fn is_cut(fault: &FaultLine) -> bool {
    matches!(fault.kind.as_str(), "partition" | "isolate")
}

/// The names of the nodes that it hit, or that of its client.
pub(crate) fn hosts(fault: &FaultLine, timeline: &Timeline) -> Vec<String> {
    match &fault.hit.client {
        Some(client) => vec![client.host().to_owned()],
        None => fault.nodes.iter().map(|node| timeline.node_name(*node)).collect(),
    }
}

/// The end of a fault as a sentence without a period. `None` if the end changes nothing that a picture shows.
pub(crate) fn ending(fault: &FaultLine, timeline: &Timeline) -> Option<String> {
    let hosts = hosts(fault, timeline);
    let (who, s) = (list(&hosts), if hosts.len() == 1 { "s" } else { "" });
    Some(match fault.kind.as_str() {
        "crash" | "power-loss" | "wipe" | "shutdown" | "crash-client" | "crash-producer" => {
            format!("{who} start{s} again")
        }
        "pause" | "pause-client" | "pause-producer" => format!("{who} continue{s}"),
        _ if is_cut(fault) => "the cut links work again".to_owned(),
        _ if !fault.links.is_empty() => "the disturbed links work normally again".to_owned(),
        _ => return None,
    })
}

/// The fault as a sentence without a period: `broker-1 crashes`.
#[must_use]
pub(crate) fn phrase(fault: &FaultLine, timeline: &Timeline) -> String {
    let phrase = without_point(fault, timeline);
    match &fault.hit.point {
        // These phrases quote the whole target.
        _ if matches!(fault.kind.as_str(), "damage-file" | "reconfigure" | "limit-files") => phrase,
        Some(point) => format!("{phrase} {point}"),
        None => phrase,
    }
}

fn without_point(fault: &FaultLine, timeline: &Timeline) -> String {
    let nodes: Vec<String> = fault.nodes.iter().map(|node| timeline.node_name(*node)).collect();
    // The target of some faults is a client, a link or a request.
    let who = if nodes.is_empty() { fault.target.clone() } else { list(&nodes) };
    let anywhere = fault.hit.messages.as_ref().filter(|messages| messages.servers.is_none());
    let anywhere = anywhere.map(|messages| format!("{} at any node", messages.api));
    let (target, one) = (anywhere.as_ref().unwrap_or(&fault.target), nodes.len() <= 1);
    let verb = |singular: &str, plural: &str| format!("{who} {}", if one { singular } else { plural });
    match fault.kind.as_str() {
        _ if let Some(ms) = fault.clock_ms => {
            let direction = if ms < 0 { "back" } else { "ahead" };
            format!("the clock of {who} jumps {direction} by {}", long_time(Duration::from_millis(ms.unsigned_abs())))
        }
        "clock-drift" => format!("the clock of {who} drifts"),
        "clock-freeze" => format!("the clock of {who} stands still"),
        "kill-command" => verb("is killed", "are killed"),
        "hold-requests" => format!("requests are held: {}", fault.target),
        "refuse-requests" => format!("requests are refused: {}", fault.target),
        "cut-connection" => format!("a message from {target} is lost, and its connection breaks"),
        "delay-message" => format!("a message from {target} is late"),
        "split-message" => format!("the second half of a message from {target} is late"),
        "break-connection" => format!("a connection breaks, with {target}"),
        "refuse-connections" => format!("new connections to {target} are refused"),
        "ignore-connections" => format!("new connections to {target} get no answer"),
        "shape-input" => format!("the input has {target}"),
        "rebalance" => format!("{target} joins the group"),
        "skip-time" => format!("the cluster skips {target}"),
        "crash" | "crash-client" | "crash-producer" => verb("crashes", "crash"),
        "power-loss" | "power-off-command" => verb("loses power", "lose power"),
        "wipe" if fault.hit.directory.is_some() => verb("loses one of its disks", "lose one of their disks"),
        "wipe" => verb("loses its disk", "lose their disks"),
        "shutdown" => verb("shuts down", "shut down"),
        "restart" | "restart-command" | "restart-consumer" | "restart-producer" => verb("restarts", "restart"),
        "replace-command" => verb("gets a new container", "get new containers"),
        "upgrade" | "rolling-upgrade" | "rollback" | "rolling-rollback" => format!("an operator restarts {target}"),
        "upgrade-features" => format!("an operator raises {target}"),
        "rolling-restart" => verb("restarts", "restart one after the other"),
        "pause" | "pause-command" | "pause-client" | "pause-producer" => verb("stands still", "stand still"),
        _ if (1..=NAMED_SITES).contains(&fault.sites.len()) => {
            format!(
                "threads of {who} are delayed at {}",
                crate::text::list(&Vec::from_iter(fault.sites.keys().cloned()))
            )
        }
        kind if kind == "delay-threads" || !fault.sites.is_empty() => {
            format!("threads of {who} are delayed at {} points in the code", fault.sites.len())
        }
        "slow-command" => verb("runs on a busy machine", "run on busy machines"),
        "join-group" => verb("joins", "join"),
        "leave-group" => verb("leaves", "leave"),
        "isolate" | "isolate-command" => verb("is cut off from all others", "are cut off from all others"),
        "partition" => format!("the network splits: {target}"),
        "slow-link" => format!("slow network between {target}"),
        "lossy-link" => format!("packet loss between {target}"),
        "flaky-link" => format!("connections break between {target}"),
        "throttle" => format!("little bandwidth between {target}"),
        "slow-disk" => format!("the disk of {who} is slow"),
        "stall-disk" => format!("the disk of {who} hangs"),
        "slow-store" => format!("the object store is slow for {who}"),
        "stall-store" => format!("the object store hangs for {who}"),
        "store-outage" => format!("the object store refuses {who}"),
        "false-store-errors" => format!("writes of {who} to the object store work, but report errors"),
        "late-puts" => format!("puts of {who} fail, and land later"),
        "cut-objects" => format!("objects are cut short for {who}"),
        "object-rot" => format!("objects have flipped bits for {who}"),
        "lose-objects" => format!("objects are missing for {who}"),
        "late-store-metadata" => format!("the metadata of the object store is late for {who}"),
        "stall-syncs" => format!("syncs of {who} hang"),
        "full-disk" => format!("the disk of {who} is full"),
        "read-error" | "write-error" | "sync-error" => {
            format!("the disk of {who} reports {}s", fault.kind.replace('-', " "))
        }
        "drop-request" => format!("a request is lost: {target}"),
        "delay-request" => format!("a request is late: {target}"),
        "drop-response" => format!("a response is lost: {target}"),
        "delay-response" => format!("a response is late: {target}"),
        "set-transaction-version" => format!("the cluster changes to {target}"),
        "bit-rot" => format!("stored records of {who} are damaged"),
        "damage-file" => format!("an operator changes a file of {target}"),
        "reconfigure" | "limit-files" => format!("an operator reconfigures {target}"),
        "create-topic" => format!("an operator creates topic {target}"),
        "add-partitions" => format!("an operator adds partitions to {target}"),
        "delete-topic" => format!("an operator deletes topic {target}"),
        "alter-config" => format!("an operator sets {target}"),
        "delete-records" => format!("an operator deletes the records of {target}"),
        "reassign" | "move-replicas" => format!("an operator moves {target}"),
        "cancel-reassignment" => format!("an operator cancels the move of {target}"),
        "add-voter" => format!("an operator adds a voter: {target}"),
        "remove-voter" => format!("an operator removes a voter: {target}"),
        "add-broker" => format!("an operator adds {target}"),
        "remove-broker" => format!("an operator drains and removes {target}"),
        "elect-leader" => format!("an operator requests {target}"),
        kind => format!("{kind}: {target}"),
    }
}
