//! Logins before a node has the current metadata.
//!
//! A quorum needs logins, and the current credentials need a quorum. So a node admits others by the newest metadata on its disk.
//! If that turns out to be outdated, all connections from that time are closed.

use broker_core::metadata::MetadataImage;
use broker_wire::records::metadata::UserScramCredentialRecord;
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Default)]
pub(crate) struct EarlyLogins(Mutex<State>);

#[derive(Default)]
struct State {
    /// `None` once the node has the current metadata, and without security.
    stored: Option<Arc<MetadataImage>>,
    /// Each once.
    used: Vec<UserScramCredentialRecord>,
    are_revoked: bool,
}

impl EarlyLogins {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("never held across a panic")
    }

    pub(crate) fn begin(&self, stored: MetadataImage) {
        self.state().stored = Some(Arc::new(stored));
    }

    /// The metadata that was on the disk at the start, while logins are early.
    pub(crate) fn stored(&self) -> Option<Arc<MetadataImage>> {
        self.state().stored.clone()
    }

    /// Finds a credential in the newest metadata. The `initial` ones count only while the node has none.
    pub(crate) fn credential(
        &self,
        replayed: &MetadataImage,
        initial: &[UserScramCredentialRecord],
        user: &str,
        mechanism: i8,
    ) -> Option<UserScramCredentialRecord> {
        let mut state = self.state();
        let image = state.stored.as_deref().filter(|stored| stored.end() > replayed.end()).unwrap_or(replayed);
        let found = match image.metadata_version() {
            Some(_) => find(image, user, mechanism),
            None => initial.iter().rfind(|one| *one.name == *user && one.mechanism == mechanism),
        };
        let found = found?.clone();
        if state.stored.is_some() && !state.used.contains(&found) {
            state.used.push(found.clone());
        }
        Some(found)
    }

    /// The node has the `current` metadata, and its listeners follow it.
    pub(crate) fn end(&self, current: &MetadataImage, have_listeners_changed: bool) {
        let mut state = self.state();
        if state.stored.take().is_some() {
            let is_outdated = |one: &UserScramCredentialRecord| find(current, &one.name, one.mechanism) != Some(one);
            state.are_revoked = have_listeners_changed || std::mem::take(&mut state.used).iter().any(is_outdated);
        }
    }

    pub(crate) fn are_revoked(&self) -> bool {
        self.state().are_revoked
    }
}

fn find<'a>(image: &'a MetadataImage, user: &str, mechanism: i8) -> Option<&'a UserScramCredentialRecord> {
    image.security().credentials().get(&(user.into(), mechanism)).map(|one| &**one)
}
