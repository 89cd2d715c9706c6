//! What the files show of one node, and what they cannot show.

use super::Properties;

#[derive(Clone, Default)]
pub(super) struct Node {
    /// What its file calls it.
    pub(super) name: String,
    /// The position of its file on the command line.
    pub(super) file: usize,
    pub(super) properties: Properties,
    /// Values that `kafka-configs` has set for this node alone. They replace all others.
    pub(super) dynamic: Properties,
    /// `None` if its file does not show the version.
    pub(super) version: Option<crate::KafkaVersion>,
    pub(super) gap: Option<Gap>,
}

/// Why the files do not show some settings.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Gap {
    /// The start of a sentence for the verdict.
    pub(super) cause: String,
    /// What the user can add with another `--config`.
    pub(super) missing_file: &'static str,
    /// Even a key that the node has may not count. Otherwise only the omitted keys are unknown.
    pub(super) hides_all: bool,
}

pub(super) const DESCRIPTION: &str = "the output of `kafka-configs --describe --all --broker ID`";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Broker,
    Controller,
}

impl Role {
    pub(super) fn name(self) -> &'static str {
        match self {
            Role::Broker => "broker",
            Role::Controller => "controller",
        }
    }
}

impl Node {
    pub(super) fn new(name: String, properties: Properties) -> Self {
        Node { name, properties, ..Node::default() }
    }

    /// Whether `process.roles` lists this role.
    pub(super) fn declares(&self, role: Role) -> bool {
        self.properties.get("process.roles").is_some_and(|roles| roles.to_lowercase().contains(role.name()))
    }

    /// False also if its roles are unreadable, such as a variable that Compose resolves.
    pub(super) fn omits_roles(&self) -> bool {
        self.properties.get("process.roles").is_none_or(|roles| roles.trim().is_empty())
    }

    pub(super) fn is_broker(&self) -> bool {
        self.declares(Role::Broker) || !self.declares(Role::Controller)
    }

    /// Why the node's value for this key is unknown, if it is.
    pub(super) fn gap_for(&self, key: &str) -> Option<&Gap> {
        let gap = self.gap.as_ref()?;
        let is_shown = self.dynamic.contains_key(key) || !gap.hides_all && self.properties.contains_key(key);
        (!is_shown).then_some(gap)
    }

    /// Takes the settings that its own file cannot show from `whole`, which describes the same node in another file.
    pub(super) fn complete_from(&mut self, whole: &Node) {
        let shown = std::mem::replace(&mut self.properties, whole.properties.clone());
        if self.gap.take().is_some_and(|gap| !gap.hides_all) {
            self.properties.extend(shown);
        }
        self.version = self.version.or(whole.version);
        self.dynamic = whole.dynamic.clone().into_iter().chain(std::mem::take(&mut self.dynamic)).collect();
    }
}
