//! Answers questions about offsets. Searches by time run in a task of their own.

use super::{Answer, Replicas};
use crate::drivers::remote;
use crate::mailbox::replicas::{ListedOffset, OffsetAnswer};
use crate::node::Node;
use crate::remote::Span;
use crate::storage::TimeSearch;
use broker_core::partition::{Input, OffsetQuery, OffsetRequest};
use broker_types::{ErrorCode, MonoTime, Offset, TopicIdPartition};
use std::time::Duration;
use tokio::sync::oneshot;

/// The answer to one offset request, or the search that finds it.
pub(super) enum FoundOffset {
    Known(OffsetAnswer),
    /// As in [`broker_core::partition::Output::SearchTimestamp`].
    Search {
        search: TimeSearch,
        remote: Option<Box<(TopicIdPartition, Span)>>,
        below: Offset,
        otherwise: Option<ErrorCode>,
    },
}

impl Replicas {
    pub(super) fn find_offsets(
        &mut self,
        requests: Vec<(TopicIdPartition, OffsetRequest)>,
        timeout: Duration,
        reply: oneshot::Sender<Vec<OffsetAnswer>>,
    ) {
        let mut found = Vec::with_capacity(requests.len());
        for (partition, request) in requests {
            if !self.partitions.contains(partition) {
                found.push(FoundOffset::Known(Err(self.partitions.absent_in(partition, request.current_leader_epoch))));
            } else if let Some(Answer::Offset(answer)) = self.drive(partition, Input::Offset(request)) {
                found.push(match (answer, request.query) {
                    (FoundOffset::Known(Ok(None)), OffsetQuery::Tiered | OffsetQuery::PendingUpload) => {
                        FoundOffset::Known(Ok(self.tiered_offset(partition, request.query)))
                    }
                    (answer, _) => answer,
                });
            }
        }
        if found.iter().any(|found| matches!(found, FoundOffset::Search { .. })) {
            let own = Duration::from_millis(
                remote::setting(&self.node, "remote.list.offsets.request.timeout.ms").unsigned_abs(),
            );
            let (node, deadline) =
                (self.node.clone(), self.node.env.mono() + if timeout.is_zero() { own } else { timeout });
            // Searches read old data from disk, which takes long.
            self.node.env.go("search-by-time", async move {
                let mut answers = Vec::with_capacity(found.len());
                for found in found {
                    answers.push(found.answer(&node, deadline).await);
                }
                let _ = reply.send(answers);
            });
            return;
        }
        let known = found.into_iter().filter_map(|found| match found {
            FoundOffset::Known(answer) => Some(answer),
            FoundOffset::Search { .. } => None,
        });
        let _ = reply.send(known.collect());
    }
}

impl FoundOffset {
    async fn answer(self, node: &Node, deadline: MonoTime) -> OffsetAnswer {
        let (search, remote, below, otherwise) = match self {
            FoundOffset::Known(answer) => return answer,
            FoundOffset::Search { search, remote, below, otherwise } => (search, remote, below, otherwise),
        };
        let hit = match remote.as_deref() {
            None => search.run().await.map_err(|error| error.code()),
            Some((partition, span)) => {
                let both = Box::pin(remote::reads::search(node, *partition, span, search));
                node.env.until(deadline, both).await.unwrap_or(Err(ErrorCode::RequestTimedOut))
            }
        };
        match hit? {
            Some(hit) if hit.offset < below => Ok(Some(ListedOffset {
                timestamp: Some(hit.timestamp),
                offset: hit.offset,
                leader_epoch: hit.leader_epoch,
            })),
            _ => otherwise.map_or(Ok(None), Err),
        }
    }
}
