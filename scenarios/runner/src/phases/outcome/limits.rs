//! The check of `[expect] at-most`.

use broker_types::TopicIdPartition;
use broker_types::lean::LeanMap;
use checker::cite;
use checker::{CheckResult, NO_EVIDENCE, Op, OpKind, Outcome, RequirementKind};
use reports::impact::{Entry, Impact, Kind};
use reports::text::{moment, number};
use reports::{AT_MOST, RunRecord, RunReport};
use scenarios_file::{Limit, Scenario, SimDuration, limited_topic};
use std::time::Duration;

const GUARANTEE: &str = "The client impact stays within the limits in `[expect] at-most`.";

/// Adds the check, and a requirement for each limit, to a report that has its account.
pub(crate) fn judge(report: &mut RunReport, scenario: &Scenario) {
    let limits = &scenario.expect.at_most;
    let shared_topics = Vec::from_iter(scenario.share_groups().map(|group| group.topic.as_str()));
    let Some(account) = report.impact.as_ref().filter(|_| !limits.is_empty()) else { return };
    let has_copies = report.checks.iter().any(|check| check.id == "copies-complete");
    let mut check = CheckResult::new(AT_MOST);
    let requirements = &mut report.notes.requirements;

    for (key, limit) in limits {
        let (measure, topic) = limited_topic(key);
        let of_topic = topic.map(|topic| account.of_topic(topic));
        let account = of_topic.as_ref().unwrap_or(account);
        let Some(kind) = Kind::ALL.iter().copied().find(|kind| kind.key() == measure) else {
            requirements
                .set(RequirementKind::Limit.missing(key, &format!("`{key}` is not a measure of client impact")));
            continue;
        };

        // An application gets an error for these sends, too.
        let has_own_limit = |other: &Kind| limits.contains_key(&key.replacen(measure, &other.key(), 1));
        let is_implied = |other: &Kind| (kind, *limit) == (Kind::FailedSends, Limit::Count(0)) && !has_own_limit(other);
        let mut kinds = [kind].into_iter().chain([Kind::UnknownSends, Kind::NeverSent].into_iter().filter(is_implied));
        let doubt = account.doubt(kind).or((kind == Kind::OutOfOrder && !has_copies).then_some("it needs --copies"));
        let doubt = doubt.or_else(|| lacks_clients(&report.run, &shared_topics, kind, topic?));
        let doubt = doubt.map(str::to_owned).or_else(|| late_group(&report.run, kind, *limit, topic));

        if let Some(evidence) = kinds.find_map(|kind| excess(account, kind, key, *limit)) {
            requirements.set(RequirementKind::Limit.violated(key, &format!("{AT_MOST}: {}", evidence[0])));
            let proof = cite::proof(|| [evidence, vec![cite::grouped_as(key)]].concat());
            check.opportunity(1);
            check.violate_and_keep(GUARANTEE, proof, None);
        } else if let Some(why) = doubt {
            check.not_judge(NO_EVIDENCE, 1);
            let reason = format!("the scenario limits {key}, which was not measured: {why}");
            requirements.set(RequirementKind::Limit.missing(key, &reason));
        } else {
            requirements.set(RequirementKind::Limit.held(key, 1));
            check.opportunity(1);
        }
    }

    report.checks.insert(report.checks.partition_point(|other| other.id < check.id), (&check).into());
    report.violations.extend(check.violations);
    report.conclude();
}

/// Why a topic cannot have suffered this kind of harm, whatever the cluster did.
fn lacks_clients(run: &RunRecord, shared_topics: &[&str], kind: Kind, topic: &str) -> Option<&'static str> {
    use Kind::*;
    let is_in_topic = |partition: TopicIdPartition| run.topics.get(&partition.topic).is_some_and(|name| name == topic);
    let mut ops = run.history.ops.iter().filter(|op| !run.context.is_probe(op.session));
    let is_written = ops.clone().any(|op| matches!(&op.kind, OpKind::Send(send) if is_in_topic(send.partition)));
    match kind {
        _ if !run.topics.values().any(|name| name == topic) => Some("the topic never existed"),
        WithoutLeader | BelowMinIsr => None,
        _ if !is_written => Some("no client wrote to the topic"),
        NeverDelivered | MissedDeletions | DeliveredAgain | WithoutConsumer | Lag | GivenUp => {
            let is_assigned = ops.any(|op| match &op.kind {
                OpKind::Assign(assign) => assign.partitions.iter().any(|partition| is_in_topic(*partition)),
                OpKind::CommitOffsets(commit) => commit.offsets.iter().any(|(partition, _)| is_in_topic(*partition)),
                _ => false,
            });
            let has_group = is_assigned || shared_topics.contains(&topic);
            (!has_group).then_some("no group read the topic")
        }
        BlockedReaders | WithoutReads => {
            let is_read = ops.any(|op| matches!(&op.kind, OpKind::Poll(poll) if is_in_topic(poll.partition)));
            (!is_read).then_some("no client read the topic")
        }
        _ => None,
    }
}

/// A group is measured from its first assignment. The time since an earlier fault may exceed a limit.
fn late_group(run: &RunRecord, kind: Kind, limit: Limit, topic: Option<&str>) -> Option<String> {
    if !matches!(kind, Kind::WithoutReads | Kind::WithoutConsumer | Kind::Lag) {
        return None;
    }
    let fault = run.faults.iter().filter(|fault| fault.has_effect()).map(|fault| fault.from).min()?;
    let mut first_assignments = LeanMap::new();
    for op in &run.history.ops {
        let OpKind::Assign(assign) = &op.kind else { continue };
        let at = Duration::from_nanos(op.invoked.0);
        for partition in &assign.partitions {
            let first = first_assignments.entry((assign.group.as_str(), partition.topic)).or_insert(at);
            *first = at.min(*first);
        }
    }

    first_assignments.into_iter().find_map(|((group, id), formed)| {
        let is_unseen = |op: &&Op| {
            let is_between = op.returned.is_some_and(|at| (fault..formed).contains(&Duration::from_nanos(at.0)));
            let is_of_topic = matches!(&op.kind, OpKind::Send(send) if send.partition.topic == id);
            is_between && is_of_topic && op.outcome == Outcome::Ok
        };
        let may_exceed = match limit {
            _ if topic.is_some_and(|name| run.topics.get(&id).is_none_or(|own| own != name)) => false,
            Limit::Time(most) => formed.saturating_sub(fault) > most.0,
            Limit::Count(most) => run.history.ops.iter().filter(is_unseen).count() as u64 > most,
        };
        may_exceed.then(|| {
            let [formed, fault] = [formed, fault].map(moment);
            format!(
                "group {group} first got partitions at {formed}, after the fault at {fault}; start the faults later"
            )
        })
    })
}

/// The evidence, if the run has exceeded a limit. Times are compared before they are rounded.
fn excess(account: &Impact, kind: Kind, key: &str, limit: Limit) -> Option<Vec<String>> {
    let mut entries = account.entries.iter().chain(&account.ordinary).filter(|entry| entry.kind == kind);
    let (worst, allowed, found): (&Entry, _, _) = match limit {
        Limit::Time(most) => {
            let worst = entries.max_by_key(|entry| entry.longest()).filter(|entry| entry.longest() > most.0)?;
            let found = Duration::from_millis(worst.longest().as_nanos().div_ceil(1_000_000) as u64);
            (
                worst,
                most.to_string(),
                if found.as_secs() == 0 { SimDuration(found).to_string() } else { moment(found).replace('s', " s") },
            )
        }
        Limit::Count(most) if account.total(kind) > most => {
            (entries.next()?, number(most), number(account.total(kind)))
        }
        _ => return None,
    };
    let unit = if kind.key() == limited_topic(key).0 { String::new() } else { format!(" {}", kind.key()) };
    Some(vec![format!("the scenario limits {key} to {allowed}, but the run had {found}{unit}"), worst.sentence.clone()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_can_limit_each_entry_in_its_unit() {
        for kind in Kind::ALL {
            let parses = |value| {
                format!("name = 'a'\nexpect.at-most.{} = {value}", kind.key())
                    .parse::<scenarios_file::Scenario>()
                    .is_ok()
            };
            assert_eq!(["0", "'2s'", "2"].map(parses), [true, kind.is_time(), !kind.is_time()], "{kind:?}");
        }
    }
}
