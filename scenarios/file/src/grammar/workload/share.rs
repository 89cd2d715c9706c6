//! The workload of a share group.

use super::{AutoOffsetReset, GroupMembership, GroupProtocol, Isolation};
use crate::{ByteRate, Bytes, DurationRange, Proportion, SimDuration};
use schemars::JsonSchema;
use serde::Serialize;

/// Members of a share group (KIP-932). Once the traffic has ended, they accept every record.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(deny_unknown_fields)]
pub struct ShareConsume {
    /// The topic to read.
    pub topic: String,
    /// The name of the group.
    pub group: String,
    /// The initial number of members.
    #[schemars(default = "members", range(min = 1, max = 1000))]
    pub members: u32,
    /// The time that a member needs for one record.
    #[schemars(default = "processing")]
    pub processing: DurationRange,
    /// The fraction of records that a member releases for redelivery.
    #[schemars(default = "release")]
    pub release: Proportion,
    /// The fraction of the remaining records that a member rejects. The member accepts the rest.
    #[schemars(default = "reject")]
    pub reject: Proportion,
    /// The fraction of polls whose records a member holds for longer than `lock`, renewing the locks in time.
    #[schemars(default = "renew")]
    pub renew: Proportion,
    /// The fraction of polls whose records a member acknowledges only after their locks have expired.
    #[schemars(default = "stall")]
    pub stall: Proportion,
    /// The fraction of polls after which a member moves its session to a new connection.
    #[schemars(default = "reconnect")]
    pub reconnect: Proportion,
    /// `max.poll.records`
    #[schemars(default = "max_records", range(min = 1, max = 10_000))]
    pub max_records: u32,
    /// `share.acquire.mode=record_limit`. Otherwise a poll ends with a whole batch.
    #[schemars(default = "record_limit")]
    pub record_limit: bool,
    /// `share.record.lock.duration.ms`, from 1s to 60s.
    #[schemars(default = "lock")]
    pub lock: SimDuration,
    /// `group.share.session.timeout.ms` of the brokers.
    #[schemars(default = "session_timeout")]
    pub session_timeout: SimDuration,
    /// `share.isolation.level`
    #[schemars(default = "isolation")]
    pub isolation: Isolation,
    /// `share.auto.offset.reset`. By default, the group starts before the first record, as if it were already running.
    #[schemars(default = "auto_offset_reset")]
    pub auto_offset_reset: AutoOffsetReset,
    /// The `consumer_byte_rate` of each member, on each broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota: Option<ByteRate>,
    /// The size of the acquired ranges that a member asks for. By default `max-records`.
    #[schemars(range(min = 1, max = 10_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_size: Option<u32>,
    /// `fetch.min.bytes`. By default 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_min_bytes: Option<Bytes>,
    /// `fetch.max.bytes`. By default 50MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_max_bytes: Option<Bytes>,
    /// `fetch.max.wait.ms`, from 10ms to 1s. By default 500ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_max_wait: Option<SimDuration>,
}

macro_rules! defaults {
    ($($field:ident: $type:ty = $value:expr;)*) => {
        $(fn $field() -> $type { $value })*

        impl ShareConsume {
            /// With the defaults of scenario files.
            #[must_use]
            pub fn of(topic: &str, group: &str) -> Self {
                ShareConsume { topic: topic.to_owned(), group: group.to_owned(), quota: None, batch_size: None,
                    fetch_min_bytes: None, fetch_max_bytes: None, fetch_max_wait: None, $($field: $field(),)* }
            }
        }
    };
}

defaults! {
    members: u32 = 1;
    processing: DurationRange = DurationRange::default();
    release: Proportion = Proportion { ppm: 100_000 };
    reject: Proportion = Proportion { ppm: 20_000 };
    renew: Proportion = Proportion { ppm: 20_000 };
    stall: Proportion = Proportion { ppm: 20_000 };
    reconnect: Proportion = Proportion::default();
    max_records: u32 = 10;
    record_limit: bool = false;
    lock: SimDuration = crate::grammar::timers::LOCK.production;
    session_timeout: SimDuration = super::default_session_timeout();
    isolation: Isolation = Isolation::default();
    auto_offset_reset: AutoOffsetReset = AutoOffsetReset::Earliest;
}

impl ShareConsume {
    pub(super) fn membership(&self) -> GroupMembership {
        GroupMembership {
            members: self.members,
            protocol: GroupProtocol::Share,
            session_timeout: self.session_timeout,
            ..GroupMembership::of(&self.group)
        }
    }
}
