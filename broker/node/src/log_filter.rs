//! Keeps the log filters of earlier releases working, in which the modules of this crate were those of `broker_server`.

/// Adds the present name to each directive that has the former one.
#[doc(hidden)]
#[must_use]
pub fn with_former_targets(filter: &str) -> String {
    let former = filter.split(',').filter_map(|directive| directive.strip_prefix("broker_server"));
    former.fold(filter.to_owned(), |filter, rest| format!("{filter},broker_node{rest}"))
}
