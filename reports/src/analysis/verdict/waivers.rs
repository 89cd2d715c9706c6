//! The parts of a user's system that a run cannot simulate or check. Each one prevents a pass, until the user supplies
//! what is missing or waives it by name.

use checker::RequirementKind::Fidelity;
use checker::{Requirement, Status};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// What a run has not simulated or checked. With its item, such as `store:redis`, it is the name of a requirement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unverified {
    BrokerSettings,
    BrokerCount,
    NodeRoles,
    Racks,
    Setting,
    RemovedApi,
    ListenerSecurity,
    MemoryLimit,
    SharedVolume,
    Store,
    Destination,
    Field,
    Retries,
    Diverted,
    Losses,
}

/// Each kind with its word, and with the placeholder of its item if it has one.
const KINDS: [(Unverified, &str, Option<&str>); 15] = [
    (Unverified::BrokerSettings, "broker-settings", None),
    (Unverified::BrokerCount, "broker-count", None),
    (Unverified::NodeRoles, "node-roles", None),
    (Unverified::Racks, "racks", None),
    (Unverified::Setting, "setting", Some("KEY")),
    (Unverified::RemovedApi, "removed-api", Some("API")),
    (Unverified::ListenerSecurity, "listener-security", Some("SERVICE")),
    (Unverified::MemoryLimit, "memory-limit", Some("SERVICE")),
    (Unverified::SharedVolume, "shared-volume", Some("PATH")),
    (Unverified::Store, "store", Some("SERVICE")),
    (Unverified::Destination, "destination", Some("KIND:NAME")),
    (Unverified::Field, "field", Some("KIND:NAME:FIELD")),
    (Unverified::Retries, "retries", Some("KIND:NAME")),
    (Unverified::Diverted, "diverted", Some("TOPIC")),
    (Unverified::Losses, "losses", None),
];

impl Unverified {
    /// A requirement of a kind that has no items. `reason` has whole sentences: what is missing, and how to supply it.
    #[must_use]
    pub fn because(self, reason: &str) -> Requirement {
        Fidelity.missing(KINDS[self as usize].1, reason)
    }

    /// The requirement for one item, such as a key or a service.
    #[must_use]
    pub fn of(self, item: impl fmt::Display, reason: &str) -> Requirement {
        Fidelity.missing(&format!("{}:{item}", KINDS[self as usize].1), reason)
    }

    /// The option that waives one item.
    #[must_use]
    pub fn option(self, item: impl fmt::Display) -> String {
        option(&self.of(item, "").name)
    }
}

fn option(name: &str) -> String {
    format!("--waive {}", shlex::try_quote(name).unwrap_or(name.into()))
}

/// The name of one requirement that the user accepts as not checked.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Waiver(String);

impl Waiver {
    /// The item that this waiver names, if it is of this kind. It is empty for a kind without items.
    #[must_use]
    pub fn item(&self, kind: Unverified) -> Option<&str> {
        let (word, item) = self.0.split_once(':').unwrap_or((&self.0, ""));
        (word == KINDS[kind as usize].1).then_some(item)
    }
}

/// The form of each name, such as `store:SERVICE`.
fn forms() -> impl Iterator<Item = String> {
    KINDS.iter().map(|(_, word, item)| item.map_or((*word).to_owned(), |item| format!("{word}:{item}")))
}

impl FromStr for Waiver {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let (word, item) = name.split_once(':').map_or((name, None), |(word, item)| (word, Some(item)));
        match (KINDS.iter().find(|(_, known, _)| *known == word), item) {
            (None, _) => Err(format!("expected one of {}", Vec::from_iter(forms()).join(", "))),
            (Some((.., Some(placeholder))), None | Some("")) => {
                Err(format!("a waiver names one item, as in {word}:{placeholder}"))
            }
            (Some((.., None)), Some(_)) => Err(format!("{word} takes no item")),
            (Some(_), _) => Ok(Waiver(name.to_owned())),
        }
    }
}

impl fmt::Display for Waiver {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

/// Waives an [`Unverified`] requirement that the user has named, and otherwise adds the option that would do so.
pub(crate) fn apply(waivers: &[Waiver], requirement: Requirement) -> Requirement {
    let Requirement { kind: Fidelity, name, status: Status::NotChecked { reason, .. } } = &requirement else {
        return requirement;
    };
    if waivers.iter().any(|waiver| waiver.0 == *name) {
        return Fidelity.skipped(name, &format!("Not checked, because it is waived: {name}."));
    }
    Fidelity.missing(name, &format!("{reason} To pass without that, add {}", option(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiver_covers_only_the_item_that_it_names() {
        let waivers = ["store:cache".parse().unwrap()];
        let gap = |requirement| apply(&waivers, requirement).gap().map(str::to_owned);
        assert_eq!(gap(Unverified::Store.of("cache", "Unread.")), None);
        assert!(gap(Unverified::Store.of("cache-2", "Unread.")).unwrap().ends_with("add --waive store:cache-2"));
        assert!(gap(Unverified::Diverted.of("cache", "Unread.")).is_some());
        assert!(gap(Unverified::Store.of("a b", "Unread.")).unwrap().ends_with("--waive 'store:a b'"));
        assert!(gap(checker::RequirementKind::Limit.missing("store:cache", "not measured")).is_some());
    }

    #[test]
    fn a_waiver_cannot_name_a_whole_kind_or_another_requirement() {
        for name in ["store", "store:", "racks:a", "lost-write", "all", "*", ""] {
            assert!(name.parse::<Waiver>().is_err(), "{name}");
        }
    }

    #[test]
    fn the_manual_lists_the_same_names() {
        assert!(KINDS.iter().enumerate().all(|(index, (kind, ..))| *kind as usize == index));
        let (_, page) = include_str!("../../../../docs/WAIVERS.md").split_once("## What you can waive").unwrap();
        let listed: Vec<&str> = page.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
        assert_eq!(listed, Vec::from_iter(forms()));
    }
}
