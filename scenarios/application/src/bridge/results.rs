//! Decides while a run goes on whether the application has all of its results.

use super::Bridge;
use crate::simulated::stores;
use crate::verdict::outcome;
use broker_types::TopicIdPartition;
use scenarios_results::Progress;
use scenarios_system::Exit;

impl Bridge {
    pub(super) fn note_groups(&self) {
        let groups = self.around.scene.shared.view(|view| view.group_states().map(|(id, _)| id.to_string()).collect());
        self.around.clients.activity().groups = groups;
    }

    /// Completes a reading of the stores, whose `dump` commands have ended with `exit`.
    pub(super) fn progress(&self, exit: &Exit) -> Progress {
        let clients = &self.around.clients;
        let scene = &self.around.scene;
        stores::add_dumps(clients, exit);
        self.note_groups();
        let Some(Ok((baseline, _))) = clients.plan.goal.comparison().and_then(|comparison| comparison.baseline())
        else {
            return Progress::Complete;
        };

        // Only the final reads show which of the acknowledged records are committed.
        let records = scene.recorder.wire(|wire| wire.acknowledged_records()).unwrap_or_default();
        let named = records.iter().filter_map(|(topic, record)| {
            let id = scene.partition_on_wire(TopicIdPartition { topic: *topic, partition: 0 }).topic;
            Some((scene.shared.view(|view| view.names.get(&id).cloned())?, record))
        });
        let named = Vec::from_iter(named);
        let so_far = outcome::so_far(
            clients,
            &clients.activity(),
            named.iter().map(|(topic, record)| (topic.as_str(), *record)),
        );
        baseline.progress(&so_far)
    }
}
