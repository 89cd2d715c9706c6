//! The links along which a loss spreads from a transactional id.

use super::Index;
use crate::evidence::context::Context;
use crate::evidence::history::{OpKind, SimTime};
use crate::evidence::summary::{Link, Scope};
use crate::stored::has_old_transactions;

/// What each transactional id writes, as its clients have recorded it. Ledgers of older builds have no links of their own.
pub(super) fn of_clients(index: &Index<'_>, ctx: &Context) -> Vec<Link> {
    let mut pairs = Vec::new();
    let is_known = ctx.ledger.is_some() || has_old_transactions(ctx);
    for part in index.transactions.all.iter().filter(|_| is_known).flat_map(|transaction| &transaction.parts) {
        let op = index.op(*part);
        let to = match &op.kind {
            OpKind::Send(send) => Scope::Partition(send.partition),
            OpKind::CommitOffsets(commit) => Scope::Group(commit.group.clone()),
            _ => continue,
        };
        let pair = (index.transactional_id(op.session), to);
        if !pairs.contains(&pair) {
            pairs.push(pair);
        }
    }
    pairs
        .into_iter()
        .map(|(id, to)| Link { from: Scope::TransactionalId(id.to_owned()), to, since: SimTime(0) })
        .collect()
}
