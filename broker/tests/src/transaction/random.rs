//! Random requests, failures and failovers. The log and the markers must always fit together, and nothing may be stuck at the end.

use super::*;
use TransactionState::*;
use proptest::prelude::*;

/// Whether the markers of a decided transaction are being written.
fn is_decided(value: &TransactionLogValue) -> bool {
    matches!(value.state, TransactionState::PrepareCommit | TransactionState::PrepareAbort)
}

const NAMES: [&str; 2] = ["tx-1", "tx-2"];

/// Something that happens to the coordinator. Numbers choose among what there is at that moment.
#[derive(Clone, Debug)]
enum Event {
    Init { name: usize, claims: Option<usize> },
    Add { name: usize, identity: usize, partition: i32, by_client: bool },
    End { name: usize, identity: usize, commit: bool, version: i16 },
    Commit { records: usize },
    FailAppend { from: usize },
    AnswerMarkers { which: usize, error: Option<ErrorCode> },
    RepeatAnswer { which: usize },
    AnswerProducerId { exists: bool },
    Leader { partition: i32, exists: bool },
    FailOver { loads: bool },
    Load,
    Wait { seconds: u64 },
}

fn event() -> impl Strategy<Value = Event> {
    let errors = [ErrorCode::NotLeaderOrFollower, ErrorCode::InvalidProducerEpoch, ErrorCode::NetworkException];
    let (name, identity) = (0..NAMES.len(), 0..8_usize);
    prop_oneof![
        4 => (name.clone(), prop::option::of(identity.clone())).prop_map(|(name, claims)| Event::Init { name, claims }),
        8 => (name.clone(), identity.clone(), 0..4, any::<bool>())
            .prop_map(|(name, identity, partition, by_client)| Event::Add { name, identity, partition, by_client }),
        6 => (name, identity, any::<bool>(), prop_oneof![Just(4), Just(5)])
            .prop_map(|(name, identity, commit, version)| Event::End { name, identity, commit, version }),
        16 => (1..4_usize).prop_map(|records| Event::Commit { records }),
        1 => (0..3_usize).prop_map(|from| Event::FailAppend { from }),
        8 => (0..4_usize, prop::option::weighted(0.3, prop::sample::select(errors.to_vec())))
            .prop_map(|(which, error)| Event::AnswerMarkers { which, error }),
        1 => (0..9_usize).prop_map(|which| Event::RepeatAnswer { which }),
        4 => prop::bool::weighted(0.8).prop_map(|exists| Event::AnswerProducerId { exists }),
        1 => (0..4, any::<bool>()).prop_map(|(partition, exists)| Event::Leader { partition, exists }),
        1 => any::<bool>().prop_map(|loads| Event::FailOver { loads }),
        1 => Just(Event::Load),
        2 => prop_oneof![Just(1), Just(11), Just(70)].prop_map(|seconds| Event::Wait { seconds }),
    ]
}

/// A world in which nothing is answered by itself.
struct Chaos {
    world: World,
    /// Every identity that a client got, by name.
    known: [Vec<(i64, i16)>; 2],
    /// Requests without a response, with the name and whether the client is a new instance.
    open: BTreeMap<RequestId, (usize, bool)>,
    answered: Vec<Input>,
    is_loaded: bool,
    /// Partitions that confirmed a marker of the latest decision.
    confirmed: BTreeMap<ProducerId, Vec<i32>>,
    /// How much of the log is checked, and its latest records.
    checked: usize,
    latest: BTreeMap<TransactionalId, TransactionLogValue>,
}

impl Chaos {
    /// The producers' first epochs are near the end, so that producer ids run out, too.
    fn new(first_epoch: i16) -> Self {
        let mut world = World::new();
        for (name, id) in NAMES.into_iter().zip([7, 8]) {
            let mut value = created(ProducerId(id), Duration::from_secs(60), WallTime(1000));
            value.producer_epoch = ProducerEpoch(first_epoch);
            world.log.push(TransactionRecord { transactional_id: name.into(), value: Some(value) });
        }
        (world.committed, world.next_producer_id) = (2, 9);
        (world.holds_log, world.holds_markers, world.holds_producer_ids) = (true, true, true);
        world.fail_over();
        let known = [vec![(7, first_epoch)], vec![(8, first_epoch)]];
        let mut chaos = Chaos {
            world,
            known,
            open: BTreeMap::new(),
            answered: Vec::new(),
            is_loaded: true,
            confirmed: BTreeMap::new(),
            checked: 0,
            latest: BTreeMap::new(),
        };
        chaos.check_log();
        chaos
    }

    fn send(&mut self, name: usize, version: i16, mut request: Request, is_new: bool) {
        match &mut request {
            Request::AddPartitionsToTxn(body) => body.transactions.0[0].transactional_id = NAMES[name].into(),
            Request::EndTxn(body) => body.transactional_id = NAMES[name].into(),
            _ => {}
        }
        let id = self.world.send(version, request);
        self.open.insert(id, (name, is_new));
        self.receive();
    }

    fn receive(&mut self) {
        for (id, response) in std::mem::take(&mut self.world.answers) {
            let (name, is_new) = self.open.remove(&id).expect("one response for each request");
            let identity = match response {
                Response::InitProducerId(_) => initialized(response).ok(),
                Response::EndTxn(EndTxnResponse { producer_id: Some(id), producer_epoch: Some(epoch), .. }) => {
                    Some((id.0, epoch.0))
                }
                _ => None,
            };
            let Some(identity) = identity else { continue };
            assert!(identity.1 < i16::MAX, "only the coordinator may use the last epoch");
            assert!(!is_new || !self.known[name].contains(&identity), "{identity:?} belongs to another instance");
            self.known[name].push(identity);
        }
    }

    fn identity(&self, name: usize, back: usize) -> (i64, i16) {
        let known = &self.known[name];
        known[known.len().saturating_sub(1 + back)]
    }

    fn answer_markers(&mut self, which: usize, error: Option<ErrorCode>) {
        if self.world.held.is_empty() {
            return;
        }
        let (id, request) = self.world.held.remove(which % self.world.held.len()).unwrap();
        let input = match error {
            Some(error) => Input::Own(broker_core::transaction::Event::MarkersWritten { id, result: Err(error) }),
            None => {
                for marker in &request.markers {
                    let partitions = marker.topics.iter().flat_map(|topic| topic.partitions.iter().copied());
                    self.confirmed.entry(marker.producer_id).or_default().extend(partitions);
                }
                self.world.marked(id, &request)
            }
        };
        self.answered.push(input.clone());
        self.world.step(input);
    }

    fn load(&mut self) {
        if !std::mem::replace(&mut self.is_loaded, true) {
            self.world.load();
        }
    }

    fn apply(&mut self, event: Event) {
        let pending = self.world.log.len() - self.world.committed;
        match event {
            Event::Init { name, claims } => {
                let claimed = claims.map(|back| self.identity(name, back));
                self.send(name, 5, init(NAMES[name], claimed, 60_000), claimed.is_none());
            }
            Event::Add { name, identity, partition, by_client } => {
                let version = if by_client { 3 } else { 5 };
                self.send(name, version, add(self.identity(name, identity), &[partition], false), false);
            }
            Event::End { name, identity, commit, version } => {
                self.send(name, version, end(self.identity(name, identity), commit), false);
            }
            Event::Commit { records } => {
                self.world.committed += records.min(pending);
                self.check_log();
                self.world.step(Input::Committed(Offset(self.world.committed as i64)));
            }
            Event::FailAppend { from } if pending > 0 => {
                let base = self.world.committed + from % pending;
                self.world.log.truncate(base);
                let error = ErrorCode::NotEnoughReplicas;
                self.world.step(Input::AppendFailed { base: Offset(base as i64), error });
            }
            Event::FailAppend { .. } => {}
            Event::AnswerMarkers { which, error } => self.answer_markers(which, error),
            Event::RepeatAnswer { which } => {
                if let Some(late) = self.answered.get(which % self.answered.len().max(1)).cloned() {
                    self.world.step(late);
                }
            }
            Event::AnswerProducerId { exists } => {
                if self.world.coordinator.is_allocating() {
                    let input = if exists {
                        self.world.producer_id_input()
                    } else {
                        Input::Own(broker_core::transaction::Event::ProducerId(None))
                    };
                    self.world.step(input);
                }
            }
            Event::Leader { partition, exists } => self.world.set_leader(partition, exists.then_some(LEADER)),
            Event::FailOver { loads } => {
                self.load();
                self.world.unload();
                self.is_loaded = false;
                if loads {
                    self.load();
                }
            }
            Event::Load => self.load(),
            Event::Wait { seconds } => self.world.wait(seconds),
        }
        self.receive();
    }

    /// Checks the records that were committed since the last call: legal transitions, growing epochs, and markers before completion.
    fn check_log(&mut self) {
        for record in &self.world.log[self.checked..self.world.committed] {
            let Some(new) = record.value.clone() else { panic!("{record:?}") };
            let Some(old) = self.latest.insert(record.transactional_id.clone(), new.clone()) else { continue };
            let is_legal = match new.state {
                Empty => !is_decided(&old) && old.state != Ongoing,
                Ongoing | PrepareAbort => !is_decided(&old),
                PrepareCommit => old.state == Ongoing,
                CompleteCommit => old.state == PrepareCommit,
                CompleteAbort => old.state == PrepareAbort,
                _ => false,
            };
            assert!(is_legal, "{new:?} after {old:?}");
            let is_newer = new.producer_epoch >= old.producer_epoch;
            assert!(if new.producer_id == old.producer_id { is_newer } else { new.producer_id > old.producer_id });
            if is_decided(&new) {
                self.confirmed.remove(&new.producer_id);
            } else if is_decided(&old) {
                let confirmed = self.confirmed.get(&old.producer_id).cloned().unwrap_or_default();
                let mut partitions = old.partitions.iter().flatten().flat_map(|topic| &topic.partitions);
                assert!(partitions.all(|partition| confirmed.contains(partition)), "{old:?}: markers in {confirmed:?}");
            }
        }
        self.checked = self.world.committed;
    }

    /// Everything works again, and time passes.
    fn heal(&mut self) {
        self.load();
        (0..4).for_each(|partition| self.world.set_leader(partition, Some(LEADER)));
        for _ in 0..200 {
            self.apply(Event::Commit { records: usize::MAX });
            while !self.world.held.is_empty() {
                self.answer_markers(0, None);
            }
            self.apply(Event::AnswerProducerId { exists: true });
            self.world.wait(1);
            self.receive();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn no_transaction_is_torn_or_stuck(
        events in prop::collection::vec(event(), 1..150),
        first_epoch in prop_oneof![Just(0_i16), Just(32_762)],
    ) {
        let mut chaos = Chaos::new(first_epoch);
        events.into_iter().for_each(|event| chaos.apply(event));
        chaos.heal();
        prop_assert!(chaos.open.is_empty(), "no response: {:?}", chaos.open);
        for name in NAMES {
            let value = chaos.world.coordinator.get(&name.into()).unwrap();
            prop_assert!(matches!(value.state, Empty | CompleteCommit | CompleteAbort), "{name} is stuck: {value:?}");
            prop_assert!(!chaos.world.coordinator.is_pending(&name.into()));
        }
        let before = chaos.world.coordinator.committed().clone();
        chaos.world.fail_over();
        prop_assert_eq!(chaos.world.coordinator.committed(), &before);
    }
}
