//! Transfers between accounts do not change their sum. This holds only at the end: a read in between may see half of a
//! transfer, because its two partitions become visible one after the other.

use super::final_reads::committed;
use crate::evidence::context::Context;
use crate::index::Index;
use crate::index::transactions::Fate;
use crate::registry::CONSERVATION;
use crate::verdict::{CheckResult, KafkaCheckResult};
use broker_types::TopicIdPartition;
use broker_types::lean::{LeanMap, LeanSet};

/// The number of accounts in the evidence.
const SHOWN: usize = 8;

/// An account and its partition.
type Account = (TopicIdPartition, u64);

/// `conservation`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(CONSERVATION);
    let Some(total) = ctx.conserved_total else { return result };
    let partitions: LeanSet<TopicIdPartition> = index.balances.iter().map(|at| index.send(*at).1.partition).collect();
    // The last balance of each account, and its send.
    let mut accounts: LeanMap<Account, (i64, u32)> = LeanMap::new();
    for partition in &partitions {
        let Some(found) = committed(index, ctx, *partition) else { return result };
        for (_, value) in found {
            let Some((at, _, send)) = index.sender(*partition, value) else { continue };
            if let Some((key, balance)) = send.key.zip(send.balance) {
                accounts.insert((*partition, key), (balance, at));
            }
        }
    }
    if partitions.is_empty() {
        return result;
    }
    let sum: i128 = accounts.values().map(|(balance, _)| i128::from(*balance)).sum();
    // Once a balance is deleted, or decided against its client's will, no sum can be expected.
    let ended =
        || index.balances.iter().filter(|_| sum != i128::from(total)).find_map(|at| index.wrong_at_the_end(ctx, *at));
    let reason =
        result.case(ctx, index.reached_at_end(partitions.iter().copied()).or_else(ended), accounts.len().max(1) as u64);
    if sum != i128::from(total) {
        result.find(CONSERVATION, ctx, reason, None, || {
            let what = format!("the sum of {} accounts is {sum} in the end; it must be {total}", accounts.len());
            let missing = missing(index, &accounts);
            let mut lines = vec![what];
            if missing.is_empty() {
                lines.extend(accounts.iter().take(SHOWN).map(|((_, key), (balance, at))| {
                    format!("account {key} has {balance}: {}", index.describe_send(ctx, *at))
                }));
            }
            for ((_, key), at) in missing.into_iter().take(SHOWN) {
                lines.push(format!("a committed record of account {key} is not readable:"));
                lines.push(index.describe_send(ctx, at));
            }
            lines
        });
    }
    result
}

/// The last committed record of each account, unless it is the one that was read.
fn missing(index: &Index<'_>, accounts: &LeanMap<Account, (i64, u32)>) -> LeanMap<Account, u32> {
    let mut last = LeanMap::new();
    for at in &index.balances {
        let (_, send) = index.send(*at);
        let fate = index.transactions.of(*at).map(|transaction| transaction.fate);
        if let Some(key) = send.key.filter(|_| fate == Some(Fate::Committed)) {
            last.insert((send.partition, key), *at);
        }
    }
    last.retain(|account, at| accounts.get(account).is_none_or(|(_, read)| read < at));
    last
}
