//! Finds what a run does not simulate of a project.

use super::{Plan, keys};
use crate::differences::Differences;
use crate::services::member::Member;
use broker_types::lean::LeanSet;
use reports::NoteKind::Detail;
use reports::text::list;
use scenarios_file::ServiceRole;

pub(super) fn of(plan: &Plan<'_>, members: &[Member]) -> Differences {
    let named = |is_meant: &dyn Fn(&str, &ServiceRole) -> bool| {
        let meant = plan.roles.iter().filter(|(name, role)| is_meant(name, role));
        Vec::from_iter(meant.map(|(name, _)| (*name).to_owned()))
    };
    let runs = |name: &str| plan.selection.running.contains(name);
    let is_replaced_job = |name: &str| plan.selection.jobs.iter().any(|(job, _)| *job == name);
    let is_of_kafka = |role: &ServiceRole| matches!(role, ServiceRole::Broker(_) | ServiceRole::ZooKeeper);

    let lists = [
        ("The Compose file uses variables that are not set", plan.resolved.unset.clone()),
        ("The cluster has the topics of these jobs, which do not run", named(&|name, _| is_replaced_job(name))),
        (
            "These services of the Compose file do not run",
            named(&|name, role| !is_of_kafka(role) && !runs(name) && !is_replaced_job(name)),
        ),
    ];
    let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());

    let mounts = members.iter().flat_map(|member| &member.container).flat_map(|container| &container.mounts);
    let shared = mounts.filter(|mount| mount.shared_as.is_some() && !mount.is_read_only);
    let shared: LeanSet<_> = shared.map(|mount| mount.target.display().to_string()).collect();
    Differences {
        notes: lists.map(|(start, names)| Detail.note(format!("{start}: {}.", list(&names)))).collect(),
        need_tls: named(&|_, role| matches!(role, ServiceRole::Broker(broker) if broker.needs_tls)),
        need_login: named(&|_, role| matches!(role, ServiceRole::Broker(broker) if broker.needs_login)),
        limit_memory: named(&|name, _| runs(name) && keys::limits_memory(&plan.resolved.project.services[name])),
        shared_volumes: shared.into_iter().collect(),
    }
}
