//! Which scenarios Apache Kafka can run.

use super::{Apache, release};
use broker_types::NodeId;
use scenarios_file::{Action, Cluster, ConfigValue, GroupProtocol, Scenario, Target};
use scenarios_runner::cluster::derived::{is_judged, unseen_event};

/// Each is a JVM.
pub const MAX_NODES: usize = 12;
/// The real memory of one node.
pub const NODE_BYTES: u64 = 512 << 20;

impl Apache {
    fn refused_in(&self, scenario: &Scenario) -> Vec<(String, String)> {
        let written: Vec<&String> = scenario.cluster.config.keys().collect();
        let mut all = self.refused_keys(&written, &scenarios_runner::cluster::properties(scenario, NodeId(1)));
        let number = |value: Option<&ConfigValue>| value?.to_string().trim().parse::<i64>().ok();
        let (least, most) = ("min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms");
        if let Some(limit) = number(scenario.cluster.config.get(most))
            && let Some(topic) = scenario.all_topics().find(|topic| {
                !topic.config.contains_key("max.compaction.lag.ms") && number(topic.config.get(least)) > Some(limit)
            })
        {
            all.push((most.to_owned(), format!("it is below {least} of the topic {}", topic.name)));
        }
        if scenario.share_groups().next().is_some() && release(&self.version) < Some((4, 3)) {
            let why = "before 4.3, no share group can be configured if a bound excludes Kafka's default";
            all.extend(
                super::settings::bounds_without_default(&scenario.cluster.config)
                    .into_iter()
                    .map(|key| (key, why.to_owned())),
            );
        }
        if let Some(newer) = self.newer().filter(|_| all.is_empty()) {
            all.extend(
                newer.refused_in(scenario).into_iter().map(|(key, why)| (key, format!("in {}, {why}", newer.version))),
            );
        }
        all
    }

    /// Removes what a draw can do without. Otherwise only the draws with few faults and settings would run.
    pub fn trim(&self, mut scenario: Scenario) -> Scenario {
        while let Some((key, _)) = self.refused_in(&scenario).pop() {
            scenario.cluster.config.remove(&key);
        }
        scenario.topics.iter_mut().for_each(|topic| topic.config.retain(|key, _| self.has_topic_key(key)));
        for step in &mut scenario.steps {
            if let Action::CreateTopic(topic) = &mut step.action {
                topic.config.retain(|key, _| self.has_topic_key(key));
            }
        }

        // A draw that allows only stale reads relies on its features. A version without them gets another draw.
        if scenario.expect.allowed == scenarios_file::Allowed::StaleReads {
            let has_transactions = scenario.workloads.iter().any(|workload| workload.transactional().is_some());
            let Cluster { required, eligible_leaders, .. } = &mut scenario.cluster;
            (required.eligible_leaders, required.transaction_version) = (*eligible_leaders, has_transactions);
        }

        // Kafka promises nothing if a static voter returns with an empty disk (docs/decisions/0013).
        let is_combined = scenario.cluster.is_combined();
        let may_vote = |target: &Target| is_combined || matches!(target, Target::Controller(_) | Target::AnyNode);
        let fits = |mut action: Action| match action.word() {
            "wipe" => !action.targets_mut().iter().any(|target| may_vote(target)),
            _ => is_judged(&action),
        };
        scenario.steps.retain(|step| unseen_event(&step.trigger).is_none() && fits(step.action.clone()));
        scenario.nemesis.retain(|rule| fits(rule.draw(Target::AnyNode, None, &mut |_| 0)));
        scenario
    }

    /// What a scenario needs and this version does not have, each with the reason.
    pub(super) fn lacks(&self, scenario: &Scenario) -> Vec<(String, String)> {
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
        for step in &scenario.steps {
            if let Action::DelayThreads(fault) = &step.action
                && let Some((site, why)) = self.unknown_site(&fault.threads.sites)
            {
                refuse(format!("the delay point `{site}`"), &why);
            }
        }
        if self.may_roll_back_too_late(scenario) {
            refuse(
                "a rollback after `upgrade-features`".to_owned(),
                "it cannot read the newer metadata; give the rollback an earlier `at`",
            );
        }
        let newest = &self.upgrade.as_ref().unwrap_or(&self.0).version;
        if let Some(rule) = scenarios_file::broken_rule(scenario).filter(|_| release(newest) >= Some((4, 0))) {
            refuse("a setting".to_owned(), &rule);
        }
        if let Some(Err(why)) = cluster.has_store().then(|| self.fetch_plug_ins().map_err(|error| error.why)) {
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
