//! Decisions of the active controller, reported when their records are committed.

use super::Ids;
use crate::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionEpoch, TopicId, TopicIdPartition, TopicName};
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct BrokerRegistered {
    pub broker: BrokerId,
    pub broker_epoch: BrokerEpoch,
}

impl fmt::Display for BrokerRegistered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} registered with epoch {}", self.broker, self.broker_epoch)
    }
}

/// A broker was fenced.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct BrokerFenced {
    pub broker: BrokerId,
    /// The epoch of the fenced registration.
    pub broker_epoch: BrokerEpoch,
}

impl fmt::Display for BrokerFenced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} fenced, epoch {}", self.broker, self.broker_epoch)
    }
}

/// A broker was unfenced.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct BrokerUnfenced {
    pub broker: BrokerId,
    /// The epoch of its registration.
    pub broker_epoch: BrokerEpoch,
}

impl fmt::Display for BrokerUnfenced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} unfenced, epoch {}", self.broker, self.broker_epoch)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct BrokerUnregistered {
    pub broker: BrokerId,
}

impl fmt::Display for BrokerUnregistered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} unregistered", self.broker)
    }
}

/// A broker started a controlled shutdown.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct BrokerShuttingDown {
    pub broker: BrokerId,
    /// The epoch of its registration.
    pub broker_epoch: BrokerEpoch,
}

impl fmt::Display for BrokerShuttingDown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} is shutting down, epoch {}", self.broker, self.broker_epoch)
    }
}

/// The controller answered a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ControllerAnswered {
    /// End of the metadata that the answer is based on, exclusive.
    pub until: Offset,
}

impl fmt::Display for ControllerAnswered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "controller answered with the metadata up to offset {}", self.until)
    }
}

/// A feature got another level (KIP-584).
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct FeatureChanged {
    pub name: Box<str>,
    /// 0 if the feature is off.
    pub level: i16,
}

impl FeatureChanged {
    /// The name of the feature for eligible leader replicas (KIP-966).
    pub const ELIGIBLE_LEADERS: &str = "eligible.leader.replicas.version";
}

impl fmt::Display for FeatureChanged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "feature {} has level {}", self.name, self.level)
    }
}

/// A setting of a topic or a broker changed (KIP-226). Without either, it is that of all brokers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct ConfigChanged {
    pub topic: Option<TopicName>,
    pub broker: Option<BrokerId>,
    pub key: Box<str>,
    /// `None` if the default applies again.
    pub value: Option<Box<str>>,
}

impl fmt::Display for ConfigChanged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.topic, self.broker) {
            (Some(topic), _) => write!(f, "{} of topic {topic}", self.key)?,
            (None, Some(broker)) => write!(f, "{} of broker {broker}", self.key)?,
            (None, None) => write!(f, "{} of all brokers", self.key)?,
        }
        write!(f, " is {}", self.value.as_deref().unwrap_or("the default").escape_debug())
    }
}

/// A topic was created.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct TopicCreated {
    /// The topic's id. A topic that is deleted and created again gets a new one.
    pub topic: TopicId,
    pub name: TopicName,
}

impl fmt::Display for TopicCreated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topic {} created, id {}", self.name, self.topic)
    }
}

/// A topic was deleted.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct TopicDeleted {
    pub topic: TopicId,
}

impl fmt::Display for TopicDeleted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topic with id {} deleted", self.topic)
    }
}

/// A partition's registration was created or changed.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct PartitionChanged {
    pub partition: TopicIdPartition,
    /// The leader; `None` while the partition has none.
    pub leader: Option<BrokerId>,
    pub leader_epoch: LeaderEpoch,
    /// The epoch of the registration.
    pub partition_epoch: PartitionEpoch,
    pub isr: Box<[BrokerId]>,
    /// All replicas, in assignment order.
    pub replicas: Box<[BrokerId]>,
    /// Replicas that a reassignment adds; also in `replicas`.
    pub adding: Box<[BrokerId]>,
    /// Replicas that a reassignment removes; also in `replicas`.
    pub removing: Box<[BrokerId]>,
    /// Eligible leader replicas (KIP-966).
    pub elr: Box<[BrokerId]>,
    /// While the ISR is empty: the last leader, which leads again if no replica is eligible (KIP-966).
    pub last_known_elr: Box<[BrokerId]>,
    /// The leader was neither in the former ISR nor eligible.
    pub unclean: bool,
}

impl fmt::Display for PartitionChanged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.leader {
            Some(leader) => write!(f, "leader is broker {leader}")?,
            None => f.write_str("no leader")?,
        }
        let unclean = if self.unclean { " (unclean election)" } else { "" };
        write!(
            f,
            "{unclean}, epoch {}, partition epoch {}, ISR {}, replicas {}",
            self.leader_epoch,
            self.partition_epoch,
            Ids(&self.isr),
            Ids(&self.replicas)
        )?;
        for (what, ids) in [
            ("adding", &self.adding),
            ("removing", &self.removing),
            ("ELR", &self.elr),
            ("last known ELR", &self.last_known_elr),
        ] {
            if !ids.is_empty() {
                write!(f, ", {what} {}", Ids(ids))?;
            }
        }
        Ok(())
    }
}
