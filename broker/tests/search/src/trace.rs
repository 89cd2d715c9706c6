//! Repeats a violation with exact states, and describes each of its actions.

use crate::action::{Action, BrokerAction, Delivery};
use crate::bounds::{BROKERS, Bounds};
use crate::broker::{BrokerNode, IsrChange, Late};
use crate::checker::Violation;
use crate::controller::Version;
use crate::report::Find;
use crate::table::Merging;
use crate::world::{State, World};
use broker_types::BrokerId;

/// Applies `actions` to nodes that keep the counters and clocks that the search leaves out of its comparison.
///
/// # Panics
///
/// When the actions do not end in the same kind of violation. The comparison then drops a detail that matters.
pub(crate) fn replay(bounds: &Bounds, actions: &[Action], expected: &Violation) -> Find {
    let (mut world, mut state) = World::new(bounds, Merging::Never);
    let mut trace = Vec::new();
    for &action in actions {
        assert!(world.actions(&state).contains(&action), "with exact states, {action:?} cannot follow {trace:#?}");
        let mut line = describe(&world, &state, action);
        let result = world.apply(&state, action).and_then(|next| {
            line += &changes(&world, &state, &next);
            state = next;
            world.check(&state)
        });
        trace.push(line);

        if let Err(violation) = result {
            // The text of an assertion can contain counters, so only the kinds must be equal.
            let is_expected = std::mem::discriminant(&violation) == std::mem::discriminant(expected);
            assert!(is_expected, "the search found that {expected}, but with exact states {violation}: {trace:#?}");
            let faults = actions.iter().filter(|action| action.is_fault()).count();
            return Find { violation: violation.to_string(), trace, faults };
        }
    }
    panic!("the search found that {expected}, but exact states violate nothing: {trace:#?}");
}

/// Describes an action that is possible in `state`.
fn describe(world: &World, state: &State, action: Action) -> String {
    let text = match action {
        Action::At(id, action) => describe_at(world, state, id, action),
        Action::SetMinimum(min_isr) => format!("min.insync.replicas is set to {min_isr}"),
    };
    if action.is_fault() { format!("FAULT: {text}") } else { text }
}

fn describe_at(world: &World, state: &State, id: BrokerId, action: BrokerAction) -> String {
    match action {
        BrokerAction::Write(record) => format!("a producer sends record {record} to broker {id}"),
        BrokerAction::Fetch(delivery) => {
            let (leader, request) = world.process(state, id).fetch_request().expect("a fetch is pending");
            let fate = match delivery {
                Delivery::Answered => "",
                Delivery::ResponseLost => ", but the response is lost",
                Delivery::RequestLate => ", but the request is late",
                Delivery::ResponseLate => ", but the response is late",
            };
            format!("broker {id} fetches offset {} from broker {leader}{fate}", request.offset)
        }
        BrokerAction::Sync => format!("broker {id} syncs its log"),
        BrokerAction::ReadMetadata(version) => {
            let epoch = world.controller(state).versions[usize::from(version)].partition.partition_epoch;
            format!("broker {id} reads the metadata of partition epoch {epoch}")
        }
        BrokerAction::DeliverProposal => format!("the controller receives the ISR change of broker {id}"),
        BrokerAction::DeliverAnswer => match &world.process(state, id).isr_change {
            Some((_, IsrChange::Answered(answer))) if let Err(error) = **answer => {
                format!("broker {id} receives {error} for its ISR change")
            }
            _ => format!("broker {id} receives the confirmation of its ISR change"),
        },
        BrokerAction::DelayProposal => format!("the ISR change of broker {id} is late, and times out"),
        BrokerAction::LoseAnswer => format!("the answer to the ISR change of broker {id} is lost"),
        BrokerAction::DeliverLate(late) => match &world.process(state, id).late[usize::from(late)] {
            Late::Fetch(fetch) => {
                format!("broker {id} receives the late fetch of broker {} for offset {}", fetch.replica, fetch.offset)
            }
            Late::Response(position, _) => {
                format!("broker {id} receives the late response for offset {}", position.offset)
            }
            Late::Proposal(_) => format!("the controller receives the late ISR change of broker {id}"),
        },
        BrokerAction::PassLagTime => format!("replica.lag.time.max.ms passes on broker {id}"),
        BrokerAction::Elect => format!("broker {id} is elected"),
        BrokerAction::Fence => format!("broker {id} is fenced"),
        BrokerAction::Unfence => format!("broker {id} is unfenced"),
        BrokerAction::Crash => format!("broker {id} crashes, and is fenced"),
        BrokerAction::Restart { after_power_loss: false } => format!("broker {id} restarts"),
        BrokerAction::Restart { after_power_loss: true } => format!("broker {id} restarts after a power loss"),
    }
}

/// Summarizes each part of the cluster whose summary differs between two states.
fn changes(world: &World, before: &State, after: &State) -> String {
    let summaries = |state: &State| {
        let brokers = BROKERS.map(|id| format!("broker {id} {}", broker_summary(world.broker(state, id))));
        let proposals = BROKERS.map(|id| proposal_summary(world.broker(state, id)));
        let others = [controller_summary(world.controller(state).latest()), format!("committed {}", state.committed)];
        brokers.into_iter().chain(proposals).chain(others)
    };
    let changed = summaries(before).zip(summaries(after)).filter(|(old, new)| old != new && !new.is_empty());
    changed.map(|(_, new)| format!(" | {new}")).collect()
}

fn broker_summary(broker: &BrokerNode) -> String {
    let Some(process) = &broker.process else { return "is down".into() };
    let replica = &process.replica;
    let epoch = replica.leader_epoch().unwrap_or_default();
    let role = match replica.isr() {
        Some(isr) => format!("leads epoch {epoch}, ISR {}", list(isr.iter().copied())),
        None => format!("follows in epoch {epoch}"),
    };
    format!("{role}, log {}, HW {}", broker.log, replica.log().offsets().high_watermark)
}

/// Summarizes the broker's ISR change on its way to the controller. The summary is empty if there is none.
fn proposal_summary(broker: &BrokerNode) -> String {
    match broker.process.as_ref().and_then(|process| process.isr_change.as_ref()) {
        Some((_, IsrChange::Sent(proposal))) => {
            format!("broker {} proposes ISR {}", proposal.broker, list(proposal.isr.iter().map(|(member, _)| *member)))
        }
        _ => String::new(),
    }
}

fn controller_summary(Version { partition, .. }: &Version) -> String {
    format!(
        "controller: leader {}, ISR {}, ELR {}, partition epoch {}",
        partition.leader.map_or("none".into(), |leader| leader.to_string()),
        list(partition.isr.iter().copied()),
        list(partition.elr.iter().copied()),
        partition.partition_epoch
    )
}

fn list(brokers: impl Iterator<Item = BrokerId>) -> String {
    format!("{:?}", brokers.map(|broker| broker.0).collect::<Vec<_>>())
}
