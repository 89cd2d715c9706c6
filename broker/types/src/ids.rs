//! Identifiers.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// `node.id`: the id of a broker or controller. Never negative. On the wire, -1 means `None`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(pub i32);

/// The id of a node that is a broker.
pub type BrokerId = NodeId;

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A 128-bit identifier. Like Kafka, displays 22 characters of URL-safe base64 without padding.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
// With the alignment of `u128`, each id of a partition would take 32 bytes in place of 24.
#[repr(Rust, packed(8))]
pub struct Uuid(pub u128);

const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

impl Uuid {
    /// On the wire, zero means `None`.
    pub const ZERO: Uuid = Uuid(0);
    /// The topic id of `__cluster_metadata` (KIP-595).
    pub const METADATA_TOPIC: Uuid = Uuid(1);

    /// Draws an id from random numbers. Like Kafka's, it is none of the reserved low numbers, and does not start with a
    /// hyphen: tools would take that for an option.
    pub fn draw(mut random: impl FnMut() -> u64) -> Uuid {
        const RESERVED: u128 = 100;
        const HYPHEN: u128 = 62;
        loop {
            let bits = u128::from(random()) << 64 | u128::from(random());
            if bits > RESERVED && bits >> 122 != HYPHEN {
                return Uuid(bits);
            }
        }
    }

    /// Parses Kafka's form of 22 characters.
    #[must_use]
    pub fn parse(text: &str) -> Option<Uuid> {
        if text.len() != 22 {
            return None;
        }
        let mut bits: u128 = 0;
        for (index, byte) in text.bytes().enumerate() {
            let digit = BASE64.iter().position(|b| *b == byte)? as u128;
            if index == 21 {
                // 21 digits have 126 bits. The last digit has two bits and four zero bits of padding.
                if digit & 0xf != 0 {
                    return None;
                }
                bits = (bits << 2) | (digit >> 4);
            } else {
                bits = (bits << 6) | digit;
            }
        }
        Some(Uuid(bits))
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use fmt::Write;
        for index in 0..21 {
            let digit = (self.0 >> (122 - 6 * index)) & 0x3f;
            f.write_char(BASE64[digit as usize] as char)?;
        }
        f.write_char(BASE64[((self.0 & 0x3) << 4) as usize] as char)
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Identifies a topic. A recreated topic has a new id (KIP-516).
pub type TopicId = Uuid;

/// Identifies a log directory of a node (KIP-858). A voter with a new disk has a new id (KIP-853).
pub type DirectoryId = Uuid;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TopicName(pub Arc<str>);

impl TopicName {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TopicName {
    /// The name of the metadata log. It is not a topic of the cluster.
    pub const METADATA: &str = "__cluster_metadata";
    /// The topic that lists the segments in tiered storage. As in Kafka, it does not count as internal.
    pub const REMOTE_METADATA: &str = "__remote_log_metadata";
}

impl TopicName {
    /// Whether brokers keep their own state in this topic. Clients may read it, but not write to it.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        ["__consumer_offsets", "__transaction_state", "__share_group_state"].contains(&self.as_str())
    }
}

impl From<&str> for TopicName {
    fn from(name: &str) -> Self {
        TopicName(name.into())
    }
}

/// `group.id`: the id of a consumer group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GroupId(pub Arc<str>);

/// The id of a member of a consumer group. The coordinator chooses it for classic members, the client since KIP-848.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MemberId(pub Arc<str>);

/// `transactional.id`: identifies a producer across restarts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TransactionalId(pub Arc<str>);

macro_rules! text {
    ($($name:ident)*) => {$(
        impl $name {
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                $name(text.into())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    )*};
}

text! { GroupId MemberId TransactionalId }

impl fmt::Display for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for TopicName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A partition by topic name, as in old protocol versions and in texts for users: `orders-0`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopicPartition {
    pub topic: TopicName,
    /// The index, from 0.
    pub partition: i32,
}

impl TopicPartition {
    #[must_use]
    pub fn new(topic: &str, partition: i32) -> Self {
        TopicPartition { topic: topic.into(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

impl fmt::Debug for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A partition by topic id. A recreated topic of the same name is a different partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopicIdPartition {
    pub topic: TopicId,
    /// The index, from 0.
    pub partition: i32,
}

impl TopicIdPartition {
    /// `__cluster_metadata-0`, the only partition of the metadata log.
    pub const METADATA: TopicIdPartition = TopicIdPartition { topic: Uuid::METADATA_TOPIC, partition: 0 };
}

impl fmt::Display for TopicIdPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

impl fmt::Debug for TopicIdPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Identifies an idempotent or transactional producer (KIP-98). Never negative.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ProducerId(pub i64);

impl fmt::Display for ProducerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drawn_uuid_is_not_reserved_and_does_not_look_like_an_option() {
        let hyphen = 62 << 58;
        assert!(Uuid(u128::from(hyphen) << 64).to_string().starts_with('-'));
        let mut numbers = [hyphen, 7, 0, 100, 0, 101].into_iter();
        assert_eq!(Uuid::draw(|| numbers.next().unwrap()), Uuid(101));
    }

    #[test]
    fn a_displayed_uuid_can_be_parsed() {
        for bits in [0, 1, u128::MAX, 0x0123_4567_89ab_cdef_0011_2233_4455_6677] {
            let text = Uuid(bits).to_string();
            assert_eq!(text.len(), 22);
            assert_eq!(Uuid::parse(&text), Some(Uuid(bits)), "{text}");
        }
        assert_eq!(Uuid(1).to_string(), "AAAAAAAAAAAAAAAAAAAAAQ");
        for wrong in ["", "AAAAAAAAAAAAAAAAAAAAA!", "AAAAAAAAAAAAAAAAAAAAAB", "AAAAAAAAAAAAAAAAAAAAAQ="] {
            assert_eq!(Uuid::parse(wrong), None, "{wrong}");
        }
    }
}
