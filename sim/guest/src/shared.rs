//! A folder that the guests of one world share.

use crate::protocol::ToGuest;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

/// A file that one guest has closed below this folder appears in all others before any message that it sends after that. They can read
/// or delete it. The folder survives all faults of hosts. Clones are the same folder.
#[derive(Clone)]
pub struct SharedFolder {
    path: PathBuf,
    /// The last change of each name, in order.
    changes: Arc<Mutex<Vec<Change>>>,
}

struct Change {
    /// From 1.
    number: u64,
    path: Vec<u8>,
    kind: u32,
    content: Vec<u8>,
}

/// One start of a guest.
pub(crate) struct Member {
    folder: SharedFolder,
    /// The last change that it has. `None` before its first turn.
    seen: Option<u64>,
    /// Its own changes after that.
    own: Vec<u64>,
}

impl SharedFolder {
    /// `path` must be one of the `empty_folders` of each program.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        SharedFolder { path: path.into(), changes: Arc::default() }
    }

    pub(crate) fn join(self) -> Member {
        Member { folder: self, seen: None, own: Vec::new() }
    }

    fn changes(&self) -> MutexGuard<'_, Vec<Change>> {
        self.changes.lock().expect("a world has one thread")
    }
}

impl Member {
    pub(crate) fn publish(&mut self, path: Vec<u8>, kind: u32, content: Vec<u8>) {
        let mut changes = self.folder.changes();
        if !changes.iter().any(|known| (&known.path, known.kind, &known.content) == (&path, kind, &content)) {
            let number = changes.last().map_or(0, |last| last.number) + 1;
            changes.retain(|known| known.path != path);
            changes.push(Change { number, path, kind, content });
            self.own.push(number);
        }
    }

    /// Adds what others have changed to the guest's next turn.
    pub(crate) fn catch_up(&mut self, news: &mut Vec<ToGuest>) {
        let changes = self.folder.changes();
        news.extend(
            self.seen
                .is_none()
                .then(|| ToGuest::SharedFolder { path: self.folder.path.as_os_str().as_encoded_bytes().to_vec() }),
        );
        let unseen = &changes[changes.partition_point(|change| Some(change.number) <= self.seen)..];
        for Change { path, kind, content, .. } in unseen.iter().filter(|change| !self.own.contains(&change.number)) {
            news.push(ToGuest::Shared { path: path.clone(), kind: *kind, content: content.clone() });
        }
        self.seen = Some(changes.last().map_or(0, |last| last.number));
        self.own.clear();
    }
}
