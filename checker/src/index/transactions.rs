//! The transactions in a history: their operations and outcomes.

use crate::evidence::history::{Op, OpKind, Outcome, SessionId};
use broker_types::lean::LeanMap;

/// The outcome of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fate {
    /// Its commit was acknowledged.
    Committed,
    /// No commit was requested, or it was rejected.
    Aborted,
    /// Its commit was requested, and the outcome is unknown.
    Unknown,
}

/// One transaction of one session.
#[derive(Clone, Debug)]
pub(crate) struct Transaction {
    pub(crate) fate: Fate,
    /// Index of the operation that began it.
    pub(crate) begin: u32,
    /// Index of the operation that ended it.
    pub(crate) end: Option<u32>,
    /// Indexes of its sends and offset commits.
    pub(crate) parts: Vec<u32>,
}

/// All transactions of a history.
#[derive(Default)]
pub(crate) struct Transactions {
    pub(crate) all: Vec<Transaction>,
    /// The transaction of each operation.
    of: LeanMap<u32, u32>,
}

impl Transactions {
    pub(crate) fn new(ops: &[Op]) -> Self {
        let mut transactions = Transactions::default();
        let mut open: LeanMap<SessionId, u32> = LeanMap::new();
        for (at, op) in (0..).zip(ops) {
            match &op.kind {
                OpKind::Begin => {
                    open.insert(op.session, transactions.all.len() as u32);
                    let fate = Fate::Aborted;
                    transactions.all.push(Transaction { fate, begin: at, end: None, parts: Vec::new() });
                }
                OpKind::Send(_) | OpKind::CommitOffsets(_) => {
                    if let Some(number) = open.get(&op.session) {
                        transactions.all[*number as usize].parts.push(at);
                        transactions.of.insert(at, *number);
                    }
                }
                OpKind::EndTransaction(end) => {
                    let Some(number) = open.remove(&op.session) else { continue };
                    let transaction = &mut transactions.all[number as usize];
                    transaction.end = Some(at);
                    transaction.fate = match (end.commit, op.outcome) {
                        (true, Outcome::Ok) => Fate::Committed,
                        (true, Outcome::Unknown) => Fate::Unknown,
                        _ => Fate::Aborted,
                    };
                }
                OpKind::Poll(_)
                | OpKind::TailRead(_)
                | OpKind::InitProducer(_)
                | OpKind::FetchOffsets(_)
                | OpKind::Assign(_)
                | OpKind::Revoke(_)
                | OpKind::Stop
                | OpKind::Topic(_)
                | OpKind::ProducerId(_)
                | OpKind::Metadata(_)
                | OpKind::Config(_) => {}
            }
        }
        transactions
    }

    /// The transaction that an operation belongs to.
    pub(crate) fn of(&self, at: u32) -> Option<&Transaction> {
        self.of.get(&at).map(|number| &self.all[*number as usize])
    }

    /// The index in `all` of the transaction that an operation belongs to.
    pub(crate) fn number_of(&self, at: u32) -> Option<u32> {
        self.of.get(&at).copied()
    }
}
