//! Steps that change topics and settings: which of them a run can carry out and judge.

use crate::grammar::action::arguments::{AlterConfig, MoveReplicas, PartitionOnly, Reassign};
use crate::grammar::action::node_edits::{FileDamage, NodeChange};
use crate::grammar::action::{Action, NemesisRule};
use crate::grammar::cluster::{Config, Topic};
use crate::grammar::fields::action_body::OF_WHOLE_NODES;
use crate::grammar::kafka_configs::ConfigScope;
use crate::grammar::kafka_configs::check_value;
use crate::grammar::run::Heal;
use crate::grammar::scenario::Scenario;
use crate::grammar::values::target::Target;
use crate::grammar::workload::{AdminChurn, Workload};
use broker_core::metadata::{TopicKey, UNCLEAN_LEADER_ELECTION};

const MIN_ISR: &str = "min.insync.replicas";
/// The brokers' keys that decide what must be cleaned up at the end of a run.
const CLEANUP_KEYS: [&str; 8] = [
    "log.cleanup.policy",
    "log.retention.ms",
    "log.retention.bytes",
    "log.cleaner.min.cleanable.ratio",
    "log.cleaner.min.compaction.lag.ms",
    "log.cleaner.max.compaction.lag.ms",
    "log.cleaner.backoff.ms",
    "log.cleaner.threads",
];
/// `config-answers` knows only the values that `admin-churn` has given this setting.
const STAMP_KEYS: [&str; 2] = ["file.delete.delay.ms", "log.segment.delete.delay.ms"];
const FLUSH_KEYS: [&str; 2] = ["flush.messages", "log.flush.interval.messages"];

impl Scenario {
    /// Those of `[[topic]]`, then those that steps create. A name can appear more than once.
    pub fn all_topics(&self) -> impl Iterator<Item = &Topic> {
        let created = self.steps.iter().filter_map(|step| match &step.action {
            Action::CreateTopic(topic) => Some(topic),
            _ => None,
        });
        self.topics.iter().chain(created)
    }

    /// Whether a step deletes this topic.
    pub fn deletes(&self, topic: &str) -> bool {
        self.steps.iter().any(|step| matches!(&step.action, Action::DeleteTopic(one) if one.topic == topic))
    }

    /// The scenario with all topics that it ever has, each with the highest `min.insync.replicas` that it ever gets.
    pub fn most_demanding(&self) -> Scenario {
        let raise = |config: &mut Config, topic: Option<&String>, default: Option<i64>| {
            let changes = self.steps.iter().filter_map(|step| match &step.action {
                Action::AlterConfig(change) if change.topic.as_ref() == topic => number(&change.config, MIN_ISR),
                _ => None,
            });
            let highest = changes.chain(number(config, MIN_ISR).or(default)).max()?;
            config.insert(MIN_ISR.to_owned(), highest.to_string().as_str().into());
            Some(highest)
        };
        let mut scenario = Scenario { topics: self.all_topics().cloned().collect(), ..self.clone() };
        let default = raise(&mut scenario.cluster.config, None, None);
        for topic in &mut scenario.topics {
            raise(&mut topic.config, Some(&topic.name), default);
        }
        scenario
    }
}

fn number(config: &Config, key: &str) -> Option<i64> {
    config.get(key)?.to_string().trim().parse().ok()
}

/// Returns why the broker would refuse this action, or why the run could not be judged after it.
pub(crate) fn check(scenario: &Scenario, action: &Action) -> Result<(), String> {
    if let Some(topic) = action.internal_topic() {
        return super::internal_topics::check(scenario, action, topic);
    }
    let unused = |topic: &str, uses: &dyn Fn(&Workload) -> bool| match scenario.workloads.iter().any(uses) {
        true => Err(format!("the checks of a workload with transactions need the records of `{topic}`")),
        false => Ok(()),
    };
    let log_dirs = scenario.cluster.log_dirs;
    let is_of_store = crate::STORE_ACTIONS.contains(&action.word())
        || matches!(action, Action::Reconfigure(one) if one.change == NodeChange::Store);
    match action {
        _ if is_of_store && !scenario.cluster.has_store() => {
            Err("it needs `\"remote.log.storage.system.enable\" = true` in the `config` of `[cluster]`".to_owned())
        }
        _ if action.directory().is_some() && (is_of_store || OF_WHOLE_NODES.contains(&action.word())) => {
            Err("only a fault of a disk has a `directory`".to_owned())
        }
        _ if action.directory().is_some_and(|directory| directory > log_dirs) => {
            Err(format!("its `directory` does not exist, because `[cluster]` has `log-dirs = {log_dirs}`"))
        }
        Action::MoveReplicas(_) if log_dirs == 1 => Err("it needs `log-dirs = 2` or more in `[cluster]`".to_owned()),
        Action::DamageFile(one) if one.how == FileDamage::Add && one.file.is_some() => {
            Err("the seed chooses the name of an added file; remove `file`".to_owned())
        }
        Action::Reconfigure(one) if one.change == NodeChange::DropDirectory && log_dirs == 1 => {
            Err("it needs `log-dirs = 2` or more in `[cluster]`".to_owned())
        }
        Action::Reconfigure(one)
            if one.change == NodeChange::Password
                && !scenario.workloads.iter().any(|one| matches!(one, Workload::Access(_))) =>
        {
            Err("nodes have passwords only with the workload `access`".to_owned())
        }
        Action::CreateTopic(topic) => check_creation(scenario, topic),
        Action::DeleteTopic(one) => unused(&one.topic, &|workload| {
            workload.transactional().is_some_and(|clients| clients.topics.contains(&one.topic))
                || matches!(workload, Workload::Transform(transform) if transform.from == one.topic)
        }),
        Action::DeleteRecords(one) => {
            let topic = one.partition.0.topic.as_str();
            unused(topic, &|workload| matches!(workload, Workload::Transfer(bank) if bank.topic == topic))
        }
        Action::ElectLeader(one) if one.partition.0.topic.as_str() == "__cluster_metadata" => {
            Err("the metadata quorum elects its leader by itself".to_owned())
        }
        Action::Reassign(_) if scenario.run.heal == Heal::Core => {
            Err("with `heal = \"core\"`, a broker that it needs may stay down".to_owned())
        }
        Action::AddVoter(_) | Action::RemoveVoter(_) | Action::RemoveBroker(_) if scenario.run.heal == Heal::Core => {
            Err("with `heal = \"core\"`, the nodes that it leaves may stay down".to_owned())
        }
        Action::Reassign(one) if one.replicas.len() > scenario.cluster.brokers as usize => {
            Err(format!("it needs {} brokers, but there are only {}", one.replicas.len(), scenario.cluster.brokers))
        }
        Action::Reassign(Reassign { partition, .. })
        | Action::CancelReassignment(PartitionOnly { partition })
        | Action::MoveReplicas(MoveReplicas { partition, .. })
            if partition.0.topic.as_str() == "__cluster_metadata" =>
        {
            Err("the metadata log is on the voters, and cannot move".to_owned())
        }
        Action::AlterConfig(change) => change.config.iter().try_for_each(|(key, value)| {
            check_change(scenario, change, key, &value.to_string()).map_err(|why| format!("`{key}`: {why}"))
        }),
        _ => Ok(()),
    }
}

/// Returns why a nemesis could draw a node that its step cannot have.
pub(crate) fn check_pool(scenario: &Scenario, rule: &NemesisRule) -> Result<(), String> {
    let has_only = |is_allowed: &dyn Fn(&Target) -> bool, expected: &str| {
        let wrong = rule.pool().nodes.0.iter().find(|target| !is_allowed(target));
        wrong.map_or(Ok(()), |target| Err(format!("`{target}` is not allowed here; expected {expected}")))
    };
    let is_controller = |target: &Target| match target {
        Target::Broker(number) => scenario.cluster.controller_ids().any(|id| id == crate::broker_id(*number)),
        other => matches!(other, Target::Controller(_) | Target::AnyController | Target::ActiveController),
    };
    match rule {
        NemesisRule::RemoveBroker(_) => {
            has_only(&|target| matches!(target, Target::Broker(_) | Target::AnyBroker), "`broker-1` or `any broker`")
        }
        NemesisRule::RemoveVoter(_) => {
            has_only(&is_controller, "`controller-1`, `any controller` or `active-controller`")
        }
        _ => Ok(()),
    }
}

fn check_creation(scenario: &Scenario, topic: &Topic) -> Result<(), String> {
    let (name, brokers) = (&topic.name, scenario.cluster.brokers);
    if topic.replication_factor > brokers {
        return Err(format!(
            "`{name}` needs {} replicas, but there are only {brokers} brokers",
            topic.replication_factor
        ));
    }
    if scenario.topics.iter().any(|other| other.name == *name) && !scenario.deletes(name) {
        return Err(format!("`{name}` exists from the start, and no step deletes it"));
    }
    let churns = |one: &AdminChurn| (0..one.topics).any(|number| AdminChurn::topic(number) == *name);
    if scenario.workloads.iter().any(|workload| matches!(workload, Workload::AdminChurn(one) if churns(one))) {
        return Err(format!("`{name}` belongs to the workload `admin-churn`"));
    }
    topic.config.iter().try_for_each(|(key, value)| {
        check_effect(ConfigScope::Topic, key, &value.to_string()).map_err(|why| format!("`{key}`: {why}"))
    })
}

fn check_effect(scope: ConfigScope, key: &str, value: &str) -> Result<(), String> {
    let known = match scope {
        ConfigScope::Topic => TopicKey::find(key),
        ConfigScope::Broker => {
            TopicKey::of_broker_key(key).map(|(known, _)| known).filter(|known| known.is_dynamic(key))
        }
    };
    match known {
        None if key.starts_with("listener") => Err("the testbed sets the listeners".to_owned()),
        None => Err("it cannot change while a broker runs, or has no effect".to_owned()),
        Some(_) => check_value(scope, key, value),
    }
}

fn check_change(scenario: &Scenario, change: &AlterConfig, key: &str, value: &str) -> Result<(), String> {
    check_effect(if change.topic.is_some() { ConfigScope::Topic } else { ConfigScope::Broker }, key, value)?;
    if change.node.is_some() && ([MIN_ISR, UNCLEAN_LEADER_ELECTION].contains(&key) || CLEANUP_KEYS.contains(&key)) {
        return Err("all nodes must use the same value; set it for a topic or the cluster".to_owned());
    }
    if STAMP_KEYS.contains(&key) && scenario.workloads.iter().any(|one| matches!(one, Workload::AdminChurn(_))) {
        return Err("the workload `admin-churn` sets and reads it".to_owned());
    }
    if key == "producer.id.expiration.ms" {
        return Err("the checks of duplicates cannot follow a change".to_owned());
    }
    let topics = scenario.all_topics().filter(|topic| Some(&topic.name) == change.topic.as_ref());
    let mut configs = topics.map(|topic| &topic.config).chain([&scenario.cluster.config, &change.config]);
    if FLUSH_KEYS.contains(&key) && configs.any(|config| FLUSH_KEYS.iter().any(|key| number(config, key) == Some(1))) {
        return Err("the checks of durability cannot follow a change to or from 1".to_owned());
    }
    Ok(())
}
