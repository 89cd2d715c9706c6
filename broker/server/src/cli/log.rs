//! Log lines on stderr, each with the id of its node.

use broker_env::{Disk, Env, Network, SharedEnv, Task, Timer};
use broker_types::{MonoTime, NodeId, OneLine, WallTime};
use clap::{Args, ValueEnum};
use std::io::IsTerminal;
use tracing::Instrument;
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::debug_fn;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

#[derive(Args, Debug)]
pub(super) struct LogArgs {
    /// Format of log lines
    #[arg(long, global = true, value_enum, default_value = "text", hide_short_help = true)]
    log_format: LogFormat,
    /// Log filter: off, error, warn, info, debug, trace, or target=level,...
    #[arg(
        long,
        global = true,
        value_name = "FILTER",
        env = "RUST_LOG",
        hide_env_values = true,
        hide_short_help = true
    )]
    log: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum LogFormat {
    /// Plain text
    Text,
    /// One JSON object per line
    Json,
}

impl LogArgs {
    /// Starts logging. Fails if the filter is invalid.
    pub(super) fn init(&self, default: &str) -> anyhow::Result<()> {
        let wanted = self.log.as_deref().filter(|filter| !filter.is_empty()).unwrap_or(default);
        let filter: Targets = wanted.parse().map_err(|error| anyhow::anyhow!("--log {wanted}: {error}"))?;
        let logger = tracing_subscriber::registry().with(filter);
        // The layer would report a closed stderr on stderr, and panic.
        let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).log_internal_errors(false);
        let fields = debug_fn(|out, field, value| match field.name() {
            "message" => write!(out, "{}", OneLine(format_args!("{value:?}"))),
            name => write!(out, "{name}={}", OneLine(format_args!("{value:?}"))),
        });
        match self.log_format {
            LogFormat::Text => {
                logger.with(lines.fmt_fields(fields.delimited(" ")).with_ansi(std::io::stderr().is_terminal())).init();
            }
            LogFormat::Json => logger.with(lines.json().flatten_event(true)).init(),
        }
        Ok(())
    }
}

/// An environment that adds the node's id to the log lines of its tasks, because several nodes share the process.
pub(super) struct NodeEnv {
    world: SharedEnv,
    span: tracing::Span,
}

impl NodeEnv {
    pub(super) fn new(world: SharedEnv, node: NodeId) -> Self {
        NodeEnv { world, span: tracing::error_span!("node", id = %node) }
    }
}

impl Env for NodeEnv {
    fn mono(&self) -> MonoTime {
        self.world.mono()
    }

    fn wall(&self) -> WallTime {
        self.world.wall()
    }

    fn timer(&self, deadline: MonoTime) -> Timer {
        self.world.timer(deadline)
    }

    fn spawn(&self, name: &'static str, task: Task) {
        self.world.spawn(name, Box::pin(task.instrument(self.span.clone())));
    }

    fn entropy(&self, stream: &str) -> rand_chacha::ChaCha8Rng {
        self.world.entropy(stream)
    }

    fn network(&self) -> &dyn Network {
        self.world.network()
    }

    fn objects(&self) -> Option<&dyn broker_env::Objects> {
        self.world.objects()
    }

    fn disk(&self) -> &dyn Disk {
        self.world.disk()
    }
}
