//! `broker start`.

use super::life::{Either, Signals, either, exit_on_panic};
use super::metrics::{self, Counted, Metrics};
use super::{StartArgs, directory, print_line, properties, runtime};
use broker_node::{Broker, Config};
use broker_types::NodeId;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

pub(super) fn run(args: &StartArgs) -> anyhow::Result<ExitCode> {
    serve(properties::check(&properties::read(&args.config, &args.overrides)?)?, args.metrics.as_deref())
}

/// Runs a formatted node until a signal arrives or it fails.
pub(super) fn serve(mut config: Config, metrics_address: Option<&str>) -> anyhow::Result<ExitCode> {
    let begun = Instant::now();
    config.open_files = super::open_files::share(1);
    let _locks = directory::take(&config)?;
    let runtime = runtime()?;
    let env = super::store::env(&runtime, &config)?;
    exit_on_panic();
    runtime.block_on(async {
        let signals = Signals::listen()?;
        let found = either(broker_node::find_voters(&env, &config), signals.received()).await;
        let Either::Left(voters) = found else { return Ok(ExitCode::SUCCESS) };
        config.voters = voters?;
        let node = config.node_id;
        let roles = roles(&config);
        let names = config.listeners.iter().chain(&config.controller_listeners).cloned().collect::<Vec<_>>();
        let mut broker = match metrics_address {
            None => Broker::start(env, Arc::new(broker_types::Silent), config).await?,
            Some(address) => {
                let listener = metrics::bind(address).await?;
                let counts = Arc::new(Metrics::new());
                let broker = Broker::start(env, Arc::new(Counted(counts.clone())), config).await?;
                tokio::spawn(metrics::serve(listener, counts, broker.inspector()));
                broker
            }
        };
        let ready = either(broker.ready(), either(signals.received(), broker.stopped())).await;
        if matches!(ready, Either::Left(())) {
            let ports = broker.bound_ports();
            let listens = names.iter().filter_map(|endpoint| {
                Some(format!("{}://{}:{}", endpoint.name, endpoint.host, ports.get(&endpoint.name)?))
            });
            let listens = listens.collect::<Vec<_>>().join(",");
            print_line(format!("{roles} {node} is ready after {} ms on {listens}", begun.elapsed().as_millis()))?;
        }
        end(&mut broker, &signals, node).await
    })
}

fn roles(config: &Config) -> &'static str {
    match (config.is_broker, config.is_controller) {
        (true, true) => "broker and controller",
        (true, false) => "broker",
        _ => "controller",
    }
}

/// Waits for a failure or a signal. After a signal, the shutdown is clean.
async fn end(broker: &mut Broker, signals: &Signals, node: NodeId) -> anyhow::Result<ExitCode> {
    match either(broker.stopped(), signals.received()).await {
        Either::Left(_) => anyhow::bail!("node {node} failed; see its log"),
        Either::Right(()) => {
            tracing::info!(%node, "controlled shutdown");
            broker.shutdown().await;
            print_line(format!("node {node} has shut down"))?;
            Ok(ExitCode::SUCCESS)
        }
    }
}
