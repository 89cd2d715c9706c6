//! Decides while a run goes on whether each input has reached its destinations.

use super::Bridge;
use crate::input::sightings::{Kind, Sightings};
use crate::verdict::databases;
use broker_types::TopicIdPartition;
use scenarios_system::Exit;

impl Bridge {
    /// Reads the output of the script that dumps the tables, which has ended with `exit`. Returns a failure while
    /// results are missing, so that the script runs again later, like a user's check.
    pub(super) fn read_tables(&self, exit: Exit) -> Exit {
        let clients = &self.around.clients;
        let Some(identifiers) = &clients.identifiers else { return exit };
        let topics = self.acknowledged_results();

        let mut activity = clients.activity();
        let dump = std::mem::take(&mut activity.dump);
        activity.tables = None;
        if dump.len() as u64 > clients.plan.max_bytes {
            activity.check_output = "its dump is larger than --max-size".into();
            return Exit::NotStarted(String::new());
        }
        if exit != Exit::Code(0) {
            return exit;
        }
        let mut tables = Sightings::default();
        databases::for_each_row(&dump, |table, row| tables.add(Kind::Table, table, identifiers.find(row)));
        activity.tables = Some(tables);

        let expected = clients.plan.goal.destinations().and_then(|check| check.expected.as_ref()?.as_ref().ok());
        let is_complete =
            expected.zip(activity.fate(topics)).is_none_or(|(expected, fate)| expected.is_complete(&fate));
        Exit::Code(if is_complete { 0 } else { 1 })
    }

    /// The identifiers in the records that brokers have acknowledged. Only the final reads show which are committed.
    fn acknowledged_results(&self) -> Sightings {
        let scene = &self.around.scene;
        let mut sightings = Sightings::default();
        for (topic, inputs) in scene.recorder.wire(|wire| wire.acknowledged_inputs()).unwrap_or_default() {
            let id = scene.partition_on_wire(TopicIdPartition { topic, partition: 0 }).topic;
            let name = scene.shared.view(|view| view.names.get(&id).cloned());
            if let Some(name) = name.filter(|name| self.around.clients.plan.goal.is_result(name)) {
                sightings.add(Kind::Topic, &name, inputs);
            }
        }
        sightings
    }
}
