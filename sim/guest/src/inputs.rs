//! Answers the questions of a guest, and can record them, so that a snapshot is used only with the same answers.

use crate::disk::ChangedNames;
use crate::protocol::{Question, Reply, Wire};
use crate::real_files::{self, RealFiles};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

/// Questions in order, each with a hash of its answer.
pub(crate) type Asked = Vec<(Question, u64)>;

#[derive(Clone)]
pub(crate) struct Inputs {
    files: Arc<dyn RealFiles>,
    changed: Arc<ChangedNames>,
    /// Keeps a file open until the loader has opened it too.
    held: Option<Arc<File>>,
    /// `None` unless the questions are recorded.
    pub(crate) asked: Option<Asked>,
    /// Whether the guest has asked for a name that an earlier start has changed.
    pub(crate) needs_host: bool,
}

impl Inputs {
    pub(crate) fn new(files: Arc<dyn RealFiles>, changed: ChangedNames) -> Self {
        Inputs { files, changed: Arc::new(changed), held: None, asked: None, needs_host: false }
    }

    /// Returns a copy of these inputs for a new guest. The copy records the questions of that guest.
    pub(crate) fn recording(&self) -> Self {
        Inputs { asked: Some(Asked::new()), needs_host: false, ..self.clone() }
    }

    pub(crate) fn answer(&mut self, question: Question) -> Vec<Reply> {
        let replies = self.replies(&question);
        if self.asked.is_some() {
            let hash = self.hash(&replies);
            self.asked.get_or_insert_default().push((question, hash));
        }
        replies
    }

    /// Asks the questions again, up to the first different answer. This also tells the caller's [`RealFiles`] what the
    /// guest has read.
    pub(crate) fn are_equal_to(&mut self, earlier: &Asked) -> bool {
        earlier.iter().all(|(question, hash)| {
            let replies = self.replies(question);
            self.hash(&replies) == *hash
        })
    }

    fn replies(&mut self, question: &Question) -> Vec<Reply> {
        let replies = match question {
            Question::Unchanged { path, lists } if self.changed.affect(path, *lists) => {
                self.needs_host = true;
                Err(io::ErrorKind::WouldBlock.into())
            }
            _ => real_files::reply(&*self.files, question.clone(), &mut self.held),
        };
        replies.unwrap_or_else(|error| vec![Reply::Failed { errno: crate::errno::of_real_file(&error) }])
    }

    /// A file's identity and the time of its last change stand for its content. No program can set that time.
    fn hash(&self, replies: &[Reply]) -> u64 {
        let mut bytes = Vec::new();
        match (replies, self.held.as_ref()) {
            ([Reply::Content { .. }], Some(file)) => {
                let facts =
                    file.metadata().map(|real| [real.dev(), real.ino(), real.ctime() as u64, real.ctime_nsec() as u64]);
                facts.iter().flatten().for_each(|fact| fact.put(&mut bytes));
            }
            _ => replies.iter().for_each(|reply| reply.put(&mut bytes)),
        }
        xxhash_rust::xxh3::xxh3_64(&bytes)
    }
}
