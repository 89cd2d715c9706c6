//! How much the clients of a scenario will send and read, estimated before it runs.

use broker_types::lean::LeanMap;
use scenarios_file::{Rate, Scenario, Workload};

/// The size that is assumed for records of transactions.
const SMALL_RECORD: u128 = 16;

/// The traffic of one topic in a whole run.
#[derive(Clone, Copy, Default)]
pub(crate) struct Load {
    pub(crate) records: u128,
    pub(crate) bytes: u128,
    /// Clients and groups that each read every record.
    pub(crate) readers: u128,
    pub(crate) clients: u128,
}

#[derive(Default)]
pub(crate) struct Traffic<'a> {
    topics: LeanMap<&'a str, Load>,
    /// Transactions and administrative requests.
    pub(crate) operations: u128,
}

impl<'a> Traffic<'a> {
    pub(crate) fn of(scenario: &'a Scenario) -> Self {
        let duration = scenario.run.duration.0;
        let count = |rate: Rate| duration.as_nanos() / rate.interval().as_nanos();
        // These clients wait for each result, so they do not reach every rate.
        let in_turn = |rate, clients: u32| count(rate).min(duration.as_millis() * u128::from(clients));
        let mut traffic = Traffic::default();
        for workload in &scenario.workloads {
            match workload {
                Workload::Produce(producers) => {
                    let size = producers.value_bytes.min.0.midpoint(producers.value_bytes.max.0);
                    traffic.write(&producers.topic, count(producers.rate), size.into());
                }
                Workload::Consume(consumers) => {
                    for topic in consumers.topics() {
                        traffic.load(topic).readers += u128::from(consumers.clients.unwrap_or(1));
                    }
                }
                Workload::Query(requests)
                | Workload::AdminRequests(requests)
                | Workload::RequestSequences(requests)
                | Workload::Access(requests) => {
                    traffic.operations += in_turn(requests.rate, requests.clients);
                }
                Workload::ShareConsume(share) => traffic.load(&share.topic).readers += 1,
                Workload::Transform(transform) => traffic.load(&transform.from).readers += 1,
                Workload::AdminChurn(churn) => traffic.operations += in_turn(churn.rate, churn.clients),
                Workload::Transfer(transfer) => {
                    let transactions = in_turn(transfer.rate, transfer.clients);
                    traffic.operations += transactions;
                    traffic.write(&transfer.topic, 2 * transactions, SMALL_RECORD);
                }
                Workload::ListAppend(appends) => {
                    let transactions = in_turn(appends.rate, appends.clients);
                    traffic.operations += transactions;
                    let records = transactions * u128::from(appends.ops_per_transaction);
                    for topic in &appends.topics {
                        traffic.write(topic, records / appends.topics.len() as u128, SMALL_RECORD);
                    }
                }
            }
        }
        for workload in &scenario.workloads {
            match workload {
                Workload::Produce(producers) => traffic.load(&producers.topic).clients += u128::from(producers.clients),
                Workload::Consume(consumers) => {
                    traffic.load(&consumers.topic).clients += u128::from(consumers.clients.unwrap_or(0));
                }
                _ => {}
            }
            if let Some((topic, group)) = workload.membership() {
                traffic.load(topic).clients += u128::from(group.members);
            }
            if let Workload::Transform(transform) = workload {
                // A chain of these can double the number with each link.
                let records = traffic.load(&transform.from).records.min(u64::MAX.into());
                traffic.operations += records / u128::from(transform.batch.max(1));
                traffic.write(&transform.to, records, SMALL_RECORD);
            }
        }
        traffic
    }

    pub(crate) fn load(&mut self, topic: &'a str) -> &mut Load {
        self.topics.entry(topic).or_default()
    }

    fn write(&mut self, topic: &'a str, records: u128, size: u128) {
        let load = self.load(topic);
        load.records += records;
        load.bytes += records * size;
    }
}

/// The number of records and other operations that the workloads send.
pub fn requests_of(scenario: &Scenario) -> u128 {
    let traffic = Traffic::of(scenario);
    traffic.operations + traffic.topics.values().map(|load| load.records).sum::<u128>()
}

/// Like [`requests_of`], with one request per second from each broker and each client to each broker.
pub(crate) fn all_requests_of(scenario: &Scenario) -> u128 {
    let brokers = u128::from(scenario.cluster.brokers);
    let clients: u128 = Traffic::of(scenario).topics.values().map(|load| load.clients).sum();
    requests_of(scenario) + (brokers + clients) * brokers * u128::from(scenario.run.duration.0.as_secs())
}
