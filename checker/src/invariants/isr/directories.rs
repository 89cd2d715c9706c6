//! Brokers with several log directories (KIP-858).

use super::registrations::Registrations;
use crate::evidence::conditions::Surroundings;
use crate::evidence::context::seconds;
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use crate::findings::{Findings, Source};
use crate::registry::{LOG_DIRECTORIES, RECOVERED_LOG};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::ReplicaDamaged;
use broker_types::{NodeId, Observation, TopicIdPartition};
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(crate) struct Directories {
    /// What the current process of each broker has reported.
    brokers: LeanMap<NodeId, Broker>,
    /// The replicas whose files a fault has changed.
    pub(crate) damaged: LeanSet<(NodeId, TopicIdPartition)>,
    /// The start of the last calm time in which the leaders on bad disks were checked.
    checked: Option<SimTime>,
}

#[derive(Clone, Debug, Default)]
struct Broker {
    /// What it has led. A broker with one directory reports no places.
    led: LeanSet<TopicIdPartition>,
    placed: LeanMap<TopicIdPartition, u32>,
    failed: LeanSet<u32>,
    /// Since when each replica has been offline.
    offline: LeanMap<TopicIdPartition, SimTime>,
}

impl Directories {
    pub(crate) fn node_down(&mut self, node: NodeId) {
        self.brokers.remove(&node);
    }

    pub(crate) fn observe(&mut self, source: Source<'_>, out: &mut Findings, fact: &Observation) {
        match fact {
            Observation::ReplicaPlaced(fact) => {
                self.brokers.entry(source.node).or_default().placed.insert(fact.partition, fact.directory);
            }
            Observation::BecameLeader(fact) => {
                self.brokers.entry(source.node).or_default().led.insert(fact.partition);
            }
            Observation::DirectoryOffline(fact) => {
                self.brokers.entry(source.node).or_default().failed.insert(fact.directory);
            }
            Observation::ReplicaOffline(fact) => {
                let broker = self.brokers.entry(source.node).or_default();
                broker.offline.insert(fact.partition, source.at);
                out.opportunity(LOG_DIRECTORIES, 1);
                let wrong = match broker.placed.get(&fact.partition) {
                    Some(directory) if !broker.failed.contains(directory) => format!("its directory {directory} works"),
                    None if broker.failed.is_empty() => "all directories work".to_owned(),
                    _ => return,
                };
                out.violation(LOG_DIRECTORIES, source, || {
                    let (partition, at) = (source.partition(fact.partition), source.time());
                    vec![format!("{partition}: {} took its replica offline at {at}", source.name()), wrong]
                });
            }
            _ => {}
        }
    }

    /// A crash or a power loss alone must never look like damage, because that can need an operator.
    pub(crate) fn replica_damaged(&self, source: Source<'_>, out: &mut Findings, fact: &ReplicaDamaged) {
        out.opportunity(RECOVERED_LOG, 1);
        if !self.damaged.contains(&(source.node, fact.partition)) {
            out.violation(RECOVERED_LOG, source, || {
                let (partition, at) = (source.partition(fact.partition), source.time());
                vec![
                    format!(
                        "{partition}: {} found its log damaged at {at}, but no fault had changed its files",
                        source.name()
                    ),
                    fact.evidence.to_string(),
                ]
            });
        }
    }

    /// A broker has one session to notice a bad disk, and as long again to hand its leaderships to other members of the ISR.
    pub(crate) fn check_bad_disks(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        around: &Surroundings,
        known: &Registrations,
    ) {
        let (ctx, now, since) = (source.ctx, around.conditions(), around.calm_since());
        let Some(patience) = ctx
            .patience
            .filter(|_| !now.bad_disks.is_empty() && now.cut.is_empty() && ctx.requires(Rule::HungDiskEndsLeadership))
        else {
            return;
        };
        if Duration::from_nanos(source.at.0.saturating_sub(since.0)) <= patience.fencing * 2
            || self.checked.replace(since) == Some(since)
        {
            return;
        }
        // An active controller with a slow disk can stay active, and delay every election.
        let has_controller = |node: NodeId| {
            ctx.voters.iter().all(|voter| now.can_write(*voter, true)) && around.gets_metadata(ctx, node)
        };
        for (node, bad) in now.bad_disks.iter().filter(|(node, _)| !now.down.contains(node) && has_controller(*node)) {
            let Some(broker) = self.brokers.get(node) else { continue };
            for partition in
                broker.led.iter().filter(|id| bad.is_none_or(|bad| bad == *broker.placed.get(id).unwrap_or(&1)))
            {
                out.opportunity(LOG_DIRECTORIES, 1);
                let led = known.current(*partition).filter(|registration| registration.leader == Some(*node));
                if let Some(other) = led.and_then(|led| led.isr.iter().find(|member| now.can_write(**member, true))) {
                    out.violation(LOG_DIRECTORIES, source, || {
                        let (partition, node) = (source.partition(*partition), ctx.node_name(*node));
                        vec![
                            format!("{partition}: {node} is still the leader at {}", source.time()),
                            format!(
                                "its disk had hung or failed a read by {}, and {} is in the ISR and works",
                                seconds(since),
                                ctx.node_name(*other)
                            ),
                        ]
                    });
                }
            }
        }
    }

    /// While all else works, the controller replaces an offline leader as fast as a silent broker.
    pub(crate) fn check_leaders(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        around: &Surroundings,
        known: &Registrations,
    ) {
        let (ctx, now) = (source.ctx, around.conditions());
        let Some(limit) = ctx.patience.map(|patience| patience.fencing) else { return };
        for (node, broker) in self.brokers.iter_mut().filter(|(_, broker)| !broker.offline.is_empty()) {
            let is_alone = now.without_disk.iter().all(|other| other == node) && !ctx.voters.contains(node);
            let all_else_works = now.down.is_empty() && now.cut.is_empty() && now.without_syncs.is_empty();
            if !(is_alone && all_else_works && around.gets_metadata(ctx, *node)) {
                continue;
            }
            let waited =
                |since: SimTime| Duration::from_nanos(source.at.0.saturating_sub(since.max(around.calm_since()).0));
            for (partition, since) in broker.offline.extract_if(|_, since| waited(*since) > limit) {
                out.opportunity(LOG_DIRECTORIES, 1);
                if known.current(partition).is_some_and(|registration| registration.leader == Some(*node)) {
                    out.violation(LOG_DIRECTORIES, source, || {
                        let (partition, node) = (source.partition(partition), ctx.node_name(*node));
                        vec![
                            format!("{partition}: {node} is still the leader at {}", source.time()),
                            format!("its replica went offline at {}", seconds(since)),
                        ]
                    });
                }
            }
        }
    }
}
