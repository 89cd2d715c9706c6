//! How long a broker has run, over all its starts. Unlike the wall clock, it never jumps ahead.

use crate::config::Config;
use crate::storage::{CounterFile, StorageError};
use broker_env::SharedEnv;
use broker_types::MonoTime;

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
