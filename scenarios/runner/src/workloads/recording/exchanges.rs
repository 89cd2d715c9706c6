//! What the judge checks about each request of a client and its response.

use broker_client::Exchange;
use broker_types::NodeId;
use broker_wire::Response;
use checker::{Fetched, SimTime};

/// An exchange that ended now, as the judge needs it.
pub(crate) fn convert(exchange: &Exchange<'_>, now: SimTime) -> checker::Exchange {
    let took = u64::try_from(exchange.took.as_nanos()).unwrap_or(u64::MAX);
    checker::Exchange {
        // Clients give bootstrap servers negative ids: -1 is broker 1.
        broker: NodeId(exchange.node.0.abs()),
        api: exchange.limits.api.name(),
        began: SimTime(now.0.saturating_sub(took)),
        ended: now,
        timeout: exchange.limits.timeout,
        is_answered: exchange.response.is_some(),
        fetched: fetched(exchange),
    }
}

/// The bytes of a fetch response, next to those that the request allows.
fn fetched(exchange: &Exchange<'_>) -> Option<Fetched> {
    let Some(Response::Fetch(response)) = exchange.response else { return None };
    let records = response.responses.iter().flat_map(|topic| &topic.partitions);
    let records = records.filter_map(|one| one.records.as_ref().filter(|records| !records.is_empty()));
    // A batch begins with its base offset and the length of what follows.
    let first = records.clone().next().and_then(|records| <[u8; 12]>::try_from(records.get(..12)?).ok());
    let first_batch = first.map_or(0, |[.., a, b, c, d]| 12 + u64::from(u32::from_be_bytes([a, b, c, d])));
    Some(Fetched {
        bytes: records.clone().map(|records| records.len() as u64).sum(),
        max_bytes: exchange.limits.max_bytes,
        largest_partition: records.map(|records| records.len() as u64).max().unwrap_or(0),
        max_partition_bytes: exchange.limits.max_partition_bytes,
        first_batch,
    })
}
