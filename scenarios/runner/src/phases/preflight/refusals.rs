//! Workloads that the brokers would refuse with the scenario's configuration, and nemeses that can never fire.

use crate::cluster::properties;
use crate::partition_rules;
use crate::phases::boot::failure::too_wide;
use broker_node::Config;
use broker_types::NodeId;
use scenarios_file::{ExpectedVerdict, GroupMembership, GroupProtocol, Scenario, Topic, Workload};

/// One line for each cause. Empty if the scenario does not expect a pass, because then the refusal may be its subject.
pub fn refused_workloads(scenario: &Scenario) -> Vec<String> {
    let config = match Config::from_properties(&properties(scenario, NodeId(1))) {
        Ok(parsed) if scenario.expect.verdict == ExpectedVerdict::Pass => parsed.config,
        _ => return Vec::new(),
    };
    let mut causes = Vec::from_iter(too_wide(scenario));
    let groups = config.group_config();
    for (_, one) in scenario.memberships() {
        let mut refuse = |why: String| causes.push(format!("group {}: {why}", one.group));
        if !one.protocol.can_mix() {
            of_newer_group(scenario, &config, &one).into_iter().for_each(refuse);
            continue;
        }
        let is_classic = one.protocol != GroupProtocol::Consumer;
        let (session, min, max) = (one.session_timeout, groups.min_session_timeout, groups.max_session_timeout);
        if is_classic && !(min..=max).contains(&session.0) {
            let (end, limit) = if session.0 < min { ("min", min.as_millis()) } else { ("max", max.as_millis()) };
            refuse(format!("`session-timeout` is {session}, but group.{end}.session.timeout.ms is {limit}"));
        }
        if !is_classic && !groups.consumer.is_enabled {
            refuse("`protocol` is `consumer`, which is not in group.coordinator.rebalance.protocols".to_owned());
        }
        let [interval, timeout] =
            [groups.consumer.heartbeat_interval, groups.consumer.session_timeout].map(|time| time.default.as_millis());
        if !is_classic && interval >= timeout {
            refuse(format!("sessions last {timeout} ms, but group.consumer.heartbeat.interval.ms is {interval}"));
        }
        if let Some(name) = one.assignor.filter(|_| !is_classic).map(|assignor| assignor.name())
            && !groups.consumer.assignors.iter().any(|known| known.name() == name)
        {
            refuse(format!("`assignor` is `{name}`, which is not in group.consumer.assignors"));
        }
        let (key, most) = if is_classic {
            ("group.max.size", groups.max_size)
        } else {
            ("group.consumer.max.size", groups.consumer.max_size)
        };
        if one.members as usize > most {
            refuse(format!("`members` is {}, but {key} is {most}", one.members));
        }
    }
    causes.dedup();
    causes.extend(scenario.workloads.iter().filter_map(|workload| against_cleanup(scenario, workload)));
    let longest = config.transaction_config().max_timeout;
    for one in scenario.workloads.iter().filter_map(Workload::transactional).filter(|one| one.timeout.0 > longest) {
        let (id, timeout, limit) = (one.id, one.timeout, longest.as_millis());
        causes
            .push(format!("transactional id {id}: `timeout` is {timeout}, but transaction.max.timeout.ms is {limit}"));
    }
    causes
}

/// Returns an error message for each nemesis that the fault budget never allows.
pub fn refused_nemeses(scenario: &Scenario) -> Vec<String> {
    if scenario.is_generated || scenario.expect.verdict == ExpectedVerdict::Inconclusive {
        return Vec::new();
    }
    let refusal = |index| {
        format!(
            "{} can never fire, because the fault budget allows none of its faults in this cluster; add nodes, \
             replicas or members, or set `budget = \"none\"` in `[run]`",
            crate::declared::nemesis(scenario, index)
        )
    };
    crate::faults::nemesis::forbidden(scenario).into_iter().map(refusal).collect()
}

/// Why a workload cannot work with the retention or the compaction of its topic.
fn against_cleanup(scenario: &Scenario, workload: &Workload) -> Option<String> {
    let is_compacted = |topic: &&String| partition_rules::may_be_compacted(scenario, topic);
    let expires = |topic: &Topic| {
        let cleanup = partition_rules::partition(scenario, Some(topic)).cleanup;
        cleanup.retention_ms.or(cleanup.retention_bytes).is_some()
    };
    let (topic, why) = match workload {
        Workload::Produce(one) if one.keys == 0 => {
            (Some(&one.topic).filter(is_compacted)?, "it is compacted, and refuses records without keys; set `keys`")
        }
        Workload::ListAppend(one) => {
            (one.topics.iter().find(is_compacted)?, "it is compacted, but `list-append` needs all records of a key")
        }
        Workload::Transfer(one) if scenario.all_topics().any(|topic| topic.name == one.topic && expires(topic)) => {
            (&one.topic, "its records expire, but `transfer` keeps its accounts in them")
        }
        _ => return None,
    };
    Some(format!("topic {topic}: {why}"))
}

/// Why brokers would refuse the members of a share group or a streams group.
fn of_newer_group(scenario: &Scenario, config: &Config, own: &GroupMembership) -> Option<String> {
    let (word, is_streams, groups) =
        (own.protocol.keyword()?, own.protocol == GroupProtocol::Streams, config.group_config());
    let workloads: Vec<_> = scenario
        .workloads
        .iter()
        .filter_map(|workload| {
            Some((workload.subscribed(), workload.membership().filter(|(_, group)| group.group == own.group)?.1))
        })
        .collect();
    let mut settings: Vec<_> = scenario
        .share_groups()
        .filter(|share| share.group == own.group)
        .map(|share| (share.lock, share.isolation, share.auto_offset_reset))
        .collect();
    settings.dedup();
    let most = if is_streams { groups.streams_max_size } else { groups.share_max_size };
    Some(match () {
        () if workloads.iter().any(|(_, other)| other.protocol != own.protocol) => {
            format!("a {word} group cannot have members of another protocol")
        }
        () if settings.len() > 1 => {
            "its workloads need the same `lock`, `isolation` and `auto-offset-reset`".to_owned()
        }
        () if own.members as usize > most => {
            format!("`members` is {}, but group.{word}.max.size is {most}", own.members)
        }
        () if !is_streams => return None,
        () if workloads.iter().any(|(topics, _)| *topics != workloads[0].0) => {
            "all members of a streams group need the same topics".to_owned()
        }
        () if own.static_members || own.assignor.is_some() || own.subscription != Default::default() => {
            "a streams group has no `static-members`, `assignor` or `subscription`".to_owned()
        }
        () if !config.settings.group_protocols.iter().any(|name| name == word) => {
            "`protocol` is `streams`, which is not in group.coordinator.rebalance.protocols".to_owned()
        }
        () => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_that_refuses_a_workload_is_named() {
        let classic = "consume = { topic = 'a', group = 'g', members = 2 }";
        let consumer = "consume = { topic = 'a', group = 'g', members = 2, protocol = 'consumer' }";
        for (key, accepted, refused, workload) in [
            ("group.min.session.timeout.ms", "10000", "10001", classic),
            ("group.max.session.timeout.ms", "10000", "9999", classic),
            ("group.consumer.heartbeat.interval.ms", "9999", "10000", consumer),
            ("group.consumer.assignors", "range", "uniform", &consumer.replace("members = 2", "assignor = 'range'")),
            ("group.max.size", "2", "1", classic),
            ("group.consumer.max.size", "2", "1", consumer),
            ("group.coordinator.rebalance.protocols", "classic,consumer", "classic", consumer),
            ("offsets.topic.replication.factor", "3", "4", classic),
            ("transaction.max.timeout.ms", "10000", "9999", "transfer.topic = 'a'"),
        ] {
            let causes = |value| {
                let text = format!("name = 't'\ndefaults = 'short'\ncluster.config.{key} = '{value}'");
                let text = format!("{text}\n[[topic]]\nname = 'a'\n[[workload]]");
                refused_workloads(&format!("{text}\n{workload}").parse().unwrap()).concat()
            };
            assert_eq!(causes(accepted), "");
            assert!(causes(refused).contains(key), "{key}");
        }
    }

    #[test]
    fn a_workload_that_cleanup_would_break_is_refused() {
        for (config, accepted, refused) in [
            ("cleanup.policy = 'compact'", "produce.topic = 'a'", "produce = { topic = 'a', keys = 0 }"),
            ("cleanup.policy = 'compact'", "transfer.topic = 'a'", "list-append.topics = ['a']"),
            ("retention.ms = 5000", "list-append.topics = ['a']", "transfer.topic = 'a'"),
        ] {
            let causes = |workload| {
                let text = format!("name = 't'\n[[topic]]\nname = 'a'\nconfig.{config}\n[[workload]]\n{workload}");
                refused_workloads(&text.parse().unwrap()).concat()
            };
            assert_eq!(causes(accepted), "");
            assert!(causes(refused).starts_with("topic a: "), "{refused}");
        }
    }

    #[test]
    fn nothing_in_the_catalog_is_refused() {
        for entry in scenarios_file::list_catalog() {
            let scenario = scenarios_file::find(&entry.name).unwrap().scenario;
            assert_eq!(refused_workloads(&scenario).concat(), "", "{}", entry.name);
            assert_eq!(refused_nemeses(&scenario).concat(), "", "{}", entry.name);
            assert!(crate::cluster::refused_by_nodes(&scenario).is_none(), "{}", entry.name);
        }
    }
}
