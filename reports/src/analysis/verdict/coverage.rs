//! Names the guarantees whose checks were turned off, so that a reader knows what a pass covers.

use crate::analysis::RunReport;
use broker_types::{CoordinatorKind, TopicName};

struct Subject {
    name: &'static str,
    /// It concerns only the runs with one of these internal topics. Empty for all runs.
    topics: Vec<&'static str>,
    /// The names of its checks, with spaces between them.
    checks: &'static str,
}

fn subjects() -> [Subject; 11] {
    let [groups, transactions, shares] =
        [CoordinatorKind::Group, CoordinatorKind::Transaction, CoordinatorKind::Share].map(|kind| kind.topic());
    let subject = |name, topics: &[&'static str], checks| Subject { name, topics: topics.to_vec(), checks };
    [
        subject(
            "promptness",
            &[],
            "commit-progress fetch-progress answer-in-time prompt-answer calm-cluster expiry-progress deposed-leader",
        ),
        subject(
            "recovery deadlines",
            &[],
            "controller-handover leader-failover isr-shrink coordinator-failover controller-election broker-fencing \
             controlled-shutdown preferred-leader",
        ),
        subject("error codes", &[], "error-reason"),
        subject("query answers", &[], "log-answers described-state linearizable-topic"),
        subject("compaction rules", &[], "cleaned-range cleaned-records"),
        subject("ACLs and quotas", &[], "authorization quotas"),
        subject(
            "nodes' inner state",
            &[],
            "node-state high-watermark-monotone log-directories isr-proposal quorum-snapshot quorum-roles controller-answer \
             index-entries metadata-everywhere one-controller",
        ),
        subject(
            "coordinators' timeouts",
            &[groups, transactions],
            "session-timeout rebalance-timeout transaction-timeout",
        ),
        subject(
            "coordinators' decisions",
            &[groups, transactions],
            "coordinator-per-epoch coordinator-answer loaded-state group-epoch-monotone single-owner stable-group commit-fencing \
             unstable-offsets offset-answers transaction-state producer-epochs transaction-markers transaction-data",
        ),
        subject(
            "share locks and counts",
            &[shares],
            "share-holder share-counts share-answers share-state share-progress",
        ),
        subject(
            "the object store",
            &[TopicName::REMOTE_METADATA],
            "remote-copy local-deletion remote-hole remote-metadata remote-progress",
        ),
    ]
}

/// The words by which a report names several checks, each with the names of those checks.
pub fn subjects_of_checks() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    subjects().into_iter().map(|subject| (subject.name, subject.checks.split(' ').collect()))
}

/// A subject stands for its checks if most of them are `off`. Any other check has its own name.
pub fn names<'a>(mut off: Vec<&'a str>, has_topic: &dyn Fn(&str) -> bool) -> Vec<&'a str> {
    let mut names = Vec::new();
    for Subject { name, topics, checks } in subjects() {
        let checks: Vec<&str> = checks.split(' ').collect();
        if 2 * checks.iter().filter(|check| off.contains(check)).count() > checks.len() {
            off.retain(|check| !checks.contains(check));
            names.extend((topics.is_empty() || topics.into_iter().any(has_topic)).then_some(name));
        }
    }
    [names, off].concat()
}

/// `Not checked: promptness, error codes.` Returns `None` if all checks that concern the run were on.
pub(crate) fn sentence(report: &RunReport) -> Option<String> {
    let off = report.checks.iter().filter(|check| check.turned_off.is_some()).map(|check| check.id.as_str());
    let names = names(off.collect(), &|topic| report.run.topics.values().any(|name| name == topic));
    (!names.is_empty()).then(|| format!("Not checked: {}.", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_is_named_only_if_the_run_has_it_and_most_of_its_checks_are_off() {
        let off = vec!["calm-cluster", "error-reason", "poll-skip", "rebalance-timeout", "session-timeout"];
        assert_eq!(names(off.clone(), &|_| false), ["error codes", "calm-cluster", "poll-skip"]);
        assert_eq!(names(off, &|_| true), ["error codes", "coordinators' timeouts", "calm-cluster", "poll-skip"]);
        for check in subjects().iter().flat_map(|subject| subject.checks.split(' ')) {
            assert!(checker::CheckInfo::find(check).is_some(), "{check}");
        }
    }
}
