//! Stores the partitions of a Metadata response only once in a history. A later equal response refers to the first.

use crate::evidence::history::{History, MetadataRead, Op, OpId, OpKind, PartitionRead};
use broker_types::lean::{LeanMap, LeanSet};
use serde::de::Error;
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::borrow::Cow;
use std::sync::Arc;

/// The distinct lists of partitions that Metadata responses have had.
#[derive(Default)]
pub struct PartitionLists(LeanSet<Arc<[PartitionRead]>>);

impl PartitionLists {
    /// Returns the list that all equal responses share.
    pub fn share(&mut self, partitions: &[PartitionRead]) -> Arc<[PartitionRead]> {
        self.0.get(partitions).cloned().unwrap_or_else(|| {
            let list: Arc<[PartitionRead]> = partitions.into();
            self.0.insert(list.clone());
            list
        })
    }
}

impl History {
    /// The operations as a file has them.
    pub(super) fn stored_ops(&self) -> impl Iterator<Item = Cow<'_, Op>> {
        let mut first = LeanMap::<&[PartitionRead], OpId>::new();
        self.ops.iter().map(move |op| match &op.kind {
            OpKind::Metadata(read) if !read.partitions.is_empty() => {
                let same_as = Some(*first.entry(&read.partitions).or_insert(op.id)).filter(|id| *id != op.id);
                let short = MetadataRead { broker: read.broker, partitions: Arc::default(), same_as };
                same_as.map_or(Cow::Borrowed(op), |_id| Cow::Owned(Op { kind: OpKind::Metadata(short), ..*op }))
            }
            _ => Cow::Borrowed(op),
        })
    }
}

/// The partitions of the Metadata responses that were read so far.
#[derive(Default)]
pub(super) struct EarlierResponses(LeanMap<OpId, Arc<[PartitionRead]>>);

impl EarlierResponses {
    /// Gives the next operation of a file the partitions that it refers to.
    pub(super) fn complete(&mut self, op: &mut Op) -> Result<(), String> {
        let OpKind::Metadata(read) = &mut op.kind else { return Ok(()) };
        match read.same_as.take() {
            None => _ = self.0.insert(op.id, read.partitions.clone()),
            Some(_) if !read.partitions.is_empty() => {
                return Err(format!("operation {} has both `partitions` and `same_as`", op.id.0));
            }
            Some(first) => {
                let unknown =
                    || format!("operation {} repeats {}, but no earlier response has that id", op.id.0, first.0);
                read.partitions = self.0.get(&first).ok_or_else(unknown)?.clone();
            }
        }
        Ok(())
    }
}

struct StoredOps<'a>(&'a History);

impl Serialize for StoredOps<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.stored_ops())
    }
}

impl Serialize for History {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut history = serializer.serialize_struct("History", 1)?;
        history.serialize_field("ops", &StoredOps(self))?;
        history.end()
    }
}

impl<'de> Deserialize<'de> for History {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Stored {
            ops: Vec<Op>,
        }

        let Stored { mut ops } = Stored::deserialize(deserializer)?;
        let mut earlier = EarlierResponses::default();
        ops.iter_mut().try_for_each(|op| earlier.complete(op)).map_err(D::Error::custom)?;
        Ok(History { ops })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Context, Outcome, SessionId, SimTime, read_recording, write_recording};
    use broker_types::{LeaderEpoch, NodeId, TopicIdPartition};

    fn history() -> History {
        let op = |(id, epoch)| {
            let read =
                PartitionRead { partition: TopicIdPartition::METADATA, leader_epoch: LeaderEpoch(epoch), leader: None };
            Op {
                id: OpId(id),
                session: SessionId(1),
                invoked: SimTime(id),
                returned: Some(SimTime(id)),
                outcome: Outcome::Ok,
                kind: OpKind::Metadata(MetadataRead::new(NodeId(1), [read].into())),
            }
        };
        History { ops: (0..).zip([1, 2, 1, 1]).map(op).collect() }
    }

    #[test]
    fn an_unchanged_response_is_written_once_and_read_in_full() {
        let text = write_recording(&Context::default(), &history());
        assert_eq!(text.matches("leader_epoch").count(), 2);
        assert_eq!(read_recording(&text).unwrap().1, history());

        let json = serde_json::to_string(&history()).unwrap();
        assert_eq!(json.matches("leader_epoch").count(), 2);
        assert_eq!(serde_json::from_str::<History>(&json).unwrap(), history());
    }

    #[test]
    fn a_reference_to_an_unknown_response_is_refused() {
        let text = write_recording(&Context::default(), &history()).replace("\"same_as\":0", "\"same_as\":9");
        assert_eq!(
            read_recording(&text).unwrap_err(),
            "line 4: operation 2 repeats 9, but no earlier response has that id"
        );
    }
}
