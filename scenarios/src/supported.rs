//! Which scenarios Apache Kafka can run.

use crate::apache::{Apache, Software, release};
use crate::cluster::derived;
use crate::file::{
    Action, Cluster, ConfigValue, EventKind, GroupProtocol, Predicate, Scenario, Subject, Target, Trigger, Workload,
};
use crate::swarm;
use broker_types::NodeId;
use broker_types::lean::LeanSort;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Each is a JVM.
const MAX_NODES: usize = 12;
/// The real memory of one node.
const NODE_BYTES: u64 = 512 << 20;
/// The most scenarios that the swarm draws to find one that fits.
const MAX_DRAWS: u64 = 10_000;

/// The steps whose results the judge knows only from our broker's own reports, or that need more than its files and messages.
const REFUSED_STEPS: &[(&[&str], &str)] = &[
    (&["read-error", "bit-rot"], "a guest reads its files from memory while it runs"),
    (crate::file::STORE_ACTIONS, "the plug-in of Apache Kafka uses a folder, which has no faults"),
    (&["damage-file", "reconfigure", "limit-files"], "the judge knows only what our broker promises after that"),
];

fn unseen_event(trigger: &Trigger) -> Option<EventKind> {
    let event = match trigger {
        Trigger::On(on) => on.event,
        Trigger::When(Predicate { subject: Subject::Mark(mark), .. }) => EventKind::Mark(mark.0),
        _ => return None,
    };
    Some(event).filter(|event| !derived::is_seen(*event))
}

impl Software {
    /// A sentence for each step and setting of a scenario that cannot work with this broker.
    pub(crate) fn refusals(&self, scenario: &Scenario) -> Vec<String> {
        let mut all = Vec::new();
        if self.is_derived {
            for word in scenario.actions().map(|action| action.word()) {
                let refused = REFUSED_STEPS.iter().find(|(words, _)| words.contains(&word));
                all.extend(refused.map(|(_, why)| (format!("the step `{word}`"), (*why).to_owned())));
            }
            for topic in scenario.actions().filter_map(|action| action.internal_topic().map(str::to_owned)) {
                all.push((format!("a change of `{topic}`"), "only our broker protects its internal topics".to_owned()));
            }
            for event in scenario.steps.iter().filter_map(|step| unseen_event(&step.trigger)) {
                all.push((format!("a step that waits for `{event}`"), "no file or message shows that".to_owned()));
            }
            if scenario.workloads.iter().any(|workload| matches!(workload, Workload::Access(_))) {
                all.push(("the workload `access`".to_owned(), "its nodes have no logins here".to_owned()));
            }
        }
        all.extend(self.apache.iter().flat_map(|kafka| kafka.lacks(scenario)));
        all.lean_sort();
        all.dedup();
        let with =
            self.apache.as_ref().map_or("--derive-facts".to_owned(), |kafka| format!("Apache Kafka {}", kafka.version));
        all.into_iter().map(|(what, why)| format!("{what} does not work with {with}: {why}")).collect()
    }

    /// The real memory that the nodes need outside this process.
    pub(crate) fn memory(&self, scenario: &Scenario) -> u64 {
        let nodes = if scenario.name == swarm::NAME { MAX_NODES } else { scenario.cluster.node_ids().count() };
        self.apache.as_ref().map_or(0, |_| nodes as u64 * NODE_BYTES)
    }

    /// The scenario of the swarm for a seed: the first draw that this broker can run.
    pub(crate) fn draw(&self, seed: u64) -> Scenario {
        let draws = (0..MAX_DRAWS).map(|attempt| {
            let draw = swarm::draw(if attempt == 0 { seed } else { xxh3_64_with_seed(&attempt.to_le_bytes(), seed) });
            self.apache.iter().fold(draw, |draw, kafka| kafka.trim(draw))
        });
        // The checks of tiered storage need what only our broker reports.
        let mut draws = draws.filter(|draw| !(self.is_derived && draw.cluster.has_store()));
        let mut scenario = draws.find(|one| self.refusals(one).is_empty()).expect("most draws fit");
        (scenario.run.seed, scenario.cluster.software) = (Some(seed), self.clone());
        scenario
    }
}

impl Apache {
    fn refused_in(&self, scenario: &Scenario) -> Vec<(String, String)> {
        let written: Vec<&String> = scenario.cluster.config.keys().collect();
        let mut all = self.refused_keys(&written, &crate::cluster::properties(scenario, NodeId(1)));
        let number = |value: Option<&ConfigValue>| value?.to_string().trim().parse::<i64>().ok();
        let (least, most) = ("min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms");
        if let Some(limit) = number(scenario.cluster.config.get(most))
            && let Some(topic) = scenario.all_topics().find(|topic| {
                !topic.config.contains_key("max.compaction.lag.ms") && number(topic.config.get(least)) > Some(limit)
            })
        {
            all.push((most.to_owned(), format!("it is below {least} of the topic {}", topic.name)));
        }
        all
    }

    /// Removes what a draw can do without. Otherwise only the draws with few faults and settings would run.
    fn trim(&self, mut scenario: Scenario) -> Scenario {
        while let Some((key, _)) = self.refused_in(&scenario).pop() {
            scenario.cluster.config.remove(&key);
        }
        scenario.topics.iter_mut().for_each(|topic| topic.config.retain(|key, _| self.has_topic_key(key)));
        for step in &mut scenario.steps {
            if let Action::CreateTopic(topic) = &mut step.action {
                topic.config.retain(|key, _| self.has_topic_key(key));
            }
        }

        // A draw that allows no loss relies on its features. A version without them gets another draw.
        if scenario.expect.allowed != Scenario::default().expect.allowed {
            let has_transactions = scenario.workloads.iter().any(|workload| workload.transactional().is_some());
            let Cluster { required, eligible_leaders, .. } = &mut scenario.cluster;
            (required.eligible_leaders, required.transaction_version) = (*eligible_leaders, has_transactions);
        }

        // Kafka promises nothing if a static voter returns with an empty disk (docs/decisions/0013).
        let is_combined = scenario.cluster.is_combined();
        let may_vote = |target: &Target| is_combined || matches!(target, Target::Controller(_) | Target::AnyNode);
        let fits = |mut action: Action| match action.word() {
            _ if action.internal_topic().is_some() => false,
            "wipe" => !action.targets_mut().iter().any(|target| may_vote(target)),
            word => !REFUSED_STEPS.iter().any(|(words, _)| words.contains(&word)),
        };
        scenario.steps.retain(|step| unseen_event(&step.trigger).is_none() && fits(step.action.clone()));
        scenario.nemesis.retain(|rule| fits(rule.draw(Target::AnyNode, None, &mut |_| 0)));
        scenario
    }

    /// What a scenario needs and this version does not have, each with the reason.
    fn lacks(&self, scenario: &Scenario) -> Vec<(String, String)> {
        let (cluster, mut all) = (&scenario.cluster, Vec::new());
        let mut refuse = |what: String, why: &str| all.push((what, why.to_owned()));
        if cluster.node_ids().count() > MAX_NODES {
            refuse(format!("a cluster of {} nodes", cluster.node_ids().count()), &format!("the limit is {MAX_NODES}"));
        }
        for (key, why) in self.refused_in(scenario) {
            refuse(format!("the setting `{key}`"), &why);
        }
        for key in scenario.all_topics().flat_map(|topic| topic.config.keys()).filter(|key| !self.has_topic_key(key)) {
            refuse(format!("the setting `{key}`"), "its topics have no such key");
        }
        if let Some(rule) = crate::file::broken_rule(scenario).filter(|_| release(&self.version) >= Some((4, 0))) {
            refuse("a setting".to_owned(), &rule);
        }
        if let Some(Err(why)) = cluster.has_store().then(|| self.plug_in()) {
            refuse("tiered storage".to_owned(), &why);
        }
        if cluster.log_dirs > 1 && release(&self.version) < Some((3, 7)) {
            refuse("`log-dirs`".to_owned(), "KRaft has several log directories from 3.7 on");
        }
        for word in scenario.actions().map(|action| action.word()).filter(|word| word.ends_with("-voter")) {
            if release(&self.version) < Some((4, 1)) {
                refuse(format!("the step `{word}`"), "static voters can be upgraded from 4.1 on");
            }
        }
        let has_group = |protocol| scenario.memberships().any(|(_, group)| group.protocol == protocol);
        if has_group(GroupProtocol::Consumer) && self.level("group.version") == 0 {
            refuse("`protocol = \"consumer\"`".to_owned(), "KIP-848 is on from 4.0 on");
        }
        for (protocol, feature, what) in [
            (GroupProtocol::Share, "share.version", "`share-consume`"),
            (GroupProtocol::Streams, "streams.version", "`protocol = \"streams\"`"),
        ] {
            if has_group(protocol) && self.level(feature) == 0 {
                refuse(what.to_owned(), "these groups are on from 4.2 on");
            }
        }
        let levels = scenario.actions().filter_map(|action| match action {
            Action::SetTransactionVersion(change) => Some(change.level),
            _ => None,
        });
        if cluster.wants_eligible_leaders() == Some(true) && release(&self.version) < Some((4, 0)) {
            refuse("`eligible-leaders = true`".to_owned(), "that feature exists from 4.0 on");
        }
        let first = cluster.wanted_transaction_version();
        for level in levels.chain(first).filter(|level| *level > self.level("transaction.version")) {
            refuse(format!("transaction version {level}"), "that feature has levels from 4.0 on");
        }
        all
    }
}
