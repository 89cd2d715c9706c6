//! The sticky assignor of streams groups. Members get about the same number of active tasks, and a task stays where its state is.

use super::topology::Layout;
use crate::group::state::streams_group::{StreamsGroup, Task};
use broker_types::MemberId;
use broker_types::lean::{LeanMap, LeanSet};
use std::sync::Arc;

/// The members by their positions, and what they get.
struct Loads<'a> {
    processes: Vec<&'a str>,
    assigned: Vec<LeanSet<Task>>,
    by_load: LeanSet<(usize, usize)>,
    /// The processes that have each task, in either role.
    places: LeanMap<(Arc<str>, i32), Vec<&'a str>>,
    /// The owners in the previous target.
    previous: LeanMap<&'a Task, Vec<usize>>,
}

pub(super) fn assign(group: &StreamsGroup, layout: &Layout) -> LeanMap<MemberId, LeanSet<Task>> {
    let processes: Vec<&str> = group.members.values().map(|member| &*member.process).collect();
    let standbys = group.own.standbys.min(LeanSet::from_iter(&processes).len().saturating_sub(1));
    let by_load = (0..group.size()).map(|member| (0, member)).collect();
    let mut loads = Loads {
        processes,
        assigned: vec![LeanSet::new(); group.size()],
        by_load,
        places: LeanMap::new(),
        previous: LeanMap::new(),
    };
    for (member, id) in group.member_ids().enumerate() {
        for task in group.targets.get(id).into_iter().flat_map(|target| target.iter()) {
            loads.previous.entry(task).or_default().push(member);
        }
    }
    for is_standby in [false, true] {
        let mut tasks = Vec::new();
        for (id, &(count, has_state)) in &layout.tasks {
            let copies = if is_standby { standbys * usize::from(has_state) } else { 1 };
            tasks.extend(
                (0..count).flat_map(|partition| vec![Task { subtopology: id.clone(), partition, is_standby }; copies]),
            );
        }
        loads.distribute(tasks);
    }
    group.member_ids().cloned().zip(loads.assigned).collect()
}

impl Loads<'_> {
    fn distribute(&mut self, mut tasks: Vec<Task>) {
        let (total, members) =
            (tasks.len() + self.assigned.iter().map(LeanSet::len).sum::<usize>(), self.assigned.len().max(1));
        let (share, mut larger_shares) = (total / members, total % members);
        // A member that must give up tasks keeps some of each subtopology.
        tasks.sort_by_key(|task| task.partition);
        for changes_role in [false, true] {
            tasks.retain(|task| {
                let former = Task { is_standby: task.is_standby != changes_role, ..task.clone() };
                let quota = share + usize::from(larger_shares > 0);
                let mut owners = self.previous.get(&former).into_iter().flatten().copied();
                let Some(member) =
                    owners.find(|member| self.assigned[*member].len() < quota && self.may_have(*member, task))
                else {
                    return true;
                };
                larger_shares -= usize::from(self.assigned[member].len() == share);
                self.give(member, task);
                false
            });
        }
        tasks.sort();
        for task in &tasks {
            if let Some(&(_, member)) = self.by_load.iter().find(|(_, member)| self.may_have(*member, task)) {
                self.give(member, task);
            }
        }
    }

    fn may_have(&self, member: usize, task: &Task) -> bool {
        self.places
            .get(&(task.subtopology.clone(), task.partition))
            .is_none_or(|places| !places.contains(&self.processes[member]))
    }

    fn give(&mut self, member: usize, task: &Task) {
        self.by_load.remove(&(self.assigned[member].len(), member));
        self.assigned[member].insert(task.clone());
        self.by_load.insert((self.assigned[member].len(), member));
        self.places.entry((task.subtopology.clone(), task.partition)).or_default().push(self.processes[member]);
    }
}
