//! Stores the broker's uptime until the node stops, often enough for the expiry of producers.

use crate::node::Node;
use crate::storage::CounterFile;
use broker_core::metadata::TopicConfigs;
use std::sync::Arc;
use std::time::Duration;

pub(crate) async fn run(node: Arc<Node>, mut file: CounterFile) {
    while !*node.stopping.borrow() && file.set(node.uptime.ms(node.env.mono())).await.is_ok() {
        let expiration = TopicConfigs::of_broker(&node.image(), node.config.node_id, &node.config.given)
            .number("producer.id.expiration.ms");
        node.env.sleep(Duration::from_millis((expiration.unsigned_abs() / 16).clamp(100, 5000))).await;
    }
}
