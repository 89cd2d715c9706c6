//! The names of the clients behind sessions.

use super::Recorder;
use broker_types::TopicId;
use broker_types::lean::{LeanMap, LeanSet};
use checker::{History, OpKind, SessionId, SimTime};
use std::collections::{BTreeMap, BTreeSet};

impl Recorder {
    /// A recorder for the same history, whose new sessions belong to this client.
    pub fn of_client(&self, name: &str) -> Recorder {
        Recorder { client: Some(name.into()), ..self.clone() }
    }

    /// The name of this client's host.
    pub fn client(&self) -> Option<&str> {
        self.client.as_deref()
    }

    /// The clients that have sent a record to one of these topics.
    pub(crate) fn producers(&self, topics: &[TopicId]) -> BTreeSet<String> {
        self.with(|inner| {
            let is_wanted =
                |kind: &OpKind| matches!(kind, OpKind::Send(send) if topics.contains(&send.partition.topic));
            let sessions: LeanSet<_> =
                inner.history.ops.iter().filter(|op| is_wanted(&op.kind)).map(|op| op.session).collect();
            sessions.iter().filter_map(|session| Some(inner.clients.get(session)?.to_string())).collect()
        })
    }

    /// Ends the open operations of all sessions of a client. Their effects are unknown.
    pub(crate) fn crashed(&self, name: &str, at: SimTime) {
        self.commits_interrupted(name, at);
        self.with(|inner| {
            for op in inner.history.ops.iter_mut().filter(|op| op.returned.is_none()) {
                if inner.clients.get(&op.session).is_some_and(|client| **client == *name) {
                    op.returned = Some(at);
                }
            }
        });
    }

    /// The name of each session in `history`: `member-2`, and `member-2#2` for the instance that replaced it.
    pub fn names(&self, history: &History) -> BTreeMap<SessionId, String> {
        let clients = self.with(|inner| inner.clients.clone());
        let mut instances: LeanMap<&str, u32> = LeanMap::new();
        let mut names = BTreeMap::new();
        for op in &history.ops {
            names.entry(op.session).or_insert_with(|| match clients.get(&op.session) {
                None => "runner".to_owned(),
                // Each client has an additional session for its metadata.
                Some(client) if matches!(op.kind, OpKind::Metadata(_)) => client.to_string(),
                Some(client) => match *instances.entry(client).and_modify(|count| *count += 1).or_insert(1) {
                    1 => client.to_string(),
                    instance => format!("{client}#{instance}"),
                },
            });
        }
        names
    }
}
