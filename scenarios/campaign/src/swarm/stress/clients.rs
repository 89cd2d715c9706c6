//! The workloads of a storm.

use super::{GROUP, Kind, Storm, TOPIC};
use scenarios_file::Topic;

/// The session of a member and the timeout of a transaction, in percent of the unit. Both outlast one lost request.
pub(super) const SESSION: u64 = 300;

impl Storm {
    pub(super) fn add_clients(&mut self) {
        let mut workloads = match self.kind {
            Kind::Replication => vec![self.producers(2, 8), self.reader()],
            Kind::Quorum => {
                vec![self.producers(1, 2), "admin-churn = { clients = 1, rate = '2/s', topics = 2 }".to_owned()]
            }
            Kind::Transactions => self.transactions(),
            Kind::Groups => self.group(),
        };
        if self.dice.percent(25) {
            workloads.push("query = { clients = 1, rate = '5/s' }".to_owned());
        }
        let text = format!("{}\n[[workload]]\n{}\n", self.scenario.to_toml(), workloads.join("\n[[workload]]\n"));
        self.scenario = scenarios_file::parse(crate::swarm::NAME, &text).unwrap_or_else(|errors| panic!("{errors}"));
    }

    fn workload(&self, word: &str, fields: &str) -> String {
        format!("{word} = {{ {fields}, request-timeout = '{}ms' }}", self.unit_ms)
    }

    fn producers(&mut self, clients: u32, per_second: u32) -> String {
        // A producer that gives up on a batch begins a new epoch, while copies of that batch are still on their way.
        let delivery = self.unit_ms * self.dice.of([4, 60, 60]);
        let fields = format!("clients = {clients}, rate = '{per_second}/s', delivery-timeout = '{delivery}ms'");
        self.workload("produce", &format!("topic = '{TOPIC}', value-bytes = 16, {fields}"))
    }

    fn reader(&mut self) -> String {
        self.workload("consume", &format!("topic = '{TOPIC}', isolation = 'read_committed'"))
    }

    fn transactions(&mut self) -> Vec<String> {
        let (timeout, version) = (self.millis(SESSION), self.scenario.cluster.transaction_version);
        let shared = format!("timeout = '{timeout}ms', abort = '30%', transaction-version = {version}");
        match self.dice.between(1, 4) {
            1 => {
                let copies = Topic { name: "copies".to_owned(), ..self.scenario.topics[0].clone() };
                self.scenario.topics.push(copies);
                let protocol = self.dice.of(["classic", "consumer", "consumer"]);
                let own =
                    format!("from = '{TOPIC}', to = 'copies', group = '{GROUP}', members = 2, protocol = '{protocol}'");
                vec![self.producers(1, 4), self.workload("consume-transform-produce", &format!("{own}, {shared}"))]
            }
            2 => {
                let own = format!("topic = '{TOPIC}', clients = 2, rate = '5/s'");
                vec![self.workload("transfer", &format!("{own}, {shared}")), self.reader()]
            }
            _ => {
                let own = format!("topics = ['{TOPIC}'], rate = '5/s', zombies = '{}%'", self.dice.of([0, 10]));
                vec![self.workload("list-append", &format!("{own}, {shared}"))]
            }
        }
    }

    fn group(&mut self) -> Vec<String> {
        let protocols: &[&str] = self.dice.of([
            &["classic"][..],
            &["cooperative"],
            &["consumer"],
            &["consumer"],
            &["cooperative", "consumer"],
        ]);
        let (session, poll) = (self.millis(SESSION), self.millis(2 * SESSION));
        let mut workloads = vec![self.producers(1, 5)];
        for protocol in protocols {
            let members = if protocols.len() == 1 { self.dice.of([2, 3]) } else { 1 };
            let (commit, is_static) =
                (self.dice.of(["auto", "after-processing", "after-processing"]), self.dice.percent(25));
            let fields = format!(
                "topic = '{TOPIC}', group = '{GROUP}', protocol = '{protocol}', members = {members}, commit = '{commit}', \
                 static-members = {is_static}, session-timeout = '{session}ms', max-poll-interval = '{poll}ms'"
            );
            workloads.push(self.workload("consume", &fields));
        }
        workloads
    }
}
