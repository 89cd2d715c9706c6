//! Ties the cluster to one store, as `meta.properties` ties a node to its disks (decision 0022).
//!
//! The store has an object with a random name, and the metadata log has that name. An unmounted share and a mistyped prefix look
//! like an empty store, so a broker reads that object back around each copy and deletion.

use super::topic;
use crate::node::Node;
use crate::remote::RemoteError;
use broker_core::metadata::{STORE_ID, TopicConfigs, missing_settings};
use broker_types::Uuid;
use broker_types::lean::LeanSet;
use broker_types::observation::RemoteState;
use rand_core::Rng;
use std::sync::Arc;
use std::time::Duration;

/// Succeeds if this broker can read the cluster's store now, and the list of segments is safe.
pub(super) async fn confirm(node: &Node) -> Result<(), RemoteError> {
    // The first copy of a cluster can be due while its broker still claims the store.
    let id = await_identity(node, node.config.settings.request_timeout).await.ok_or(RemoteError::NoIdentity)?;
    check_settings(node)?;
    let read = node.remote.store.read_identity(id).await;
    read.map_err(
        |error| if error.is_missing() { RemoteError::OtherStore(node.config.tiering.place(), id) } else { error },
    )
}

async fn await_identity(node: &Node, patience: Duration) -> Option<Uuid> {
    let mut metadata = node.metadata.clone();
    let _ = node.env.until(node.env.mono() + patience, metadata.wait_for(|image| image.store_id().is_some())).await;
    node.image().store_id()
}

/// With an earlier release, a client could create or change the topic.
fn check_settings(node: &Node) -> Result<(), RemoteError> {
    let (image, name) = (node.image(), topic::name());
    match missing_settings(name.as_str(), TopicConfigs::new(&image, &name, node.config.node_id, &node.config.given)) {
        missing if missing.is_empty() => Ok(()),
        missing => Err(RemoteError::UnsafeList(missing.join(","))),
    }
}

/// This broker's attempt to make its store that of the cluster.
#[derive(Default)]
pub(super) struct Claim {
    /// The identity that it has written to its store.
    offered: Option<Uuid>,
    /// The segments that it has found beside that identity.
    found: LeanSet<Uuid>,
}

impl Claim {
    /// Returns once the cluster has an identity, and this broker has read it back.
    pub(super) async fn settle(&mut self, node: &Arc<Node>) -> Result<(), RemoteError> {
        if node.image().store_id().is_none() {
            self.adopt(node).await?;
        }
        confirm(node).await?;

        // Another broker was faster.
        match self.offered.filter(|offered| node.image().store_id().is_some_and(|id| id != *offered)) {
            Some(offered) => node.remote.store.delete_identity(offered).await,
            None => Ok(()),
        }
    }

    /// Records the identity of this broker's store, if that has all listed segments.
    async fn adopt(&mut self, node: &Arc<Node>) -> Result<(), RemoteError> {
        let homes = topic::partitions(node)?;
        check_settings(node)?;
        let offered = self.offer(node).await?;
        for home in homes {
            topic::catch_up_with(node, home).await?;
        }

        let (store, catalog) = (&node.remote.store, &node.remote.catalog);
        for log in catalog.partitions().into_iter().map(|partition| catalog.log(partition)) {
            let finished = log.segments().filter(|segment| segment.state == RemoteState::CopyFinished);
            let unseen = finished.filter(|segment| !self.found.contains(&segment.id.id)).cloned().collect();
            store.find_all(unseen, &mut self.found).await.map_err(|cause| RemoteError::NotAdopted {
                store: node.config.tiering.place(),
                offered,
                cause: Box::new(cause),
            })?;
        }

        // The share may have been mounted since the identity was written.
        store.read_identity(offered).await?;
        let recorded = topic::set(node, STORE_ID, &offered.to_string()).await;
        // If another broker was faster, the refusal can arrive before its record.
        if await_identity(node, super::BACKOFF).await.is_some() { Ok(()) } else { recorded }
    }

    /// Writes an identity, unless the store has that of the last attempt. No name is used twice, because two stores could get it.
    async fn offer(&mut self, node: &Node) -> Result<Uuid, RemoteError> {
        if let Some(offered) = self.offered {
            match node.remote.store.read_identity(offered).await {
                Err(error) if error.is_missing() => {}
                read => return read.map(|()| offered),
            }
        }
        let mut ids = node.env.entropy("remote/identity");
        let offered = Uuid::draw(|| ids.next_u64());
        *self = Claim { offered: Some(offered), found: LeanSet::new() };
        node.remote.store.write_identity(offered, &node.config.cluster_id).await.map(|()| offered)
    }
}
