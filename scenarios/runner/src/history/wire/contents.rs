//! Keeps the records that an application writes, for a check that compares their content.

use super::produce::Digests;
use super::{Payload, Wire};
use broker_types::TopicId;
use broker_wire::record_batch::Record;
use checker::Outcome;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Contents {
    /// By [`Payload::content`]. `None` unless a check has asked for them.
    records: Option<BTreeMap<u64, Record>>,
    pub(super) bytes: usize,
}

impl Contents {
    pub(super) fn add(&mut self, records: &[Record], digests: &[Digests]) {
        let Some(known) = &mut self.records else { return };
        for (record, digests) in records.iter().zip(digests) {
            if known.insert(digests.payload.content, record.clone()).is_none() {
                let parts = record.key.iter().chain(&record.value);
                self.bytes += size_of::<Record>() + parts.map(|bytes| bytes.len()).sum::<usize>();
            }
        }
    }

    pub(crate) fn of(&self, payload: &Payload) -> Option<&Record> {
        self.records.as_ref()?.get(&payload.content)
    }
}

impl Wire {
    /// Keeps each record that an application sends from now on.
    pub fn keep_records(&mut self) {
        self.contents.records = Some(BTreeMap::new());
    }

    /// The kept records that brokers have acknowledged, in the order of their first attempts.
    pub fn acknowledged_records(&self) -> Vec<(TopicId, Record)> {
        let batches = self.sends.batches.iter();
        let batches = batches.filter(|batch| batch.instance.is_some() && batch.attempts.outcome() == Outcome::Ok);
        let records = batches.flat_map(|batch| batch.records.iter().map(|record| (batch.partition.topic, record)));
        records.filter_map(|(topic, record)| Some((topic, self.contents.of(&record.payload)?.clone()))).collect()
    }
}
