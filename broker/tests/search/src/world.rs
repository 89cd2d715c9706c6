//! The states of the whole cluster: which actions are possible in a state, and where each of them leads.

use crate::action::{Action, BrokerAction, Delivery};
use crate::bounds::{BROKERS, Bounds, index};
use crate::broker::{BrokerEvent, BrokerNode, Fetched, IsrChange, Late, Process};
use crate::checker::{self, ReplicaView, Violation};
use crate::controller::{ControllerEvent, ControllerNode};
use crate::log::{Log, Record};
use crate::table::{Id, Merging, Table};
use broker_types::{BrokerId, Offset, ReplicaRole};
use broker_wire::records::metadata::LeaderRecoveryState;

/// One state of the cluster. Its ids are valid only in the [`World`] that created it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct State {
    brokers: [Id; 3],
    controller: Id,
    /// The version of the metadata that each broker has applied; 0 while the broker is down.
    applied: [u8; 3],
    /// The number of records that were sent at least once. Records are interchangeable, so they start in order.
    sent: u8,
    /// Everything that a broker has acknowledged, or that a consumer could have read.
    pub(crate) committed: Log,
}

pub(crate) struct World {
    records: u8,
    brokers: Table<BrokerNode>,
    controllers: Table<ControllerNode>,
}

impl World {
    /// Returns a world and its first state, in which all brokers run and have read the metadata.
    pub(crate) fn new(bounds: &Bounds, merging: Merging) -> (World, State) {
        let mut world =
            World { records: bounds.records, brokers: Table::new(merging), controllers: Table::new(merging) };
        let mut state = State {
            brokers: BROKERS.map(|id| world.brokers.add(BrokerNode::new(id, bounds))),
            controller: world.controllers.add(ControllerNode::new(bounds)),
            applied: [0; 3],
            sent: 0,
            committed: Log::default(),
        };
        for id in BROKERS {
            world.start(&mut state, id, false).expect("a broker starts with an empty log");
        }
        (world, state)
    }

    /// The number of different states of single nodes so far.
    pub(crate) fn node_states(&self) -> usize {
        self.brokers.len() + self.controllers.len()
    }

    pub(crate) fn broker(&self, state: &State, id: BrokerId) -> &BrokerNode {
        &self.brokers[state.brokers[index(id)]]
    }

    pub(crate) fn process(&self, state: &State, id: BrokerId) -> &Process {
        self.broker(state, id).process.as_ref().expect("only a running broker has this action")
    }

    pub(crate) fn controller(&self, state: &State) -> &ControllerNode {
        &self.controllers[state.controller]
    }

    // ---- possible actions

    /// Lists the actions that are possible in `state`, including faults.
    pub(crate) fn actions(&self, state: &State) -> Vec<Action> {
        if self.has_forfeited_records(state) {
            return Vec::new();
        }
        let mut actions = Vec::with_capacity(40);
        for id in BROKERS {
            let mut add = |action| actions.push(Action::At(id, action));
            let broker = self.broker(state, id);
            if let Some(process) = &broker.process {
                self.replica_actions(state, process, &mut add);
                self.metadata_actions(state, id, &mut add);
            } else {
                add(BrokerAction::Restart { after_power_loss: false });
                if broker.synced_end < broker.log.end() {
                    add(BrokerAction::Restart { after_power_loss: true });
                }
            }
        }
        let min_isr = self.controller(state).latest().min_isr;
        actions.extend((1..=3).filter(|other| *other != min_isr).map(Action::SetMinimum));
        actions
    }

    fn replica_actions(&self, state: &State, process: &Process, add: &mut impl FnMut(BrokerAction)) {
        if process.replica.role() == Some(ReplicaRole::Leader) {
            let records = (0..self.records.min(state.sent + 1)).map(Record);
            records.filter(|record| !process.is_waiting(*record)).for_each(|record| add(BrokerAction::Write(record)));
            add(BrokerAction::PassLagTime);
        }
        if process.fetch.is_some_and(|position| self.broker(state, position.leader).process.is_some()) {
            add(BrokerAction::Fetch(Delivery::Answered));
            add(BrokerAction::Fetch(Delivery::ResponseLost));
            add(BrokerAction::Fetch(Delivery::RequestLate));
            add(BrokerAction::Fetch(Delivery::ResponseLate));
        }
        if process.wants_sync {
            add(BrokerAction::Sync);
        }
        match process.isr_change {
            Some((_, IsrChange::Sent(_))) => {
                add(BrokerAction::DeliverProposal);
                add(BrokerAction::DelayProposal);
            }
            Some((_, IsrChange::Answered(_))) => {
                add(BrokerAction::DeliverAnswer);
                add(BrokerAction::LoseAnswer);
            }
            None => {}
        }
        (0..process.late.len() as u8).for_each(|late| add(BrokerAction::DeliverLate(late)));
        add(BrokerAction::Crash);
    }

    fn metadata_actions(&self, state: &State, id: BrokerId, add: &mut impl FnMut(BrokerAction)) {
        let controller = self.controller(state);
        for version in usize::from(state.applied[index(id)]) + 1..controller.versions.len() {
            // A follower does not act on changes within a leader epoch, so reading them would only multiply the states.
            let partition = &controller.versions[version].partition;
            let begins_epoch = partition.leader_epoch > controller.versions[version - 1].partition.leader_epoch;
            if begins_epoch || partition.leader == Some(id) {
                add(BrokerAction::ReadMetadata(version as u8));
            }
        }

        let latest = controller.latest();
        add(if latest.is_live(id) { BrokerAction::Fence } else { BrokerAction::Unfence });
        if latest.partition.isr.contains(&id) && latest.partition.leader != Some(id) {
            add(BrokerAction::Elect);
        }
    }

    // ---- effects

    pub(crate) fn apply(&mut self, state: &State, action: Action) -> Result<State, Violation> {
        let mut next = *state;
        match action {
            Action::At(id, action) => self.apply_at(&mut next, id, action)?,
            Action::SetMinimum(min_isr) => self.tell_controller(&mut next, ControllerEvent::SetMinimum(min_isr))?,
        }
        Ok(next)
    }

    fn apply_at(&mut self, state: &mut State, id: BrokerId, action: BrokerAction) -> Result<(), Violation> {
        match action {
            BrokerAction::Write(record) => {
                state.sent = state.sent.max(record.0 + 1);
                self.tell(state, id, BrokerEvent::Write(record))
            }
            BrokerAction::Fetch(delivery) => self.fetch(state, id, delivery),
            BrokerAction::Sync => self.tell(state, id, BrokerEvent::Sync),
            BrokerAction::ReadMetadata(version) => self.read_metadata(state, id, version),
            BrokerAction::DeliverProposal => {
                let Some((_, IsrChange::Sent(proposal))) = self.process(state, id).isr_change.clone() else {
                    panic!("broker {id} has not sent an ISR change");
                };
                let answer = self.controllers.step(&mut state.controller, ControllerEvent::Propose(proposal))?;
                self.tell(state, id, BrokerEvent::Decided(answer.expect("the controller answers a proposal")))
            }
            BrokerAction::DeliverAnswer => self.tell(state, id, BrokerEvent::DeliverAnswer),
            BrokerAction::DelayProposal | BrokerAction::LoseAnswer => {
                self.tell(state, id, BrokerEvent::TimeOutIsrChange)
            }
            BrokerAction::DeliverLate(late) => {
                if let Late::Proposal(proposal) = &self.process(state, id).late[usize::from(late)] {
                    self.tell_controller(state, ControllerEvent::Propose(proposal.clone()))?;
                }
                self.tell(state, id, BrokerEvent::DeliverLate(late))
            }
            BrokerAction::PassLagTime => self.tell(state, id, BrokerEvent::PassLagTime),
            BrokerAction::Elect => self.tell_controller(state, ControllerEvent::Elect(id)),
            BrokerAction::Fence => self.tell_controller(state, ControllerEvent::Fence(id)),
            BrokerAction::Unfence => self.tell_controller(state, ControllerEvent::Unfence(id)),
            BrokerAction::Crash => {
                state.applied[index(id)] = 0;
                self.tell(state, id, BrokerEvent::Crash)?;
                self.tell_controller(state, ControllerEvent::Fence(id))
            }
            BrokerAction::Restart { after_power_loss } => {
                self.tell_controller(state, ControllerEvent::Register(id))?;
                self.start(state, id, after_power_loss)
            }
        }
    }

    fn fetch(&mut self, state: &mut State, follower: BrokerId, delivery: Delivery) -> Result<(), Violation> {
        let (leader, request) = self.process(state, follower).fetch_request().expect("a fetch is pending");
        let arrival = match delivery {
            Delivery::RequestLate => BrokerEvent::DelayFetch(request),
            _ => BrokerEvent::Serve(request),
        };
        let event = match (delivery, self.ask(state, leader, arrival)?) {
            (Delivery::Answered, Some(fetched)) => BrokerEvent::Receive(fetched),
            (Delivery::ResponseLate, Some(fetched)) => BrokerEvent::DelayResponse(fetched),
            _ => BrokerEvent::Receive(Fetched::TIMEOUT),
        };
        self.tell(state, follower, event)
    }

    fn start(&mut self, state: &mut State, id: BrokerId, after_power_loss: bool) -> Result<(), Violation> {
        let controller = self.controller(state);
        let broker_epoch = controller.broker_epoch(id);
        let latest = (controller.versions.len() - 1).try_into().expect("fewer than 256 versions of the metadata");
        self.tell(state, id, BrokerEvent::Start { broker_epoch, after_power_loss })?;
        self.read_metadata(state, id, latest)
    }

    fn read_metadata(&mut self, state: &mut State, id: BrokerId, version: u8) -> Result<(), Violation> {
        state.applied[index(id)] = version;
        let version = self.controller(state).versions[usize::from(version)].clone();
        self.tell(state, id, BrokerEvent::Metadata(version))
    }

    /// Steps a broker, and returns its response if the event is a fetch.
    fn ask(&mut self, state: &mut State, id: BrokerId, event: BrokerEvent) -> Result<Option<Fetched>, Violation> {
        let reply = self.brokers.step(&mut state.brokers[index(id)], event)?;
        checker::commit(&mut state.committed, id, reply.committed)?;
        Ok(reply.fetched)
    }

    fn tell(&mut self, state: &mut State, id: BrokerId, event: BrokerEvent) -> Result<(), Violation> {
        self.ask(state, id, event).map(drop)
    }

    fn tell_controller(&mut self, state: &mut State, event: ControllerEvent) -> Result<(), Violation> {
        self.controllers.step(&mut state.controller, event).map(drop)
    }

    // ---- checks

    pub(crate) fn check(&mut self, state: &State) -> Result<(), Violation> {
        if self.has_forfeited_records(state) {
            return Ok(());
        }
        let replicas = BROKERS.map(|id| self.view(state, id));
        replicas.iter().try_for_each(|replica| checker::check_safety(state.committed, replica))?;

        let recovery = replicas.iter().try_for_each(|replica| checker::check_at_rest(state.committed, replica));
        if recovery.is_err() && self.is_at_rest(state) { recovery } else { Ok(()) }
    }

    /// Whether the controller had no eligible replica left, and elected the last leader although a power loss had
    /// removed its records. Kafka allows that loss (KIP-966), so the search neither checks nor continues such a state.
    fn has_forfeited_records(&self, state: &State) -> bool {
        let partition = &self.controller(state).latest().partition;
        partition.recovery == LeaderRecoveryState::Recovering
            && partition.leader.is_some_and(|leader| self.broker(state, leader).has_lost_records)
    }

    fn view(&self, state: &State, id: BrokerId) -> ReplicaView {
        let partition = &self.controller(state).latest().partition;
        let broker = self.broker(state, id);
        let replica = broker.process.as_ref().map(|process| &process.replica);
        ReplicaView {
            broker: id,
            log: broker.log,
            high_watermark: replica.map_or(Offset::ZERO, |replica| replica.log().offsets().high_watermark),
            is_in_sync: partition.isr.contains(&id),
            is_eligible: partition.elr.contains(&id),
            leadership: replica.and_then(|replica| replica.leadership()),
        }
    }

    /// Whether only a fault can change `state`.
    fn is_at_rest(&mut self, state: &State) -> bool {
        let mut actions = self.actions(state).into_iter().filter(|action| !action.is_fault());
        actions.all(|action| self.apply(state, action).is_ok_and(|next| self.have_equal_keys(state, &next)))
    }

    fn have_equal_keys(&self, first: &State, second: &State) -> bool {
        *first == State { brokers: first.brokers, controller: first.controller, ..*second }
            && self.controllers.have_equal_keys(first.controller, second.controller)
            && (0..BROKERS.len()).all(|at| self.brokers.have_equal_keys(first.brokers[at], second.brokers[at]))
    }
}
