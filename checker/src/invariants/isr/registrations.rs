//! Registrations of partitions and brokers, in the order of the metadata log.
//!
//! Each change is reported once, by the first node that has replayed it. A second report is a contradiction.

use super::eligible::EligibleLeaders;
use crate::evidence::context::Context;
use crate::evidence::end_state::ImageEnd;
use crate::evidence::history::SimTime;
use crate::evidence::ledger::Reason;
use crate::evidence::registration::{Candidate, Registration};
use crate::evidence::rule::Rule;
use crate::findings::{Findings, Source};
use crate::registry::{
    BROKER_EPOCHS, CLEAN_ELECTION, ISR_OF_REPLICAS, ISR_UNFENCED, LEADER_IN_ISR, REGISTRATION_AGREEMENT,
    REGISTRATION_EPOCHS,
};
use crate::verdict::about;
use broker_types::lean::LeanMap;
use broker_types::observation::{
    BecameLeader, BrokerFenced, BrokerRegistered, BrokerShuttingDown, BrokerUnfenced, PartitionChanged, TopicDeleted,
};
use broker_types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, TopicIdPartition};
use checker_histories::Proof;

/// The largest number of registrations that are remembered, over all partitions.
const REMEMBERED: usize = 400_000;

/// The records that remove a broker from ISRs may follow the one that fences it; all are committed together.
const FENCING_TAKES_NS: u64 = 100_000_000;

/// A broker that was fenced, or registered and not yet unfenced.
#[derive(Clone, Copy, Debug)]
struct Fenced {
    at: SimTime,
    broker: NodeId,
    /// The node that reported it, and its incarnation.
    reporter: (NodeId, u32),
}

#[derive(Clone, Copy, Debug)]
struct BrokerState {
    epoch: BrokerEpoch,
    is_fenced: bool,
}

/// A broker that became leader of a partition.
#[derive(Clone, Copy, Debug)]
struct Takeover {
    at: SimTime,
    broker: NodeId,
    partition: TopicIdPartition,
    epoch: LeaderEpoch,
}

/// The current registration of each partition and broker, and all former ones of partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registrations {
    partitions: LeanMap<TopicIdPartition, Registration>,
    brokers: LeanMap<NodeId, BrokerState>,
    /// Fenced brokers that must soon have left their ISRs, oldest first.
    fenced: Vec<Fenced>,
    all: LeanMap<(TopicIdPartition, PartitionEpoch), Registration>,
    takeovers: Vec<Takeover>,
    /// Brokers in a controlled shutdown, by the broker epoch in which it began.
    shutting_down: LeanMap<NodeId, BrokerEpoch>,
}

impl Registrations {
    /// Returns the change if it is newer than all before.
    pub(crate) fn partition_changed(
        &mut self,
        source: Source<'_>,
        out: &mut Findings,
        fact: &PartitionChanged,
        eligible: &EligibleLeaders,
        is_proposed: bool,
    ) -> Option<Change> {
        let (partition, new) = (fact.partition, Registration::from(fact));
        self.check_agreement(source.ctx, out, source.node, Some(source.at), (partition, &new));
        self.check_fenced(source, out);
        let (old, candidate) = (self.partitions.get(&partition).cloned(), eligible.candidate(fact));
        let change = Change { partition, old, new, candidate, is_proposed, may_be_empty: eligible.is_enabled() };
        change.check(source, out);
        self.check_joining(source, out, &change);
        if change.old.as_ref().is_some_and(|old| change.new.partition_epoch <= old.partition_epoch) {
            return None;
        }
        self.partitions.insert(partition, change.new.clone());
        Some(change)
    }

    /// The partitions of a deleted topic have no ISR that a fenced broker would have to leave.
    pub(crate) fn topic_deleted(&mut self, &TopicDeleted { topic }: &TopicDeleted) {
        self.partitions.retain(|partition, _| partition.topic != topic);
    }

    pub(crate) fn current(&self, partition: TopicIdPartition) -> Option<&Registration> {
        self.partitions.get(&partition)
    }

    /// The registration that the controllers committed under that partition epoch.
    pub(crate) fn committed(&self, partition: TopicIdPartition, epoch: PartitionEpoch) -> Option<&Registration> {
        self.all.get(&(partition, epoch))
    }

    /// The latest registration with this leader, also of a deleted topic.
    pub(crate) fn last_led_by(&self, partition: TopicIdPartition, leader: NodeId) -> Option<&Registration> {
        let all = self.all.range((partition, PartitionEpoch(0))..=(partition, PartitionEpoch(i32::MAX)));
        all.rev().map(|(_, registration)| registration).find(|registration| registration.leader == Some(leader))
    }

    /// Those of one leader epoch, the latest first.
    pub(crate) fn of_epoch(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
    ) -> impl Iterator<Item = &Registration> {
        let all = self.all.range((partition, PartitionEpoch(0))..=(partition, PartitionEpoch(i32::MAX)));
        all.rev().map(|(_, one)| one).filter(move |one| one.leader_epoch == epoch)
    }

    /// Whether the broker was registered as leader is checked at the end, when all registrations are known.
    pub(crate) fn became_leader(&mut self, source: Source<'_>, fact: &BecameLeader) {
        if self.takeovers.len() < REMEMBERED {
            let (at, broker) = (source.at, source.node);
            self.takeovers.push(Takeover { at, broker, partition: fact.partition, epoch: fact.leader_epoch });
        }
    }

    pub(crate) fn shutting_down(&mut self, fact: &BrokerShuttingDown) {
        self.shutting_down.insert(fact.broker, fact.broker_epoch);
    }

    /// Every broker that became leader was registered as leader of that epoch.
    fn check_takeovers(&self, ctx: &Context, out: &mut Findings) {
        let mut registered: LeanMap<(TopicIdPartition, LeaderEpoch), Option<NodeId>> = LeanMap::new();
        for ((partition, _), known) in &self.all {
            // The first registration of an epoch counts: the leader changes only with the epoch.
            registered.entry((*partition, known.leader_epoch)).or_insert(known.leader);
        }
        for &Takeover { at, broker, partition, epoch } in &self.takeovers {
            let Some(leader) = registered.get(&(partition, epoch)) else { continue };
            out.opportunity(REGISTRATION_AGREEMENT, 1);
            if *leader != Some(broker) {
                out.find(REGISTRATION_AGREEMENT, ctx, None, Some(at), || {
                    let (partition, broker) = (ctx.partition_name(partition), ctx.node_name(broker));
                    let leader = leader.map_or("no broker".to_owned(), |leader| ctx.node_name(leader));
                    vec![
                        format!("{partition}: {broker} became leader in epoch {epoch}"),
                        format!("{leader} is registered as leader of that epoch"),
                    ]
                });
            }
        }
    }

    /// One partition epoch stands for one registration.
    fn check_agreement(
        &mut self,
        ctx: &Context,
        out: &mut Findings,
        node: NodeId,
        at: Option<SimTime>,
        (partition, new): (TopicIdPartition, &Registration),
    ) {
        match self.all.get(&(partition, new.partition_epoch)) {
            Some(known) => {
                out.opportunity(REGISTRATION_AGREEMENT, 1);
                if known != new {
                    out.find(REGISTRATION_AGREEMENT, ctx, None, at, || {
                        let (partition, node) = (ctx.partition_name(partition), ctx.node_name(node));
                        vec![
                            format!("{partition}: {node} replayed {}", new.describe(ctx)),
                            format!("first replayed: {}", known.describe(ctx)),
                        ]
                    });
                }
            }
            None if self.all.len() < REMEMBERED => {
                self.all.insert((partition, new.partition_epoch), new.clone());
            }
            None => out.unknown(REGISTRATION_AGREEMENT),
        }
    }

    pub(crate) fn broker_registered(&mut self, source: Source<'_>, out: &mut Findings, fact: &BrokerRegistered) {
        let &BrokerRegistered { broker, broker_epoch: epoch } = fact;
        self.check_fenced(source, out);
        let shutting_down = self.shutting_down.get(&broker).copied();
        let is_active =
            |former: &BrokerState| !former.is_fenced && former.epoch < epoch && shutting_down != Some(former.epoch);
        let needs_fence = source.ctx.requires(Rule::FenceBeforeRegistration);
        if let Some(former) = self.brokers.get(&broker).filter(|former| is_active(former) && needs_fence) {
            out.violation(BROKER_EPOCHS, source, || {
                let (broker, at) = (source.ctx.node_name(broker), source.time());
                vec![
                    format!("{broker} registered with broker epoch {epoch} at {at}"),
                    format!("its registration with broker epoch {} was not fenced before", former.epoch),
                ]
            });
        }
        out.opportunity(BROKER_EPOCHS, 1);
        let former = self.brokers.insert(broker, BrokerState { epoch, is_fenced: true });
        if let Some(BrokerState { epoch: former, .. }) = former.filter(|former| epoch <= former.epoch) {
            out.violation(BROKER_EPOCHS, source, || {
                let (broker, at) = (source.ctx.node_name(broker), source.time());
                vec![
                    format!("{broker} registered with broker epoch {epoch} at {at}"),
                    format!("its broker epoch was {former} before"),
                ]
            });
        }
        self.fenced.push(Fenced { at: source.at, broker, reporter: (source.node, source.incarnation) });
    }

    pub(crate) fn broker_fenced(&mut self, source: Source<'_>, out: &mut Findings, fact: &BrokerFenced) {
        self.set_fenced(source, out, fact.broker, BrokerState { epoch: fact.broker_epoch, is_fenced: true });
        let reporter = (source.node, source.incarnation);
        self.fenced.push(Fenced { at: source.at, broker: fact.broker, reporter });
    }

    pub(crate) fn broker_unfenced(&mut self, source: Source<'_>, out: &mut Findings, fact: &BrokerUnfenced) {
        self.set_fenced(source, out, fact.broker, BrokerState { epoch: fact.broker_epoch, is_fenced: false });
    }

    /// It counts as fenced until it registers again.
    pub(crate) fn broker_unregistered(&mut self, source: Source<'_>, out: &mut Findings, broker: NodeId) {
        if let Some(state) = self.brokers.get(&broker) {
            self.broker_fenced(source, out, &BrokerFenced { broker, broker_epoch: state.epoch });
        }
    }

    fn set_fenced(&mut self, source: Source<'_>, out: &mut Findings, broker: NodeId, state: BrokerState) {
        self.check_fenced(source, out);
        self.brokers.insert(broker, state);
        self.fenced.retain(|fenced| fenced.broker != broker);
    }

    /// Some time after a broker was fenced, it is in no ISR of which it is not the last member.
    fn check_fenced(&mut self, source: Source<'_>, out: &mut Findings) {
        while let Some(Fenced { at: fenced_at, broker, .. }) = self.fenced.first().copied() {
            if source.at.0 < fenced_at.0.saturating_add(FENCING_TAKES_NS) {
                return;
            }
            self.fenced.remove(0);
            for (partition, known) in &self.partitions {
                out.opportunity(ISR_UNFENCED, 1);
                if known.isr.len() > 1 && known.isr.contains(&broker) {
                    let fenced = Source { at: fenced_at, ..source };
                    out.violation(ISR_UNFENCED, fenced, || {
                        let (partition, broker) = (source.partition(*partition), source.ctx.node_name(broker));
                        let at = fenced.time();
                        vec![
                            format!("{partition}: {broker} was fenced at {at} and is still in the ISR"),
                            format!("registration: {}", known.describe(source.ctx)),
                        ]
                    });
                }
            }
        }
    }

    /// No broker joins an ISR while it is fenced or shuts down (KIP-841).
    fn check_joining(&self, source: Source<'_>, out: &mut Findings, change: &Change) {
        let Some(old) = &change.old else { return };
        for joined in change.new.isr.iter().filter(|member| !old.isr.contains(member)) {
            out.opportunity(ISR_UNFENCED, 1);
            let Some(broker) = self.brokers.get(joined) else { continue };
            let mut find = |state: &str| {
                out.violation(ISR_UNFENCED, source, || {
                    change.describe(
                        source,
                        &format!("{} joined the ISR while it was {state}", source.ctx.node_name(*joined)),
                    )
                });
            };
            if broker.is_fenced {
                find("fenced");
            }
            // A new registration ends the shutdown.
            if self.shutting_down.get(joined) == Some(&broker.epoch) {
                find("shutting down");
            }
        }
    }

    /// Checks what only the end of a run shows. `images` is the metadata of every running node.
    pub(crate) fn finish(&mut self, ctx: &Context, out: &mut Findings, images: &[ImageEnd]) {
        for image in images {
            for (partition, registration) in &image.partitions {
                self.check_agreement(ctx, out, image.node, None, (*partition, registration));
            }
        }
        self.check_takeovers(ctx, out);
        // The last broker that was fenced may not have had the time to leave its ISRs.
        if let Some(Fenced { at, reporter: (node, incarnation), .. }) = self.fenced.last().copied() {
            self.check_fenced(Source { ctx, at, node, incarnation }, out);
        }
    }
}

/// A partition's new registration, and the one that it replaces.
pub(crate) struct Change {
    partition: TopicIdPartition,
    pub(crate) old: Option<Registration>,
    pub(crate) new: Registration,
    pub(crate) candidate: Candidate,
    /// It ends a reassignment with the ISR that the old leader proposed, although it has a new leader epoch.
    pub(crate) is_proposed: bool,
    /// The last member may leave the ISR (KIP-966).
    may_be_empty: bool,
}

impl Change {
    /// Whether the configuration or an operator's request allows any replica to become leader.
    pub(crate) fn may_be_unclean(&self, ctx: &Context) -> bool {
        let had_no_leader = self.old.as_ref().is_some_and(|old| old.leader.is_none());
        ctx.rules(self.partition).unclean_election || had_no_leader && ctx.requested_elections.contains(&self.partition)
    }

    fn describe(&self, source: Source<'_>, what: &str) -> Proof {
        let mut lines = vec![
            format!("{}: {what}, at {}", source.partition(self.partition), source.time()),
            format!("new registration: {}", self.new.describe(source.ctx)),
        ];
        lines.extend(self.old.as_ref().map(|old| format!("old registration: {}", old.describe(source.ctx))));
        about(source.ctx, self.partition, None, lines)
    }

    fn check(&self, source: Source<'_>, out: &mut Findings) {
        let (ctx, new) = (source.ctx, &self.new);
        if let Some(leader) = new.leader {
            out.opportunity(LEADER_IN_ISR, 1);
            if !new.isr.contains(&leader) {
                let wrong =
                    || self.describe(source, &format!("the leader {} is not in the ISR", ctx.node_name(leader)));
                out.violation(LEADER_IN_ISR, source, wrong);
            }
        }
        out.opportunity(ISR_OF_REPLICAS, 1);
        let outsider = new.isr.iter().find(|member| !new.replicas.contains(member));
        let repeated = (1..new.isr.len()).find(|at| new.isr[..*at].contains(&new.isr[*at]));
        let wrong = match (outsider, repeated) {
            (Some(node), _) => Some(format!("{} is in the ISR, but not a replica", ctx.node_name(*node))),
            (_, Some(at)) => Some(format!("{} is in the ISR twice", ctx.node_name(new.isr[at]))),
            _ if new.isr.is_empty() && !self.may_be_empty => Some("the ISR is empty".to_owned()),
            _ => None,
        };
        if let Some(wrong) = wrong {
            out.violation(ISR_OF_REPLICAS, source, || self.describe(source, &wrong));
        }
        if let Some(old) = &self.old {
            self.check_epochs(source, out, old);
            self.check_election(source, out, old);
        }
    }

    fn check_epochs(&self, source: Source<'_>, out: &mut Findings, old: &Registration) {
        let new = &self.new;
        out.opportunity(REGISTRATION_EPOCHS, 1);
        let wrong = match () {
            () if new.partition_epoch <= old.partition_epoch => "the partition epoch did not increase",
            () if new.partition_epoch != old.partition_epoch.next() => "the partition epoch increased by more than one",
            () if new.leader_epoch < old.leader_epoch => "the leader epoch decreased",
            () if new.leader_epoch > old.leader_epoch.next() => "the leader epoch increased by more than one",
            () if new.leader != old.leader && new.leader_epoch == old.leader_epoch => {
                "the leader changed, but the leader epoch did not"
            }
            () => return,
        };
        out.violation(REGISTRATION_EPOCHS, source, || self.describe(source, wrong));
    }

    /// A new leader is a candidate by the rules of KIP-966, unless the configuration allows unclean elections.
    fn check_election(&self, source: Source<'_>, out: &mut Findings, old: &Registration) {
        let Some(leader) = self.new.leader.filter(|_| self.new.leader != old.leader) else { return };
        out.opportunity(CLEAN_ELECTION, 1);
        if self.candidate == Candidate::Other {
            let is_allowed = self.may_be_unclean(source.ctx);
            out.unless_excused(CLEAN_ELECTION, source, is_allowed.then_some(Reason::UncleanElection), || {
                let leader = source.ctx.node_name(leader);
                self.describe(source, &format!("{leader} became leader, but was not in the ISR"))
            });
        }
    }
}
