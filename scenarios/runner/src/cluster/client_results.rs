//! What the clients of a run report. None of it depends on a broker's inside.

use super::{Shared, View, locked};
use broker_types::{ErrorCode, Mark, TopicIdPartition};
use checker::{Answer, Call, ClientFailure, Conditions, Received};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct ClientResults {
    done: u32,
    failures: Vec<ClientFailure>,
    refused: BTreeMap<&'static str, u64>,
    /// The sequences of requests that have ended in a run without a judge.
    sequences: Vec<(Call, Answer)>,
}

impl Shared {
    fn clients<T>(&self, act: impl FnOnce(&mut ClientResults) -> T) -> T {
        act(&mut locked(&self.clients))
    }

    /// Counts a record that was acknowledged to its producer.
    pub fn acked(&self, partition: TopicIdPartition) {
        self.with(|inner| inner.view.acked(partition));
        self.view(View::check_predicates);
    }

    pub fn acked_many(&self, partition: TopicIdPartition, records: usize) {
        self.with(|inner| inner.view.partitions.entry(partition).or_default().acked += records as u64);
        self.view(View::check_predicates);
    }

    /// Counts an error that a producer got.
    pub fn refused(&self, code: ErrorCode) {
        self.clients(|clients| *clients.refused.entry(code.name()).or_default() += 1);
        self.with(|inner| match code {
            ErrorCode::RequestTimedOut => inner.view.mark(Mark::DeliveryTimedOut),
            ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend => {
                inner.view.mark(Mark::BelowMinIsr);
            }
            _ => {}
        });
        self.view(View::check_predicates);
    }

    /// Counts the errors in a response to Produce, also those that the producer hides by a retry.
    pub fn count_refusals(&self, at: checker::SimTime, response: Option<&broker_wire::Response>) {
        let Some(broker_wire::Response::Produce(body)) = response else { return };
        let codes = body.responses.iter().flat_map(|topic| &topic.partition_responses).map(|result| result.error_code);
        for error in codes.filter(|code| *code != 0).filter_map(ErrorCode::from_code) {
            self.with(|inner| inner.view.facts.refusals.add(error.name(), at));
        }
    }

    /// Notes which errors a client got for which API.
    pub(crate) fn answered(&self, reply: &checker::Reply) {
        self.with(|inner| reply.results.iter().for_each(|(_, code)| inner.view.signals.answered(reply.api, *code)));
    }

    /// Errors that producers got, by name.
    #[must_use]
    pub fn refusals(&self) -> BTreeMap<&'static str, u64> {
        self.clients(|clients| clients.refused.clone())
    }

    /// Records a fatal error. The timeline leaves out the repetitions of a client that starts again and again.
    pub(crate) fn client_failed(&self, failure: ClientFailure) {
        const REPEATED_NS: u64 = 5_000_000_000;
        self.clients(|clients| {
            let last = clients.failures.iter().rfind(|last| last.client == failure.client);
            if last.is_none_or(|last| last.code != failure.code || last.at.0 + REPEATED_NS < failure.at.0) {
                let at = sim::SimTime(crate::history::START.0 + failure.at.0);
                let what = reports::What::ClientFailed(failure.clone());
                self.with(|inner| inner.view.keep(at, Conditions::CLIENTS, None, what));
            }
            clients.failures.push(failure);
        });
    }

    pub fn client_failures(&self) -> Vec<ClientFailure> {
        self.clients(|clients| clients.failures.clone())
    }

    /// Counts a client that has stopped and has no request outstanding.
    pub fn client_done(&self) {
        self.clients(|clients| clients.done += 1);
    }

    /// The number of clients that have stopped.
    #[must_use]
    pub(crate) fn clients_done(&self) -> u32 {
        self.clients(|clients| clients.done)
    }

    /// Has the result of a sequence of requests checked. A judge does that at once, so that `fail-fast` sees it.
    pub fn sequence_ended(&self, call: Call, answer: Answer) {
        if self.behavior().is_black_box() {
            self.clients(|clients| clients.sequences.push((call, answer)));
        } else {
            self.judge(|judge| judge.received(call, &Received::Answer(answer)));
        }
    }

    pub(crate) fn sequences(&self) -> Vec<(Call, Answer)> {
        self.clients(|clients| clients.sequences.clone())
    }
}
