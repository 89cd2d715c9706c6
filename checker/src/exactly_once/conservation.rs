//! Transfers between accounts do not change their sum. This holds only at the end: a read in between may see half of a
//! transfer, because its two partitions become visible one after the other.

use super::final_reads::committed;
use crate::context::Context;
use crate::history::{Acks, SimTime};
use crate::index::transactions::Fate;
use crate::index::{Index, excuse};
use crate::ledger::Reason;
use crate::registry::CONSERVATION;
use crate::verdict::{CheckResult, KafkaCheckResult};
use broker_types::lean::LeanCollect;
use broker_types::{Offset, TopicIdPartition};
use std::collections::{BTreeMap, BTreeSet};

/// The number of accounts in the evidence.
const SHOWN: usize = 8;

/// An account and its partition.
type Account = (TopicIdPartition, u64);

/// `conservation`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(CONSERVATION);
    let Some(total) = ctx.conserved_total else { return result };
    let partitions: BTreeSet<TopicIdPartition> =
        index.balances.iter().map(|at| index.send(*at).1.partition).lean_collect();
    // The last balance of each account, and its send.
    let mut accounts: BTreeMap<Account, (i64, u32)> = BTreeMap::new();
    let mut readable = BTreeSet::new();
    for partition in &partitions {
        let Some(found) = committed(index, ctx, *partition) else { return result };
        for (_, value) in found {
            let Some((at, _, send)) = index.sender(*partition, value) else { continue };
            if let Some((key, balance)) = send.key.zip(send.balance) {
                readable.insert(at);
                accounts.insert((*partition, key), (balance, at));
            }
        }
    }
    if partitions.is_empty() {
        return result;
    }
    result.opportunity(accounts.len() as u64);
    let sum: i128 = accounts.values().map(|(balance, _)| i128::from(*balance)).sum();
    if sum != i128::from(total) {
        let lost = partitions.iter().find_map(|partition| excuse(ctx, *partition, Acks::All, SimTime(0)));
        let reason = lost.or_else(|| ctx.late_end()).or_else(|| explained(index, ctx, &readable));
        let reason = reason.or_else(|| never_opened(index, ctx, &accounts, total.into(), sum));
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

/// Why the sum changed, if some transfers are not readable as they were decided, and the ledger explains each of them.
fn explained(index: &Index<'_>, ctx: &Context, readable: &BTreeSet<u32>) -> Option<Reason> {
    let is_wrong = |at: &&u32| {
        let is_expected = index.transactions.of(**at).is_none_or(|transaction| match transaction.fate {
            Fate::Committed => true,
            Fate::Aborted => false,
            Fate::Unknown => transaction.parts.iter().any(|part| readable.contains(part)),
        });
        is_expected != readable.contains(at)
    };
    // A balance that a later one has replaced needs no reason, and gives none.
    let is_replaced = |at: u32| {
        let (_, send) = index.send(at);
        let is_compacted = |offset| index.may_be_compacted(ctx, send.partition, send.value, offset);
        !readable.contains(&at) && send.offset.is_some_and(is_compacted)
    };
    let reasons = index.balances.iter().filter(is_wrong).map(|at| (*at, index.wrong_at_the_end(ctx, *at)));
    let reasons = reasons.filter(|(at, reason)| reason.is_some() || !is_replaced(*at));
    let reasons: Option<Vec<Reason>> = reasons.map(|(_, reason)| reason).collect();
    reasons?.first().copied()
}

/// Why `sum` lacks exactly the accounts that were never opened: their clients cannot read past a transaction that hangs.
fn never_opened(
    index: &Index<'_>,
    ctx: &Context,
    accounts: &BTreeMap<Account, (i64, u32)>,
    total: i128,
    sum: i128,
) -> Option<Reason> {
    let mut unopened = BTreeSet::new();
    for at in &index.balances {
        let (_, send) = index.send(*at);
        let account = (send.partition, send.key?);
        if !accounts.contains_key(&account) {
            index.transactions.of(*at).filter(|transaction| transaction.fate != Fate::Committed)?;
            unopened.insert(account);
        }
    }
    // A client reads all partitions before it opens its accounts.
    let reason = unopened
        .iter()
        .chain(accounts.keys())
        .find_map(|(partition, _)| index.behind_hanging(ctx, *partition, Offset(i64::MAX)));
    // All accounts open with the same balance, also those whose client never got as far as sending it.
    let opening = i128::from(index.send(*index.balances.first()?).1.balance.filter(|opening| *opening > 0)?);
    let known = (accounts.len() + unopened.len()) as i128;
    reason.filter(|_| sum == accounts.len() as i128 * opening && total % opening == 0 && known * opening <= total)
}

/// The last committed record of each account, unless it is the one that was read.
fn missing(index: &Index<'_>, accounts: &BTreeMap<Account, (i64, u32)>) -> BTreeMap<Account, u32> {
    let mut last = BTreeMap::new();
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
