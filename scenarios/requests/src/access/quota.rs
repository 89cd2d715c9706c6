//! A user that writes and reads a topic of its own as fast as it can, and ignores the throttle times.

use crate::client::{Caller, ask};
use crate::restricted_user::{Guest, create_acls, known_to_broker};
use broker_core::authorizer::ALL;
use broker_core::quota::{Kind, USER};
use broker_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use broker_wire::messages::convert::{text, to_topic_name};
use broker_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use broker_wire::messages::{AlterClientQuotasRequest, CreateTopicsRequest, DeleteTopicsRequest};
use broker_wire::record_batch::{Compression, RecordBatchBuilder, split_fetched_batches};
use checker::Answer;
use std::time::Duration;

/// In bytes per second.
const QUOTA: u32 = 2000;
/// Together they are more than a broker takes at once, and each waits less than the timeout of a request.
const RECORDS: u32 = 8;
const RECORD_BYTES: u32 = 4000;
/// A broker measures over at least ten seconds, so this many are below the quota however fast they come.
const WITHIN_QUOTA: u32 = 4;
/// The last version of DeleteTopics with a list of names.
const BY_NAME: i16 = 5;
const TIMEOUT_MS: i32 = 3000;

pub(super) async fn exceed(caller: &mut Caller) -> Option<()> {
    let guest = Guest::new(caller).await?;
    let entity = EntityData::default().with_entity_type(text(USER)).with_entity_name(Some(text(&guest.name)));
    let quotas = [Kind::ProducedBytes, Kind::FetchedBytes]
        .map(|kind| OpData::default().with_key(text(kind.key())).with_value(QUOTA.into()));
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(quotas.to_vec());
    ask!(caller, AlterClientQuotas, AlterClientQuotasRequest::default().with_entries(vec![entry]))
        .entries
        .pop()
        .filter(|one| one.error_code == 0)?;
    let name = to_topic_name(&guest.name.as_str().into());
    let policy = CreatableTopicConfig::default().with_name(text("cleanup.policy")).with_value(Some(text("delete")));
    let topic = CreatableTopic::default().with_name(name.clone()).with_num_partitions(1).with_configs(vec![policy]);
    let topic = topic.with_replication_factor(i16::try_from(caller.scenario.topics.first()?.replication_factor).ok()?);
    let body = CreateTopicsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![topic]);
    ask!(caller, CreateTopics, body).topics.pop().filter(|one| one.error_code == 0)?;
    let _ = write_and_read(caller, &guest).await;
    ask!(
        caller,
        DeleteTopics,
        DeleteTopicsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topic_names(vec![name]),
        BY_NAME
    );
    Some(())
}

/// Only a calm cluster has no other reason to let a writer wait.
fn expect_no_wait(caller: &Caller, began: checker::SimTime) -> Option<()> {
    /// For a connection, a login and a commit.
    const ROUNDS: u32 = 10;
    let shared = &caller.scene.shared;
    let pace = shared.judge(|judge| judge.pace_since(began))??;
    (pace.replicates_at_once && shared.behavior().has_known_timers).then_some(())?;

    let limit = Duration::from_secs(2) + pace.round * ROUNDS * WITHIN_QUOTA;
    let took = Duration::from_nanos(caller.scene.now().0 - began.0);
    caller.expect(&format!("whether writes within a quota take more than {limit:?}"), took > limit, false)
}

/// Ends at the first error. Another process or leader has other meters and may have other records, so then nothing is claimed.
async fn write_and_read(caller: &mut Caller, guest: &Guest) -> Option<()> {
    let (topic, shared) = (&guest.name, caller.scene.shared.clone());
    let created = create_acls(caller, vec![guest.acl(topic, ALL)]).await?;
    caller.env.sleep(Duration::from_millis(500)).await;
    let leader = || {
        shared.view(|view| {
            let state = view.partition(topic, 0)?;
            Some((state.leader?, state.leader_epoch, *view.starts.get(&state.leader?)?))
        })
    };
    let (first, stop) = (leader()?, caller.scene.stop.clone());
    let goes_on = |is_well: bool| (is_well && leader() == Some(first) && !*stop.borrow()).then_some(());
    caller.call.broker = first.0;
    goes_on(known_to_broker(caller)? >= created)?;
    let began = caller.scene.now();
    for written in 0..RECORDS {
        if written == WITHIN_QUOTA {
            expect_no_wait(caller, began);
        }
        let mut batch = RecordBatchBuilder::new(Compression::None);
        batch.push(caller.env.wall().0, None, Some(&[0; RECORD_BYTES as usize]), &[]).ok()?;
        goes_on(guest.produce(caller, topic, Some(batch.build().ok()?.bytes().clone())).await? == 0)?;
    }
    let (bytes, took) = (((RECORDS - 1) * RECORD_BYTES).into(), Duration::from_nanos(caller.scene.now().0 - began.0));
    caller.report(Answer::Throttled { principal: guest.principal(), quota: QUOTA.into(), bytes, took });
    let mut read = 0;
    while read < RECORDS {
        let Some(one) = guest.fetch(caller, topic, read.into(), -1).await?.pop() else {
            goes_on(true)?;
            continue;
        };
        goes_on(one.error_code == 0)?;
        if split_fetched_batches(one.records.unwrap_or_default()).ok()?.is_empty() {
            break;
        }
        read += 1;
    }
    caller.report(Answer::ReadBack { principal: guest.principal(), acknowledged: RECORDS.into(), read: read.into() });
    Some(())
}
