//! Names that appear more than once in a request.

use super::Refusal;
use broker_types::ErrorCode;
use broker_types::lean::LeanSet;

/// The items that a request contains more than once. Like Kafka, the controller does nothing with them and answers once for
/// each: clients fail if a name appears twice in a response.
pub(super) fn repeated<T: Ord>(items: impl Iterator<Item = T>) -> LeanSet<T> {
    let mut seen = LeanSet::new();
    items.filter_map(|item| seen.replace(item)).collect()
}

pub(super) fn refuse_repeated() -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, "the request contains this more than once")
}
