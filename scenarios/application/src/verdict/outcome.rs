//! Collects what a run has done with its input, for the comparison with runs without faults.

use super::copies::committed_records;
use crate::{Activity, Ending, ExternalClients, Feed, Seen};
use broker_types::lean::LeanMap;
use broker_wire::record_batch::Record;
use checker::{OpKind, ValueId};
use scenarios_results::{Delivery, Outcome, Receipt};
use scenarios_runner::history::wire::key_id;
use scenarios_system::Exit;
use std::collections::VecDeque;
use std::time::Duration;

/// Kafka Streams names its own topics after its group. Their content depends on timing.
fn is_of_streams(topic: &str, groups: &[String]) -> bool {
    let is_named_after = |group: &String| topic.strip_prefix(group).is_some_and(|rest| rest.starts_with('-'));
    let has_suffix = ["-repartition", "-changelog"].iter().any(|suffix| topic.ends_with(suffix))
        || topic.ends_with("-topic") && topic.to_ascii_lowercase().contains("subscription-re");
    has_suffix && groups.iter().any(is_named_after)
}

/// The outcome of a run that still goes on, with these records and their topics.
pub(crate) fn so_far<'a>(
    clients: &ExternalClients,
    activity: &Activity,
    records: impl Iterator<Item = (&'a str, &'a Record)>,
) -> Outcome {
    let mut outcome = Outcome { attempts: activity.attempts.clone(), ..Outcome::default() };
    let has_streams = activity.has_streams;
    for (topic, record) in records.filter(|(topic, _)| !(has_streams && is_of_streams(topic, &activity.groups))) {
        let headers = record.headers.iter().map(|header| (&header.key[..], header.value.as_deref()));
        outcome.state.add_record(topic, (record.key.as_deref(), record.value.as_deref()), headers);
    }

    let Some(stores) = &activity.stores else { return outcome };
    outcome.read_at = stores.read_at;
    outcome.state.extend(stores.state.clone());
    for (index, request, response) in
        activity.accepted_requests.iter().filter(|(index, ..)| !stores.servers.contains(index))
    {
        let member = &clients.members()[*index];
        let service = member.service.as_ref().unwrap_or(&member.name);
        outcome.state.add_request(
            service,
            request,
            &response.lock().unwrap_or_else(std::sync::PoisonError::into_inner),
        );
        if activity.accepted_bytes > clients.plan.max_bytes {
            outcome.state.add_unreadable(service, "the requests between services are larger than --max-size");
        }
    }
    outcome
}

/// The outcome at the end of a run, or why it is unknown.
pub(super) fn at_end(clients: &ExternalClients, seen: &Seen<'_>, activity: &Activity) -> Result<Outcome, String> {
    let goal = &clients.plan.goal;
    if let Some(last) =
        activity.attempts.last().filter(|_last| !activity.attempts.iter().any(|attempt| attempt.is_accepted()))
        && goal.variation == scenarios_results::Variation::default()
        && goal.comparison().is_some_and(|comparison| comparison.reference.is_none())
    {
        return Err(format!("no request was accepted: {}", last.result()));
    }
    let reading = activity.last_check.as_ref().or(activity.check.as_ref());
    if goal.reads_stores() && reading.is_none_or(|reading| reading.exit.is_none()) {
        let why = if reading.is_some() {
            "a `dump` command did not end in time"
        } else {
            "the run ended before the stores were read"
        };
        return Err(why.to_owned());
    }

    let wall_ms = clients.plan.wall_ms;
    let oldest = goal.feed().and_then(Feed::oldest_timestamp).unwrap_or(wall_ms).min(wall_ms);
    let records = committed_records(seen, oldest).into_iter();
    let records = Vec::from_iter(records.filter_map(|(partition, value)| {
        Some((seen.ctx.topics.get(&partition.topic)?.as_str(), partition, seen.record(value)?))
    }));
    let mut outcome = so_far(clients, activity, records.iter().map(|(topic, _, record)| (*topic, *record)));

    let mut homes = LeanMap::new();
    for (topic, partition, record) in records {
        if let Some(key) = record.key.as_deref()
            && *homes.entry((partition.topic, key)).or_insert(partition) != partition
        {
            outcome.split_keys.entry(topic.to_owned()).or_insert_with(|| key.to_vec());
        }
    }
    outcome.has_ended_itself = activity.ending == Some(Ending::Exited(Exit::Code(0)));
    outcome.servers =
        activity.processes.openings.iter().map(|(server, openings)| (*server, openings.clone())).collect();
    add_deliveries(clients, seen, &mut outcome);
    Ok(outcome)
}

/// Finds the records of the input among those that we have sent, and in the application's fetches.
fn add_deliveries(clients: &ExternalClients, seen: &Seen<'_>, outcome: &mut Outcome) {
    let goal = &clients.plan.goal;
    let mut unsent = LeanMap::<_, VecDeque<usize>>::new();
    if let Some(feed) = goal.feed() {
        for (input, _) in goal.arrivals() {
            let [key, value] = [feed.key(input), feed.value(input)].map(|bytes| bytes.map(|bytes| key_id(bytes)));
            unsent.entry((feed.topic(input), key, value)).or_default().push_back(input);
        }
    }

    let mut inputs = LeanMap::<ValueId, usize>::new();
    let mut rank = 0;
    for op in &seen.history.ops {
        match &op.kind {
            OpKind::Send(send) => {
                let payload = seen.payload(send.value).filter(|payload| payload.instance.is_none());
                let topic = seen.ctx.topics.get(&send.partition.topic);
                if let Some(((payload, topic), offset)) = payload.zip(topic).zip(send.offset)
                    && let Some(input) =
                        unsent.get_mut(&(topic.as_str(), send.key, payload.value)).and_then(VecDeque::pop_front)
                {
                    inputs.insert(send.value, input);
                    let receipt = Receipt {
                        topic: topic.clone(),
                        partition: send.partition.partition,
                        offset: offset.0,
                        deliveries: Vec::new(),
                    };
                    outcome.receipts.insert(input, receipt);
                }
            }
            // The final reads cover all partitions.
            OpKind::Poll(poll) if poll.is_final => {
                if let Some(topic) = seen.ctx.topics.get(&poll.partition.topic) {
                    let count = outcome.partitions.entry(topic.clone()).or_default();
                    *count = (poll.partition.partition + 1).max(*count);
                }
            }
            OpKind::Poll(poll) => {
                if let Some(topic) =
                    seen.ctx.topics.get(&poll.partition.topic).filter(|topic| !outcome.consumed_topics.contains(*topic))
                {
                    outcome.consumed_topics.insert(topic.clone());
                }
                let at = Duration::from_nanos(op.returned.unwrap_or(op.invoked).0);
                for (index, input) in poll.records.iter().filter_map(|read| inputs.get(&read.value?)).enumerate() {
                    rank += 1;
                    let delivery = Delivery { at, rank, is_first: index == 0 };
                    outcome.receipts.get_mut(input).into_iter().for_each(|receipt| receipt.deliveries.push(delivery));
                }
            }
            _ => {}
        }
    }
}
