//! How long a broker has run, over all its starts. Unlike the wall clock, it never jumps ahead.

use crate::config::Config;
use crate::node::Node;
use crate::storage::{CounterFile, StorageError};
use broker_core::metadata::TopicConfigs;
use broker_env::SharedEnv;
use broker_types::MonoTime;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone, Copy)]
pub(crate) struct Uptime {
    earlier_ms: i64,
    started: MonoTime,
}

impl Uptime {
    pub(crate) async fn open(env: &SharedEnv, config: &Config) -> Result<(Uptime, CounterFile), StorageError> {
        let file = CounterFile::open(env.disk(), config.metadata_log_dir.join("uptime")).await?;
        Ok((Uptime { earlier_ms: file.get(), started: env.mono() }, file))
    }

    pub(crate) fn ms(self, now: MonoTime) -> i64 {
        self.earlier_ms.saturating_add(now.since(self.started).as_millis() as i64)
    }
}

/// Stores it until the node stops, often enough for the expiry of producers.
pub(crate) async fn run(node: Arc<Node>, mut file: CounterFile) {
    while !*node.stopping.borrow() && file.set(node.uptime.ms(node.env.mono())).await.is_ok() {
        let expiration = TopicConfigs::of_broker(&node.image(), node.config.node_id, &node.config.given)
            .number("producer.id.expiration.ms");
        node.env.sleep(Duration::from_millis((expiration.unsigned_abs() / 16).clamp(100, 5000))).await;
    }
}
