//! What tests need of a coordinator beyond its responses and records. None of this is a stable interface.

use super::assignors::Partitions;
use super::timers::Timer;
use super::{GroupCoordinator, Groups};
use broker_types::observation::GroupState;
use broker_types::{GroupId, MemberId, MonoTime, Offset};

impl GroupCoordinator {
    /// The state after all records, whether they are committed or not.
    pub fn latest(&self) -> &Groups {
        self.log.latest()
    }

    /// The offset of the next record.
    pub fn log_end(&self) -> Offset {
        self.log.end()
    }

    /// The latest state of a KIP-848 group.
    pub fn consumer_state(&self, name: &GroupId) -> Option<GroupState> {
        Some(self.consumer_group(name)?.state())
    }

    /// The epoch of a member of a KIP-848 group, and the partitions that it has or must still give up.
    pub fn reserved_for(&self, name: &GroupId, member: &MemberId) -> Option<(i32, Partitions)> {
        let current = self.consumer_group(name)?.current.get(member)?;
        Some((current.epoch, current.all().map(|(partition, _)| *partition).collect()))
    }

    /// The number of regular expressions whose topics a KIP-848 group has stored.
    pub fn resolved_regexes(&self, name: &GroupId) -> Option<usize> {
        Some(self.consumer_group(name)?.own.regexes.len())
    }

    /// The number of unfinished searches for the topics of regular expressions.
    pub fn pending_resolutions(&self) -> usize {
        self.resolutions.len()
    }

    /// Sets the time of the next search for expired offsets.
    pub fn expire_offsets_at(&mut self, at: MonoTime) {
        self.timers.set(Timer::Offsets, at);
    }
}

impl Groups {
    /// The number of groups of all kinds.
    pub fn group_count(&self) -> usize {
        self.groups().len()
    }
}
