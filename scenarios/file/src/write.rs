//! Writes a scenario file.

use crate::grammar::action::Step;
use crate::grammar::scenario::Scenario;
use crate::{Cluster, Disk, Timer, Workload};
use serde::Serialize;
use toml_edit::ser::ValueSerializer;
use toml_edit::{ArrayOfTables, DocumentMut, Item, Table, Value};

impl Scenario {
    /// The text of a file that reads back to the same value. Each workload, step and nemesis is on one line.
    #[must_use]
    pub fn to_toml(&self) -> String {
        let mut file = DocumentMut::new();
        file["name"] = item(&self.name);
        file["question"] = item(&self.question);
        if !self.answer.is_empty() {
            file["answer"] = item(&self.answer);
        }
        if !self.tags.is_empty() {
            file["tags"] = item(&self.tags);
        }
        if self.is_generated || crate::stored::was_generated(&self.name) {
            file["generated"] = item(&self.is_generated);
        }
        file["defaults"] = item(&self.defaults);

        file["cluster"] = cluster_table(&self.cluster).into();
        file["topic"] = self.topics.iter().map(table).collect::<ArrayOfTables>().into();
        file["network"] = table(&self.network).into();
        file["disk"] = table(&Disk { model: self.chosen_disk_model(), ..self.disk.clone() }).into();

        let workloads = self.workloads.iter().enumerate();
        let workloads = workloads.map(|(index, workload)| workload_table(workload, &self.omitted_timers(index)));
        file["workload"] = workloads.collect::<ArrayOfTables>().into();
        file["step"] = self.steps.iter().map(step_table).collect::<ArrayOfTables>().into();
        file["nemesis"] = self.nemesis.iter().map(table).collect::<ArrayOfTables>().into();
        file["run"] = table(&self.run).into();
        file["expect"] = table(&self.expect).into();
        file.to_string()
    }
}

/// A value that is written on one line.
fn item(value: &impl Serialize) -> Item {
    Item::Value(value.serialize(ValueSerializer::new()).expect("every type of the grammar has a TOML form"))
}

/// A table with one line for each field, in the order of the type.
fn table(value: &impl Serialize) -> Table {
    item(value).into_table().expect("every section of the grammar is a table")
}

/// Leaves out the features that the broker decides, because writing one requires it.
fn cluster_table(cluster: &Cluster) -> Table {
    let mut table = table(cluster);
    if cluster.wanted_transaction_version().is_none() {
        table.remove("transaction-version");
    }
    if cluster.wants_eligible_leaders().is_none() {
        table.remove("eligible-leaders");
    }
    table
}

/// Leaves out the omitted timers, because a written one counts as the user's choice.
fn workload_table(workload: &Workload, omitted: &[&Timer]) -> Table {
    let mut table = table(workload);
    for (_, item) in table.iter_mut() {
        if let Item::Value(Value::InlineTable(fields)) = item {
            fields.retain(|field, _| omitted.iter().all(|timer| timer.field != field));
        }
    }
    table
}

/// Writes the trigger before the action.
fn step_table(step: &Step) -> Table {
    let mut lines = table(&step.trigger);
    lines.extend(table(&step.action));
    if !step.required {
        lines["required"] = item(&false);
    }
    lines
}
