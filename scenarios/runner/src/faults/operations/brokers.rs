//! Takes a broker out of the cluster as an operator does: moves its replicas away, stops it, and unregisters it.

use super::{ATTEMPT, CHANGING, Effect, Operator};
use crate::cluster::{PartitionView, View};
use broker_types::lean::LeanMap;
use broker_types::{NodeId, TopicPartition};
use sim::HostId;
use std::sync::{Arc, Mutex};

/// A partition loses a replica without a replacement only if this many remain.
const FEWEST_REPLICAS: usize = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Draining,
    /// Nothing but `add-broker` and the end of all faults starts it again.
    Out,
}

/// The brokers that are leaving or have left. A removal stops when its entry is gone.
#[derive(Clone, Default)]
pub(in crate::faults) struct Departures(Arc<Mutex<LeanMap<NodeId, Phase>>>);

impl Departures {
    fn with<T>(&self, act: impl FnOnce(&mut LeanMap<NodeId, Phase>) -> T) -> T {
        act(&mut self.0.lock().expect("one thread a world"))
    }

    /// Returns false if the broker has left already.
    pub(super) fn begin(&self, node: NodeId) -> bool {
        self.with(|all| *all.entry(node).or_insert(Phase::Draining) == Phase::Draining)
    }

    /// Returns whether the broker had left.
    pub(super) fn end(&self, node: NodeId) -> bool {
        self.with(|all| all.remove(&node)) == Some(Phase::Out)
    }

    pub(in crate::faults) fn end_all(&self) {
        self.with(LeanMap::clear);
    }

    pub(in crate::faults) fn is_out(&self, node: NodeId) -> bool {
        self.with(|all| all.get(&node) == Some(&Phase::Out))
    }

    fn has(&self, node: NodeId) -> bool {
        self.with(|all| all.contains_key(&node))
    }
}

/// The replicas of a partition without the brokers that leave. The spare with the fewest replicas takes each place.
fn replacement(
    state: &PartitionView,
    loads: &mut LeanMap<NodeId, usize>,
    leaves: impl Fn(NodeId) -> bool,
) -> Vec<NodeId> {
    let [_, removing] = &state.moving;
    let wanted: Vec<NodeId> = state.replicas.iter().copied().filter(|node| !removing.contains(node)).collect();
    let mut replicas: Vec<NodeId> = wanted.iter().copied().filter(|node| !leaves(*node)).collect();
    while replicas.len() < wanted.len()
        && let Some((spare, load)) =
            loads.iter_mut().filter(|(node, _)| !replicas.contains(node)).min_by_key(|(_, load)| **load)
    {
        *load += 1;
        replicas.push(*spare);
    }
    if replicas.len() < wanted.len().min(FEWEST_REPLICAS) { Vec::new() } else { replicas }
}

impl Operator {
    /// The moves that have to start. `None` once the broker has no replica.
    fn moves(&self, view: &View, node: NodeId) -> Option<Vec<(TopicPartition, Vec<NodeId>)>> {
        let hosted = |node: NodeId| view.partitions.iter().filter(move |(_, state)| state.replicas.contains(&node));
        hosted(node).next()?;
        let staying = view.unfenced.keys().copied().filter(|other| !self.departures.has(*other));
        let mut loads = staying.map(|other| (other, hosted(other).count())).collect();
        let waiting = hosted(node).filter(|(_, state)| !state.moving[1].contains(&node));
        let moves = waiting.filter_map(|(id, state)| {
            let partition = TopicPartition::new(view.names.get(&id.topic)?.as_str(), id.partition);
            Some((partition, replacement(state, &mut loads, |other| self.departures.has(other))))
        });
        Some(moves.collect())
    }

    async fn go_on(&self, node: NodeId) -> Result<(), &'static str> {
        self.env.sleep(CHANGING).await;
        if self.departures.has(node) { Ok(()) } else { Err("the faults ended first") }
    }

    pub(super) async fn remove_broker(&self, node: NodeId, host: HostId) -> Effect {
        while let Some(moves) = self.shared.view(|view| self.moves(view, node)) {
            if let Some((partition, _)) = moves.iter().find(|(_, replicas)| replicas.is_empty()) {
                self.departures.end(node);
                return Err(format!("no other broker can take {partition}"));
            }
            for (partition, replicas) in moves {
                if let Err(error) = self.admin.reassign(&partition, Some(&replicas)).await {
                    tracing::info!(%error, %partition, "a move did not start");
                    self.env.sleep(ATTEMPT / 20).await;
                }
                self.go_on(node).await?;
            }
            self.go_on(node).await?;
        }
        self.departures.with(|all| all.get_mut(&node).map(|phase| *phase = Phase::Out));
        while self.departures.has(node) && self.world.is_up(host) {
            if self.shared.ask_to_stop(node) {
                self.shared.stopped(node);
            }
            self.go_on(node).await?;
        }
        self.unregister(node).await
    }

    async fn unregister(&self, node: NodeId) -> Effect {
        let began = self.env.mono();
        self.go_on(node).await?;
        self.shared.unregistering(node);
        while self.shared.view(|view| view.unfenced.contains_key(&node)) {
            match self.admin.unregister_broker(node).await {
                Ok(()) => break,
                Err(_) => self.env.sleep(ATTEMPT / 20).await,
            }
            self.go_on(node).await?;
        }
        // Otherwise an attempt may have timed out on its way, and can still arrive.
        if self.env.mono().since(began) < ATTEMPT / 2 {
            self.shared.judge(|judge| judge.unregistration_ended(node));
        }
        Ok("brokers removed")
    }

    /// The process was started.
    pub(super) async fn await_broker(&self, node: NodeId) -> Effect {
        let began = self.env.mono();
        while !self.shared.view(|view| view.settled.contains(&node)) {
            if self.env.mono().since(began) > ATTEMPT * 3 {
                return Err("it was not unfenced in time".to_owned());
            }
            self.env.sleep(CHANGING).await;
        }
        Ok("brokers added")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_emptiest_spare_takes_the_place_and_without_one_two_replicas_must_remain() {
        let without_first = |replicas: &[i32], loads: &[(i32, usize)]| {
            let state =
                PartitionView { replicas: replicas.iter().map(|id| NodeId(*id)).collect(), ..Default::default() };
            let mut loads = loads.iter().map(|(id, load)| (NodeId(*id), *load)).collect();
            replacement(&state, &mut loads, |node| node.0 == 1).iter().map(|node| node.0).collect::<Vec<_>>()
        };
        assert_eq!(without_first(&[1, 2], &[(2, 0), (3, 5), (4, 1)]), [2, 4]);
        assert_eq!(without_first(&[1], &[(2, 0)]), [2]);
        assert_eq!(without_first(&[1, 2, 3], &[(2, 0), (3, 0)]), [2, 3]);
        assert_eq!(without_first(&[1, 2], &[(2, 0)]), [0; 0]);
    }
}
