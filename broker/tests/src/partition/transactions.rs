//! Transactions in one partition. Most expectations were measured on Apache Kafka 4.3.1.

use super::*;
use broker_core::partition::{TransactionalWrite, Verification};
use broker_types::EndTransactionMarker;

const NEW: TransactionalWrite = TransactionalWrite { has_own_epoch: true, verified: None };
const OLD: TransactionalWrite = TransactionalWrite { has_own_epoch: false, verified: None };

fn data(epoch: i16, sequence: i32) -> BatchSummary {
    let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(epoch), base_sequence: Some(sequence) };
    BatchSummary { producer: Some(stamp), is_transactional: true, ..plain(1) }
}

fn marker(epoch: i16, coordinator_epoch: i32, commit: bool) -> BatchSummary {
    let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(epoch), base_sequence: None };
    let marker = EndTransactionMarker { commit, coordinator_epoch: LeaderEpoch(coordinator_epoch) };
    BatchSummary { producer: Some(stamp), is_transactional: true, is_control: true, marker: Some(marker), ..plain(1) }
}

impl Lab {
    fn alone() -> Self {
        Lab::leader_with(RecoveredLog::empty(), |metadata| {
            metadata.isr = [ME].into();
            metadata.replicas = [ME].into();
        })
    }

    fn write(
        &mut self,
        summary: BatchSummary,
        origin: AppendOrigin,
        write: Option<TransactionalWrite>,
    ) -> ProduceResult {
        self.next += 1;
        let out = self.step(Input::Produce(Produce {
            request: RequestId(self.next),
            batch: BatchId(self.next),
            summary,
            error_before: None,
            acks: Acks::Leader,
            origin,
            transaction: write,
            leader_epoch: None,
            deadline: MonoTime::NEVER,
        }));
        let reply = out.iter().find_map(|output| match output {
            Output::Reply { result, .. } => Some(*result),
            _ => None,
        });
        reply.expect("acks=1 is answered at once")
    }

    /// Sends a batch, and sends it again after the coordinator has confirmed the transaction.
    fn send(&mut self, summary: BatchSummary, write: TransactionalWrite) -> ErrorCode {
        match self.write(summary, AppendOrigin::Client, Some(write)) {
            ProduceResult { verify: verified @ Some(_), .. } => {
                self.write(summary, AppendOrigin::Client, Some(TransactionalWrite { verified, ..write })).error
            }
            result => result.error,
        }
    }

    fn ask(&mut self, summary: BatchSummary, write: TransactionalWrite) -> Verification {
        self.write(summary, AppendOrigin::Client, Some(write)).verify.expect("the coordinator must be asked")
    }

    fn end(&mut self, marker: BatchSummary, version: i8) -> ErrorCode {
        self.write(marker, AppendOrigin::Marker { version }, None).error
    }

    fn last_stable_offset(&self) -> i64 {
        self.replica.log().ends().last_stable_offset.0
    }
}

#[test]
fn only_the_first_batch_of_a_transaction_is_verified() {
    let mut lab = Lab::alone();
    assert_eq!(lab.send(data(0, 0), NEW), ErrorCode::None);
    assert_eq!(lab.write(data(0, 1), AppendOrigin::Client, Some(NEW)).error, ErrorCode::None);
    assert_eq!(lab.last_stable_offset(), 0);
    assert_eq!(lab.end(marker(1, 3, true), 2), ErrorCode::None);
    assert_eq!(lab.last_stable_offset(), 3);
    lab.ask(data(1, 0), NEW);
    assert_eq!(lab.send(data(1, 0), NEW), ErrorCode::None, "the next transaction begins with sequence 0");
}

#[test]
fn an_answer_of_the_coordinator_is_void_after_a_marker() {
    let mut lab = Lab::alone();
    let verified = Some(lab.ask(data(0, 0), OLD));
    assert_eq!(lab.end(marker(0, 3, false), 0), ErrorCode::None, "the coordinator aborted the transaction meanwhile");
    let late = lab.write(data(0, 0), AppendOrigin::Client, Some(TransactionalWrite { verified, ..OLD }));
    assert_eq!((late.error, late.base_offset), (ErrorCode::InvalidTxnState, None));
    assert_eq!(lab.last_stable_offset(), 1, "no transaction was left open");
    assert_ne!(Some(lab.ask(data(0, 0), OLD)), verified);
    let late = lab.write(data(0, 0), AppendOrigin::Client, Some(TransactionalWrite { verified, ..OLD }));
    assert_eq!(late.error, ErrorCode::InvalidTxnState, "the answer to an earlier question");
}

#[test]
fn the_marker_before_a_transaction_does_not_void_its_answer() {
    let mut lab = Lab::alone();
    assert_eq!(lab.send(data(0, 0), NEW), ErrorCode::None);
    let verified = Some(lab.ask(data(1, 0), NEW));
    assert_eq!(lab.end(marker(1, 3, true), 2), ErrorCode::None);
    let next = lab.write(data(1, 0), AppendOrigin::Client, Some(TransactionalWrite { verified, ..NEW }));
    assert_eq!(next.error, ErrorCode::None);
}

#[test]
fn a_batch_cannot_overtake_the_first_one_while_the_coordinator_is_asked() {
    let mut lab = Lab::alone();
    let verified = Some(lab.ask(data(0, 0), OLD));
    assert_eq!(Some(lab.ask(data(0, 1), OLD)), verified, "both wait for the same answer");
    let write = Some(TransactionalWrite { verified, ..OLD });
    assert_eq!(lab.write(data(0, 1), AppendOrigin::Client, write).error, ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(lab.write(data(0, 0), AppendOrigin::Client, write).error, ErrorCode::None);
    assert_eq!(lab.write(data(0, 1), AppendOrigin::Client, write).error, ErrorCode::None);
}

#[test]
fn a_new_client_begins_with_sequence_zero_where_nothing_is_known_of_it() {
    let mut lab = Lab::alone();
    assert_eq!(lab.send(data(0, 5), NEW), ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(lab.send(data(0, 5), OLD), ErrorCode::None, "retention may have removed the batches of an old client");
}

#[test]
fn a_marker_must_fit_the_transaction_and_its_coordinator() {
    let mut lab = Lab::alone();
    assert_eq!(lab.send(data(0, 0), NEW), ErrorCode::None);
    assert_eq!(lab.end(marker(0, 3, true), 2), ErrorCode::InvalidProducerEpoch);
    assert_eq!(lab.end(marker(1, 5, false), 2), ErrorCode::None);
    assert_eq!(lab.end(marker(1, 5, false), 2), ErrorCode::None, "the coordinator did not receive the first answer");
    assert_eq!(lab.end(marker(2, 4, false), 2), ErrorCode::TransactionCoordinatorFenced);
    assert_eq!(lab.send(data(0, 1), NEW), ErrorCode::InvalidProducerEpoch);
    assert_eq!(lab.send(data(1, 0), NEW), ErrorCode::None);
    assert_eq!(lab.end(marker(1, 5, false), 2), ErrorCode::InvalidProducerEpoch, "a late marker ends nothing");
}

#[test]
fn only_an_abort_with_records_is_indexed_with_its_first_offset() {
    let mut lab = Lab::alone();
    let mut aborts = Vec::new();
    let committed = [(data(0, 0), None), (marker(1, 3, true), Some(2))];
    let aborted = [(data(1, 0), None), (marker(2, 3, false), Some(2)), (marker(2, 3, false), Some(2))];
    for (summary, version) in committed.into_iter().chain(aborted) {
        lab.next += 1;
        let (origin, transaction) = match version {
            Some(version) => (AppendOrigin::Marker { version }, None),
            None => {
                let verified = Some(lab.ask(summary, NEW));
                (AppendOrigin::Client, Some(TransactionalWrite { verified, ..NEW }))
            }
        };
        let (request, batch) = (RequestId(1000 + lab.next), BatchId(1000 + lab.next));
        let (acks, deadline) = (Acks::Leader, MonoTime::NEVER);
        let produce = Produce {
            request,
            batch,
            summary,
            error_before: None,
            acks,
            origin,
            transaction,
            leader_epoch: None,
            deadline,
        };
        aborts.extend(lab.step(Input::Produce(produce)).into_iter().filter_map(|output| match output {
            Output::Append { aborted, .. } => {
                Some(aborted.map(|one| (one.first.0, one.marker.0, one.last_stable_offset.0)))
            }
            _ => None,
        }));
    }
    assert_eq!(aborts, [None, None, None, Some((2, 3, 4)), None]);
}
