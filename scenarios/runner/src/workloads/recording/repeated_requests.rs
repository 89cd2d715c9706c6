//! The requests that Kafka cannot recognize when a client sends them again. The judge lists them in its ledger.

use crate::history::record_id;
use crate::workloads::Scene;
use broker_types::lean::LeanSet;
use broker_wire::Request;
use broker_wire::messages::convert::from_optional_uuid;
use broker_wire::record_batch::split_fetched_batches;
use bytes::Bytes;
use checker::ValueId;
use std::sync::Mutex;

/// The most bytes that one batch may have without compression.
const MAX_BATCH_BYTES: usize = 1 << 30;

/// Returns a listener for the requests of one client.
pub(crate) fn listener(scene: Scene) -> impl Fn(&Request) + Send + Sync {
    // The first value of each batch so far.
    let sent = Mutex::new(LeanSet::new());
    let is_deletion = |step: &scenarios_file::Step| matches!(step.action, scenarios_file::Action::DeleteTopic(_));
    let deletes_topics = scene.shared.settings(|settings| settings.scenario.steps.iter().any(is_deletion));
    move |request| match request {
        Request::EndTxn(end) => {
            scene.recorder.count_end_request();
            scene.shared.judge(|judge| judge.end_requested(end.producer_id, end.producer_epoch, end.commit));
        }
        Request::Produce(produce) => {
            // Those come before this attempt. The canaries at the end of the run take the last ones.
            for (id, records) in deletes_topics.then(|| scene.shared.take_writes_by_name()).into_iter().flatten() {
                scene.recorder.attempted(id, values(&records).unwrap_or_default());
            }
            for topic in produce.topic_data.iter().filter(|_| deletes_topics) {
                let Some(id) = from_optional_uuid(topic.topic_id) else { continue };
                for values in topic.partition_data.iter().filter_map(|one| values(one.records.as_ref()?)) {
                    scene.recorder.attempted(id, values);
                }
            }
            let batches = produce
                .topic_data
                .iter()
                .flat_map(|topic| &topic.partition_data)
                .filter_map(|one| one.records.as_ref());
            for values in batches.filter_map(values_without_idempotence) {
                if !sent.lock().expect("a world has one thread").insert(values.first().copied()) {
                    let now = scene.now();
                    scene.shared.judge(|judge| judge.batch_repeated(now, values));
                }
            }
        }
        _ => {}
    }
}

fn values_without_idempotence(bytes: &Bytes) -> Option<Vec<ValueId>> {
    // The producer id in the header. Most batches have one, and need not be decoded.
    if bytes.get(43..51)? != (-1i64).to_be_bytes() {
        return None;
    }
    values(bytes)
}

fn values(bytes: &Bytes) -> Option<Vec<ValueId>> {
    let batch = split_fetched_batches(bytes.clone()).ok()?.pop()?;
    let records = batch.records(MAX_BATCH_BYTES).ok()?.flatten();
    Some(records.filter_map(|record| record_id(record.value.as_deref(), &record.headers)).collect())
}
