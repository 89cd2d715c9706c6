//! An operator stops a node, changes its files or settings, and starts it again.
//!
//! The node may refuse to start, or keep a replica offline. When the fault ends, the operator does what its error advises first:
//! restore the file, or the former `log.dirs`.

use super::targets::describe;
use super::{Due, ENDING, Faults, Fired};
use broker_types::NodeId;
use rand_core::Rng;
use scenarios_file::{Action, FileDamage, NodeChange, is_controller_id};

#[derive(Clone)]
pub(super) struct NodeEdit {
    record: usize,
    pub(super) node: NodeId,
    action: Action,
    /// The change is taken back.
    pub(super) is_repair: bool,
    /// Otherwise another fault has stopped the node, and starts it.
    starts_node: bool,
}

impl Faults<'_> {
    pub(super) fn edit_node(&mut self, step: &Fired, mut action: Action) {
        let target = action.targets_mut()[0].clone();
        let nodes = self.resolve(&target);
        self.record_miss(step, &target, &nodes);
        for node in nodes {
            let record = self.record_of(step, describe(&target, &[node]), vec![node]);
            let needs_request = matches!(&action, Action::Reconfigure(one) if one.change == NodeChange::Password || one.change == NodeChange::Address && self.cluster.voters.contains(&node));
            match needs_request {
                true => self.enqueue(record, action.clone(), None, vec![node]),
                false => self.begin_edit(record, node, action.clone()),
            }
        }
    }

    pub(super) fn begin_edit(&mut self, record: usize, node: NodeId, action: Action) {
        let starts_node = self.cluster.shared.is_running(node) && self.cluster.world.is_up(self.host(node));
        self.change_node(NodeEdit { record, node, action, is_repair: false, starts_node });
    }

    /// Waits until the node is down.
    pub(super) fn change_node(&mut self, edit: NodeEdit) {
        let (cluster, NodeEdit { record, node, .. }) = (self.cluster, edit.clone());
        let is_up = cluster.world.is_up(self.host(node));
        let is_due = match &edit.action {
            Action::DamageFile(_) if edit.is_repair => cluster.needs_restoring(node),
            _ => edit.is_repair || self.records[record].to.is_none(),
        };
        if is_due && is_up {
            let starts_node = cluster.shared.ask_to_stop(node) || edit.starts_node;
            cluster.shared.stopped(node);
            return self.plan(cluster.world.now() + ENDING, Due::NodeEdit(NodeEdit { starts_node, ..edit }));
        }
        match &edit.action {
            _ if !is_due => {}
            Action::DamageFile(_) if edit.is_repair => {
                cluster.restore_file(node);
                self.count(record, "files restored");
            }
            Action::Reconfigure(one) if edit.is_repair => drop(self.switch(node, one.change, false)),
            _ => self.make_edit(&edit),
        }
        if edit.starts_node || edit.is_repair && is_due {
            self.start(None, node);
        }
    }

    fn make_edit(&mut self, edit: &NodeEdit) {
        let (cluster, record, node) = (self.cluster, edit.record, edit.node);
        let (what, may_need_repair) = match &edit.action {
            Action::DamageFile(one) => (
                cluster.damage_file(node, one, &mut |count| self.chance.next_u32() as usize % count),
                one.how != FileDamage::Add,
            ),
            Action::Reconfigure(one) => (
                self.switch(node, one.change, true).map(str::to_owned),
                matches!(one.change, NodeChange::NewFirstDirectory | NodeChange::DropDirectory | NodeChange::Store),
            ),
            Action::LimitFiles(one) => {
                cluster.shared.node_settings(node, |own| own.open_files = Some(one.limit));
                // The simulated network needs no descriptors, so files get what connections would leave.
                cluster.world.limit_open_files(self.host(node), one.limit / 2);
                (Some(format!("at most {} open files", one.limit)), false)
            }
            other => unreachable!("`{}` does not change a node", other.word()),
        };
        self.records[record].target += &format!(": {}", what.as_deref().unwrap_or("nothing to change"));
        what.iter().for_each(|_| self.count(record, "nodes changed"));
        if what.is_some() && matches!(&edit.action, Action::Reconfigure(one) if one.change == NodeChange::Store) {
            cluster.shared.judge(|judge| judge.store_disturbed(node));
            self.install(record, sim::Fault::Store(self.host(node), sim::StoreFault::Elsewhere));
        }
        if what.is_some() && may_need_repair {
            self.edits.push(NodeEdit { is_repair: true, starts_node: false, ..edit.clone() });
            self.end_after(record, edit.action.lasts().map(|lasts| lasts.0));
        } else {
            self.end(record);
        }
    }

    /// Makes a change of the settings, or takes it back. Returns its description, unless it has no effect.
    fn switch(&self, node: NodeId, change: NodeChange, is_on: bool) -> Option<&'static str> {
        let was_on = self.cluster.shared.node_settings(node, |own| own.changes.contains(&change));
        let disk = self.cluster.world.disk_snapshot(self.host(node));
        let what = match change {
            _ if was_on == is_on => return None,
            NodeChange::NewFirstDirectory if is_on && !disk.files().any(|(path, _)| path.ends_with("quorum-state")) => {
                return None;
            }
            NodeChange::NewFirstDirectory => "a new first entry in log.dirs",
            NodeChange::DropDirectory if is_controller_id(node) => return None,
            NodeChange::DropDirectory => {
                self.cluster.directories_changed(node);
                "without the last entry of log.dirs"
            }
            // Until the first copy, no store is the wrong one.
            NodeChange::Store if is_controller_id(node) || !self.cluster.has_used_store() => return None,
            NodeChange::Store => "another, empty object store",
            NodeChange::Address => "other ports",
            NodeChange::Password => "another user and password",
        };
        self.cluster.shared.node_settings(node, |own| {
            own.changes.retain(|other| *other != change);
            own.changes.extend(is_on.then_some(change));
        });
        Some(what)
    }

    pub(super) fn repair_edit(&mut self, record: usize) {
        if let Some(at) = self.edits.iter().position(|edit| edit.record == record) {
            let edit = self.edits.remove(at);
            self.change_node(edit);
        }
    }
}
