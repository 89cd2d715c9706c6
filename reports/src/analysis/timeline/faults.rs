//! What a fault does, in words.

use crate::model::RunRecord;
use crate::model::{Effect, FaultKind as Kind, FaultLine};
use crate::text;
use crate::text::{list, long_time};
use std::time::Duration;

/// Delays of threads at more sites are only counted.
const NAMED_SITES: usize = 4;

/// The names of the nodes that it hit, or that of its client.
pub(crate) fn hosts(fault: &FaultLine, run: &RunRecord) -> Vec<String> {
    match &fault.hit.client {
        Some(client) => vec![client.host().to_owned()],
        None => fault.nodes.iter().map(|node| run.node_name(*node)).collect(),
    }
}

/// The end of a fault as a sentence without a period. `None` if the end changes nothing that a picture shows.
pub(crate) fn ending(fault: &FaultLine, run: &RunRecord) -> Option<String> {
    let hosts = hosts(fault, run);
    let (who, s) = (list(&hosts), if hosts.len() == 1 { "s" } else { "" });
    let is_overlapped = |other: &FaultLine| {
        other.kind.effect() == fault.kind.effect()
            && Some(other.from) < fault.to
            && other.to.is_none_or(|to| Some(to) > fault.to)
    };
    Some(match (fault.kind, fault.kind.effect()) {
        _ if fault.has_missed() => return None,
        _ if !fault.links.is_empty() && run.faults.iter().any(is_overlapped) => {
            format!("one network fault ends ({}), and another goes on", fault.target)
        }
        (_, Effect::EndsNode) | (Kind::Shutdown | Kind::CrashClient | Kind::CrashProducer, _) => {
            format!("{who} start{s} again")
        }
        (Kind::Pause | Kind::PauseClient | Kind::PauseProducer, _) => format!("{who} continue{s}"),
        (_, Effect::CutsLinks) => "the cut links work again".to_owned(),
        _ if !fault.links.is_empty() => "the disturbed links work normally again".to_owned(),
        _ => return None,
    })
}

/// The fault as a sentence without a period: `broker-1 crashes`.
#[must_use]
pub fn phrase(fault: &FaultLine, run: &RunRecord) -> String {
    let phrase = without_point(fault, run);
    match &fault.hit.point {
        // These phrases quote the whole target.
        _ if matches!(fault.kind, Kind::DamageFile | Kind::Reconfigure | Kind::LimitFiles) => phrase,
        Some(point) => format!("{phrase} {point}"),
        None => phrase,
    }
}

fn without_point(fault: &FaultLine, run: &RunRecord) -> String {
    let nodes: Vec<String> = fault.nodes.iter().map(|node| run.node_name(*node)).collect();
    // The target of some faults is a client, a link or a request.
    let who = if nodes.is_empty() { fault.target.clone() } else { list(&nodes) };
    let anywhere = fault.hit.messages.as_ref().filter(|messages| messages.servers.is_none());
    let anywhere = anywhere.map(|messages| format!("{} at any node", messages.api));
    let (target, one) = (anywhere.as_ref().unwrap_or(&fault.target), nodes.len() <= 1);
    let verb = |singular: &str, plural: &str| format!("{who} {}", if one { singular } else { plural });
    match fault.kind {
        _ if let Some(ms) = fault.clock_ms => {
            let direction = if ms < 0 { "back" } else { "ahead" };
            format!("the clock of {who} jumps {direction} by {}", long_time(Duration::from_millis(ms.unsigned_abs())))
        }
        Kind::ClockDrift => format!("the clock of {who} drifts"),
        Kind::ClockFreeze => format!("the clock of {who} stands still"),
        Kind::KillCommand => verb("is killed", "are killed"),
        Kind::HoldRequests => format!("requests are held: {}", fault.target),
        Kind::RefuseRequests => format!("requests are refused: {}", fault.target),
        Kind::CutConnection => format!("a message from {target} is lost, and its connection breaks"),
        Kind::DelayMessage => format!("a message from {target} is late"),
        Kind::SplitMessage => format!("the second half of a message from {target} is late"),
        Kind::BreakConnection => format!("a connection breaks, with {target}"),
        Kind::RefuseConnections => format!("new connections to {target} are refused"),
        Kind::IgnoreConnections => format!("new connections to {target} get no answer"),
        Kind::ShapeInput => format!("the input has {target}"),
        Kind::Rebalance => format!("{target} joins the group"),
        Kind::SkipTime => format!("the cluster skips {target}"),
        Kind::Crash | Kind::CrashClient | Kind::CrashProducer => verb("crashes", "crash"),
        Kind::PowerLoss | Kind::PowerOffCommand => verb("loses power", "lose power"),
        Kind::Wipe if fault.hit.directory.is_some() => verb("loses one of its disks", "lose one of their disks"),
        Kind::Wipe => verb("loses its disk", "lose their disks"),
        Kind::Shutdown => verb("shuts down", "shut down"),
        Kind::Restart | Kind::RestartCommand | Kind::RestartConsumer | Kind::RestartProducer => {
            verb("restarts", "restart")
        }
        Kind::ReplaceCommand => verb("gets a new container", "get new containers"),
        Kind::Upgrade | Kind::RollingUpgrade | Kind::Rollback | Kind::RollingRollback => {
            format!("an operator restarts {target}")
        }
        Kind::UpgradeFeatures => format!("an operator raises {target}"),
        Kind::RollingRestart => verb("restarts", "restart one after the other"),
        Kind::Pause | Kind::PauseCommand | Kind::PauseClient | Kind::PauseProducer => verb("is paused", "are paused"),
        _ if (1..=NAMED_SITES).contains(&fault.sites.len()) => {
            format!("threads of {who} are delayed at {}", text::list(&Vec::from_iter(fault.sites.keys().cloned())))
        }
        kind if kind == Kind::DelayThreads || !fault.sites.is_empty() => {
            format!("threads of {who} are delayed at {} points in the code", fault.sites.len())
        }
        Kind::SlowCommand => verb("runs on a busy machine", "run on busy machines"),
        Kind::JoinGroup => verb("joins", "join"),
        Kind::LeaveGroup => verb("leaves", "leave"),
        Kind::Isolate | Kind::IsolateCommand => verb("is cut off from all others", "are cut off from all others"),
        Kind::Partition => format!("the network splits: {target}"),
        Kind::SlowLink => format!("slow network between {target}"),
        Kind::LossyLink => format!("packet loss between {target}"),
        Kind::FlakyLink => format!("connections break between {target}"),
        Kind::Throttle => format!("little bandwidth between {target}"),
        Kind::SlowDisk => format!("the disk of {who} is slow"),
        Kind::StallDisk => format!("the disk of {who} hangs"),
        Kind::SlowStore => format!("the object store is slow for {who}"),
        Kind::StallStore => format!("the object store hangs for {who}"),
        Kind::StoreOutage => format!("the object store refuses {who}"),
        Kind::FalseStoreErrors => format!("writes of {who} to the object store work, but report errors"),
        Kind::LatePuts => format!("puts of {who} fail, and land later"),
        Kind::CutObjects => format!("objects are cut short for {who}"),
        Kind::ObjectRot => format!("objects have flipped bits for {who}"),
        Kind::LoseObjects => format!("objects are missing for {who}"),
        Kind::LateStoreMetadata => format!("the metadata of the object store is late for {who}"),
        Kind::StallSyncs => format!("syncs of {who} hang"),
        Kind::FullDisk => format!("the disk of {who} is full"),
        Kind::ReadError | Kind::WriteError | Kind::SyncError => {
            format!("the disk of {who} reports {}s", fault.kind.word().replace('-', " "))
        }
        Kind::DropRequest => format!("a request is lost: {target}"),
        Kind::DelayRequest => format!("a request is late: {target}"),
        Kind::DropResponse => format!("a response is lost: {target}"),
        Kind::DelayResponse => format!("a response is late: {target}"),
        Kind::SetTransactionVersion => format!("the cluster changes to {target}"),
        Kind::BitRot => format!("stored records of {who} are damaged"),
        Kind::DamageFile => format!("an operator changes a file of {target}"),
        Kind::Reconfigure | Kind::LimitFiles => format!("an operator reconfigures {target}"),
        Kind::CreateTopic => format!("an operator creates topic {target}"),
        Kind::AddPartitions => format!("an operator adds partitions to {target}"),
        Kind::DeleteTopic => format!("an operator deletes topic {target}"),
        Kind::AlterConfig => format!("an operator sets {target}"),
        Kind::DeleteRecords => format!("an operator deletes the records of {target}"),
        Kind::Reassign | Kind::MoveReplicas => format!("an operator moves {target}"),
        Kind::CancelReassignment => format!("an operator cancels the move of {target}"),
        Kind::AddVoter => format!("an operator adds a voter: {target}"),
        Kind::RemoveVoter => format!("an operator removes a voter: {target}"),
        Kind::AddBroker => format!("an operator adds {target}"),
        Kind::RemoveBroker => format!("an operator drains and removes {target}"),
        Kind::ElectLeader => format!("an operator requests {target}"),
        Kind::DelayThreads | Kind::ClockSkew | Kind::ClockStep | Kind::Heal | Kind::Check => {
            format!("{}: {target}", fault.kind)
        }
    }
}
