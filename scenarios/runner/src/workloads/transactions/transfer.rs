//! Clients that move tokens between their accounts, as a service does that keeps its state in a topic.
//!
//! After an unclear commit, a client does not know its balances. It then creates a new producer, which ends the transaction, and
//! reads the topic again.

use super::transactional::{self, Output, Producers, Recorded, balance_in};
use crate::history::Meaning;
use crate::time_limits::LONGEST_READ;
use crate::workloads::Scene;
use crate::workloads::consumers::consume::{Reading, read_all};
use broker_client::{Client, ConsumedRecord};
use broker_env::{SharedEnv, Task};
use broker_types::lean::LeanMap;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use scenarios_file::{Isolation, Transfer};

/// The most tokens in one transfer.
const MOST: i64 = 20;

/// Runs client `number`, from 0, with the transactional id `id` and the accounts from `first`.
pub(crate) fn run(env: SharedEnv, scene: Scene, workload: Transfer, id: String, number: u32, first: u64) -> Task {
    Box::pin(async move {
        let name = format!("bank-{}", number + 1);
        let client = transactional::client(&env, &scene, &name, workload.request_timeout);
        let Some(topic) = Output::find(&client, &workload.topic).await else { return };
        let id = id.as_str().into();
        let (timeout, version) = (workload.timeout.0, workload.transaction_version);
        let producers = Producers {
            env: &env,
            scene: &scene,
            client: &client,
            id,
            timeout,
            version,
            batching: workload.batching,
            worked_at: 0.into(),
        };
        let mut rng = env.entropy(&format!("workload/{name}"));
        let accounts = first..first + u64::from(workload.accounts);
        let interval = workload.rate.interval() * workload.clients.max(1);
        let mut stop = scene.stop.clone();
        let mut balances = LeanMap::new();
        // Even if the run ends early, all accounts are opened: the judge expects their tokens.
        while balances.is_empty() || !*stop.borrow_and_update() {
            let (session, mut producer) = producers.next().await;
            let Some(found) = restore(&env, &scene, &client, &topic, &workload, &accounts).await else { continue };
            balances = found;
            while balances.is_empty() || !*stop.borrow_and_update() {
                let changes = match balances.is_empty() {
                    true => accounts.clone().map(|account| (account, Transfer::OPENING)).collect(),
                    false => transfer(&balances, &mut rng),
                };
                let Some(mut open) = Recorded::begin(&producers, session, &mut producer).await else { break };
                for (account, balance) in &changes {
                    let key = Some(format!("account-{account}").into());
                    let partition = i32::try_from(*account).unwrap_or(0) % topic.partitions;
                    open.send(&topic, partition, key, Meaning::Balance { account: *account, balance: *balance });
                }
                let commit = !workload.abort.draw(&mut rng);
                if !open.end(commit).await {
                    break;
                }
                if commit {
                    balances.extend(changes);
                }
                env.sleep(interval).await;
            }
            producers.retire(&name, producer);
        }
        scene.shared.client_done();
        std::future::pending::<()>().await;
    })
}

/// The new balances of two accounts.
fn transfer(balances: &LeanMap<u64, i64>, rng: &mut ChaCha8Rng) -> Vec<(u64, i64)> {
    let count = balances.len();
    // The cluster has lost all other accounts. Opening them again would hide that.
    if count == 1 {
        return balances.clone().into_iter().collect();
    }
    let from = rng.next_u32() as usize % count;
    let to = (from + 1 + rng.next_u32() as usize % (count - 1)) % count;
    let held = |index: usize| balances.iter().nth(index).map(|(account, balance)| (*account, *balance));
    let (Some((from, held_from)), Some((to, held_to))) = (held(from), held(to)) else { return Vec::new() };
    let amount = i64::from(rng.next_u32()) % MOST + 1;
    vec![(from, held_from - amount), (to, held_to + amount)]
}

/// Reads the balances of these accounts. `None` if the topic could not be read to its end.
async fn restore(
    env: &SharedEnv,
    scene: &Scene,
    client: &Client,
    topic: &Output,
    workload: &Transfer,
    accounts: &std::ops::Range<u64>,
) -> Option<LeanMap<u64, i64>> {
    let mut balances = LeanMap::new();
    let take = |record: &ConsumedRecord| {
        let key = record.key.as_deref().and_then(|key| str::from_utf8(key).ok());
        let account = key.and_then(|key| key.strip_prefix("account-")?.parse().ok());
        if let Some(account) = account.filter(|account| accounts.contains(account))
            && let Some(balance) = balance_in(&record.headers)
        {
            balances.insert(account, balance);
        }
    };
    let deadline = env.mono() + LONGEST_READ;
    let reading = Reading {
        topic: topic.name.clone(),
        isolation: Isolation::ReadCommitted,
        fetching: workload.fetching.clone().into(),
        deadline,
        is_final: false,
    };
    let complete = read_all(env, scene, client, &reading, take).await;
    (i32::try_from(complete.len()) == Ok(topic.partitions)).then_some(balances)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_core::SeedableRng;

    #[test]
    fn the_only_account_that_is_left_keeps_its_balance() {
        assert_eq!(transfer(&[(3, 70)].into(), &mut ChaCha8Rng::seed_from_u64(1)), [(3, 70)]);
    }
}
