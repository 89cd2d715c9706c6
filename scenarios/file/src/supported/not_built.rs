//! The list of words that cannot run yet. It is empty, and exists for the programs that read it.

/// What kind of word it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WordKind {
    Action,
    Target,
    Predicate,
    Mark,
}

/// Each word that cannot run yet, and what it needs.
pub const NOT_BUILT: &[(WordKind, &str, &str)] = &[];
