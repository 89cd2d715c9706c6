//! The names of the clients behind sessions.

use super::Recorder;
use checker::{History, OpKind, SessionId};
use std::collections::BTreeMap;

impl Recorder {
    /// A recorder for the same history, whose new sessions belong to this client.
    pub(crate) fn of_client(&self, name: &str) -> Recorder {
        Recorder { inner: self.inner.clone(), client: Some(name.into()) }
    }

    /// The name of each session in `history`: `member-2`, and `member-2#2` for the instance that replaced it.
    pub(crate) fn names(&self, history: &History) -> BTreeMap<SessionId, String> {
        let clients = self.with(|inner| inner.clients.clone());
        let mut instances: BTreeMap<&str, u32> = BTreeMap::new();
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
