//! What a run gives the judge: the operations and calls of clients, its settings and faults, and the state at its end.

pub(crate) mod answer;
pub(crate) mod calls;
pub mod cite;
pub(crate) mod conditions;
pub(crate) mod context;
pub(crate) mod end_state;
pub(crate) mod grant;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod ledger;
pub(crate) mod recovery_limits;
pub(crate) mod registration;
pub(crate) mod reply;
pub(crate) mod rule;
pub(crate) mod shares;
pub(crate) mod summary;
