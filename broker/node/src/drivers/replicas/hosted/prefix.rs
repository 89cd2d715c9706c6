//! The part of a replica's log that is only in the object store.

use super::{EPOCHS, Hosted, rows_of};
use crate::storage::{StorageError, entry, write_epoch_checkpoint, write_producer_snapshot};
use broker_core::log::ProducerState;
use broker_core::log::remote::Prefix;
use broker_env::SharedEnv;
use broker_types::Offset;
use std::ops::Range;

/// The offsets of its records; `None` without any.
pub(super) fn offsets_of(prefix: &Prefix) -> Option<Range<Offset>> {
    prefix.epochs.entries().first().map(|first| first.start..prefix.end)
}

impl Hosted {
    /// The replica's epochs below `end`, without producers. `None` if the prefix on the disk has the same offsets. The caller saves it.
    pub(in crate::drivers::replicas) fn take_changed_prefix(&mut self, end: Offset) -> Option<Prefix> {
        let log = self.replica.log();
        let offsets = Some(log.offsets().log_start..end).filter(|offsets| !offsets.is_empty());
        (std::mem::replace(&mut self.saved_prefix, offsets.clone()) != offsets).then(|| {
            let mut epochs = log.epochs().clone();
            epochs.truncate_from_end(end);
            Prefix { epochs, end, producers: ProducerState::default() }
        })
    }

    /// The same for a log that is replaced, so equal offsets can have other records. `None` if neither log has a prefix.
    pub(in crate::drivers::replicas) fn take_new_prefix(&mut self, end: Offset) -> Option<Prefix> {
        self.saved_prefix = self.saved_prefix.as_ref().map(|_| end..end);
        self.take_changed_prefix(end)
    }

    /// Writes the epochs and producers of a log that was just emptied.
    pub(in crate::drivers::replicas) async fn install(
        &mut self,
        env: &SharedEnv,
        prefix: &Prefix,
    ) -> Result<(), StorageError> {
        self.saved_epochs = rows_of(&prefix.epochs);
        write_epoch_checkpoint(env.disk(), &self.log.dir().join(EPOCHS), &self.saved_epochs).await?;
        let producers: Vec<_> = prefix.producers.rows().map(|row| entry(&row)).collect();
        write_producer_snapshot(env.disk(), self.log.dir(), prefix.end, &producers).await
    }
}
