//! Accepts connections within their limits.

use super::connection::{self, Entrance};
use crate::node::Node;
use crate::race::{First, race};
use broker_env::Listener;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Accepts connections until the listener is removed or the node stops.
pub(crate) async fn accept(node: Arc<Node>, entrance: Arc<Entrance>, mut listener: Box<dyn Listener>) {
    let (admission, mut gate) = (&entrance.admission, entrance.gate.clone());
    loop {
        let next = async {
            if !entrance.is_exempt {
                admission.room().await;
            }
            listener.accept().await
        };
        let accepted = match race(gate.wait_for(|_| false), next).await {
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
