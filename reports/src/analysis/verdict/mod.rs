//! What a verdict rests on, and what it leaves open.

pub(crate) mod allowed;
pub(crate) mod answer;
pub(crate) mod checked;
pub(crate) mod coverage;
pub(crate) mod not_judged;
pub(crate) mod notes;
pub(crate) mod recovery;
pub(crate) mod requirements;
pub(crate) mod slow;
pub(crate) mod waivers;
