//! A cluster that does not get ready. No fault has happened yet, so that is a violation unless the scenario explains it.

use crate::cluster::Cluster;
use crate::phases::checker_context;
use crate::phases::evidence::{Evidence, Notes};
use crate::phases::time_limits::BOOT;
use crate::phases::waiting::replica_sync::CatchUp;
use broker_client::ClientError;
use broker_types::observation::CoordinatorKind;
use broker_types::{ErrorCode, GroupId};
use checker::{Awaited, Canary, EndState, SimTime};
use reports::text::counted;
use scenarios_file::Scenario;

/// What the boot waited for.
pub(crate) struct NotReady {
    why: String,
    code: Option<ErrorCode>,
    awaited: Awaited,
    /// A node has refused to start, and `why` has its reason.
    has_exited: bool,
}

impl NotReady {
    pub(crate) fn refused(what: &str, error: &ClientError) -> Self {
        let why = format!("{what}: {} {}", error.code, error.detail);
        NotReady { why, code: Some(error.code), awaited: Awaited::default(), has_exited: false }
    }

    pub(crate) fn without_coordinator(group: GroupId, error: &ClientError) -> Self {
        let why = format!("group {group} has no coordinator ({})", error.code);
        NotReady {
            why,
            code: Some(error.code),
            awaited: Awaited { group: Some(group), ..Awaited::default() },
            has_exited: false,
        }
    }

    pub(crate) fn exited(why: String) -> Self {
        NotReady { why, code: None, awaited: Awaited::default(), has_exited: true }
    }

    pub(crate) fn late(cluster: &Cluster) -> Self {
        let missing = CatchUp::new(cluster, &cluster.hosts.keys().copied().collect(), BOOT).missing();
        let (partition, what) =
            missing.map_or((None, "some partitions did not exist".to_owned()), |one| (one.partition, one.what));
        let why = format!("after {} s, {what}", BOOT.as_secs());
        NotReady { why, code: None, awaited: Awaited { partition, ..Awaited::default() }, has_exited: false }
    }

    pub(crate) fn evidence(self, scenario: &Scenario, notes: &Notes, now: SimTime) -> Evidence {
        let NotReady { mut why, code, awaited, has_exited } = self;
        let mut end = EndState::default();
        match explanation(scenario, code) {
            _ if has_exited => {}
            Some(cause) => why = format!("{why}; {cause}"),
            None => end.canaries.push(Canary {
                what: "the start of the cluster".to_owned(),
                error: Some(why.clone()),
                code,
                awaited,
            }),
        }
        Evidence { boot_failed: true, ..notes.cut_off(scenario, now, end, why) }
    }
}

/// Describes a coordinators' topic that the workloads need, if it has more replicas than there are brokers.
pub(crate) fn too_wide(scenario: &Scenario) -> Option<String> {
    for kind in checker_context::coordinators(scenario) {
        let (replicas, brokers) =
            (checker_context::coordinators_topic(scenario, kind).replication_factor, scenario.cluster.brokers);
        if replicas > brokers {
            let topic = if kind == CoordinatorKind::Group { "offsets.topic" } else { "transaction.state.log" };
            let brokers = counted(brokers.into(), "broker");
            return Some(format!("{topic}.replication.factor is {replicas}, but the cluster has only {brokers}"));
        }
    }
    None
}

/// What in the scenario can keep a correct cluster from getting ready.
fn explanation(scenario: &Scenario, code: Option<ErrorCode>) -> Option<String> {
    if let Some(cause) = too_wide(scenario).filter(|_| code.is_some()) {
        return Some(cause);
    }
    if matches!(
        code,
        Some(ErrorCode::InvalidConfig | ErrorCode::InvalidTransactionTimeout | ErrorCode::PolicyViolation)
    ) {
        return Some("change this setting of the scenario".to_owned());
    }
    let mut usual = Scenario::default();
    usual.disk.model = scenario.disk.model;
    (scenario.network != usual.network || scenario.disk != usual.disk)
        .then(|| "the limits in `[network]` or `[disk]` may be too tight for a start".to_owned())
}
