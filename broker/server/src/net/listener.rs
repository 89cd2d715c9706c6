//! Accepts connections within their limits.

use super::connection::{self, Entrance};
use crate::admission::Admission;
use crate::node::Node;
use crate::race::{First, race};
use broker_core::metadata::TopicConfigs;
use broker_env::Listener;
use broker_env::watch;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Accepts connections from when `open` becomes true until the node stops. Earlier connections wait, as in Kafka.
pub(crate) async fn accept(
    node: Arc<Node>,
    entrance: Arc<Entrance>,
    mut listener: Box<dyn Listener>,
    open: Option<watch::Receiver<bool>>,
) {
    let (admission, mut stopping) = (&entrance.admission, node.stopping.clone());
    if let Some(mut open) = open {
        match race(stopping.wait_for(|stop| *stop), open.wait_for(|open| *open)).await {
            First::Right(Ok(_)) => {}
            First::Left(_) | First::Right(Err(_)) => return,
        }
    }
    loop {
        let next = async {
            if !entrance.is_exempt {
                admission.room().await;
            }
            listener.accept().await
        };
        let accepted = match race(stopping.wait_for(|stop| *stop), next).await {
            First::Left(_) => return,
            First::Right(accepted) => accepted,
        };
        let connection = match accepted {
            Ok(connection) => connection,
            Err(error) => {
                // Probably out of file descriptors. Closing connections will free some.
                tracing::warn!(%error, "accept failed");
                node.env.sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let Some(place) = admission.admit(connection.peer.ip()) else {
            node.counters.connections_refused.fetch_add(1, Ordering::Relaxed);
            continue;
        };
        let (serving, entrance) = (node.clone(), entrance.clone());
        node.env.go("connection", async move {
            let _place = place;
            connection::serve(serving, &entrance, connection).await;
        });
    }
}

/// Applies changes of the limits until the node stops. Controllers keep those of their files, so that no change cuts off the quorum.
pub(crate) async fn follow_limits(node: Arc<Node>, admission: Arc<Admission>) {
    let (mut metadata, mut stopping) = (node.metadata.clone(), node.stopping.clone());
    while let First::Right(Ok(())) = race(stopping.wait_for(|stop| *stop), metadata.changed()).await {
        let image = metadata.borrow_and_update().clone();
        admission.configure(TopicConfigs::of_broker(&image, node.config.node_id, &node.config.given));
    }
}
