//! The rule of Kafka behind each line of a timeline, for a reader who is new to it.
//!
//! A rule states what Kafka does in such a situation. It does not claim that the run kept to it: the checks decide that.

use crate::model::Event;
use crate::model::FaultKind as Kind;
use crate::model::FaultLine;
use crate::model::What;
use broker_types::Observation;
use broker_types::observation::GroupState;

pub(super) const JOINS_ISR: &str =
    "A follower joins the in-sync replicas (ISR) when it has caught up; a new leader is always among them.";
pub(super) const CANDIDATE: &str =
    "A controller that has lost its leader stands for election, and needs the votes of a majority.";
pub(super) const RESTARTED_LEADER: &str =
    "A controller that starts again never resumes its former epoch; it follows or wins a newer one.";
pub(super) const GIVES_UP: &str =
    "A partition has at most one consumer in a group, so its owner stops before the group assigns it again.";
pub(super) const MISSED: &str = "The node was already down or paused, so nothing changes.";
pub(super) const MOVES: &str = "The new owner continues at the offset that the group committed last.";
pub(super) const TAKES_BACK: &str =
    "The new assignment leaves these partitions with their owner, so they paused without moving.";

pub(super) fn of_fault(fault: &FaultLine) -> &'static str {
    let hits_voter = fault.nodes.iter().all(|node| (101..=200).contains(&node.0));
    match fault.kind {
        Kind::Crash | Kind::PowerLoss | Kind::Wipe | Kind::Pause | Kind::Isolate if hits_voter => {
            "The metadata can change only while a majority of the controllers works and has a leader."
        }
        Kind::Crash => {
            "The controller notices only when the broker's heartbeats have been missing for a session timeout."
        }
        Kind::PowerLoss => {
            "Records that were only in its page cache can be lost, and its connections hang without an error."
        }
        Kind::Wipe => "It has to copy the lost records from the leaders again.",
        Kind::Pause => "Its connections stay open, but it sends no heartbeats and no responses.",
        Kind::Shutdown | Kind::Restart | Kind::RollingRestart => {
            "Before a broker stops, it asks the controller to move its leaderships away."
        }
        Kind::Partition | Kind::Isolate => {
            "Messages on a cut link get no error, so each side notices only by a timeout."
        }
        Kind::SlowLink | Kind::LossyLink | Kind::Throttle => {
            "Messages on these links arrive late, so followers can fall behind their leader."
        }
        Kind::DropRequest | Kind::DropResponse | Kind::FlakyLink => {
            "The sender cannot know whether its request had an effect, so it sends it again."
        }
        Kind::DelayRequest | Kind::DelayResponse => "The sender waits, and may time out before the message arrives.",
        Kind::JoinGroup | Kind::LeaveGroup | Kind::RestartConsumer => {
            "When its members change, a group divides its partitions again: a rebalance."
        }
        Kind::Reassign => "The new replicas copy the log first; the old ones stay until the new ones are in sync.",
        Kind::MoveReplicas => {
            "Each broker copies its log while it goes on, and holds back writes only for the last bytes."
        }
        Kind::CancelReassignment => "The old replicas still have the log, so only the new ones are removed.",
        Kind::AddVoter | Kind::RemoveVoter => {
            "Voters change one at a time, so that the old and the new majority overlap."
        }
        Kind::RemoveBroker => "Its replicas move to other brokers before it stops.",
        Kind::CrashClient | Kind::PauseClient => {
            "Its partitions have no consumer until it is back, or its session times out."
        }
        _ => "",
    }
}

pub(super) fn of_ending(fault: &FaultLine) -> &'static str {
    match fault.kind {
        _ if fault.nodes.is_empty() => "",
        Kind::Crash | Kind::PowerLoss | Kind::Wipe | Kind::Shutdown => {
            "It reads its logs, finds the current leaders, and catches up with them."
        }
        Kind::Pause => "It acts on its old view of the cluster until it has fetched the newer metadata.",
        _ => "Nodes reach each other in time again, and followers catch up.",
    }
}

pub(super) fn of_event(event: &Event) -> &'static str {
    match &event.what {
        What::LeaderChanged { to: None, .. } => {
            "No running replica is known to have all committed records, so the partition takes no reads or writes."
        }
        What::LeaderChanged { unclean: true, .. } => {
            "This replica was not in sync, so committed records that it lacks are lost."
        }
        What::LeaderChanged { .. } => {
            "The controller chooses a replica that is in sync or eligible, because those have all committed records."
        }
        What::IsrChanged { .. } => {
            "A replica that is fenced, lags or moves away leaves the in-sync replicas (ISR), so acks=all no longer waits for it."
        }
        What::MoveEnded { .. } => "A move ends when its new replicas are in sync, or when it is cancelled.",
        What::ClientFailed(_) => {
            "A client cannot continue after a fatal error; its application has to create a new one."
        }
        What::Observed(fact) => match fact {
            Observation::Truncated(_) => {
                "The current leader does not have these records, and a follower's log must match the leader's."
            }
            Observation::ReplicaRemoved(_) => {
                "The move has ended or was cancelled, and the partition no longer needs this copy."
            }
            Observation::DirectoryOffline(_) => {
                "The broker goes on with its other directories, and informs the controller."
            }
            Observation::ReplicaOffline(_) => "It leaves the ISR, and returns only after a restart of its broker.",
            Observation::QuorumVoters(_) => {
                "Each controller uses the last voters in its log, even before they are committed."
            }
            Observation::LogLoaded(_) => "Only part of the last write had reached the disk.",
            Observation::BrokerFenced(_) => {
                "The controller fences a broker that stops sending heartbeats or shuts down; it cannot lead then."
            }
            Observation::QuorumLeader(_) => {
                "A majority of the controllers voted for it, so it now elects leaders and fences brokers."
            }
            Observation::QuorumResigned(_) => {
                "An active controller resigns when no majority fetches from it, or when it shuts down."
            }
            Observation::QuorumDiskReplaced(_) => {
                "It has lost its earlier votes, and could otherwise vote twice in one epoch."
            }
            Observation::CoordinatorLoaded(_) => {
                "The leader of this internal partition coordinates its groups or transactions."
            }
            Observation::GroupChanged(fact) if fact.state == GroupState::Stable => {
                "The coordinator has an assignment for every member."
            }
            _ => "",
        },
    }
}
