//! The listeners that a node should have, with their gates, and how it connects to those of other nodes.

use crate::config::run_time::Values;
use crate::config::{Config, ConfigError, Endpoint, of_listener};
use broker_env::{Env, Listener, SharedEnv};
use broker_security::{Connector, Gate};
use broker_wire::Listener as ListenerKind;
use std::io;
use std::sync::Arc;

const OF_CONTROLLERS: &str = "of the controllers";

pub(crate) struct Planned {
    pub(crate) endpoint: Endpoint,
    pub(crate) gate: Arc<Gate>,
}

/// One state of the settings, with the stores as they were at that moment.
pub(crate) struct Listeners {
    config: Config,
    pub(crate) all: Vec<Planned>,
    pub(crate) to_brokers: Connector,
    pub(crate) to_controllers: Connector,
}

impl Listeners {
    /// `values` were set at run time, and hide those of the file.
    pub(crate) async fn read(env: &SharedEnv, file: &Config, values: &Values) -> Result<Self, ConfigError> {
        let config = file.with_listeners(values)?;
        let to_brokers = Connector::new(env.disk(), config.security.to_brokers.clone()).await;
        let to_brokers = to_brokers.map_err(of_listener(&config.inter_broker_listener))?;
        let to_controllers = to_controllers(env, &config).await?;
        let broker = config.listeners.iter().filter(|_| config.is_broker).map(|one| (ListenerKind::Broker, one));
        let controller = config.controller_listeners.iter().filter(|_| config.is_controller);
        let mut all = Vec::new();
        for (kind, endpoint) in broker.chain(controller.map(|one| (ListenerKind::Controller, one))).collect::<Vec<_>>()
        {
            let gate = Gate::new(env.disk(), kind, &config.security.of_listener(&endpoint.name)).await;
            let gate = Arc::new(gate.map_err(of_listener(&endpoint.name))?);
            all.push(Planned { endpoint: endpoint.clone(), gate });
        }
        Ok(Listeners { config, all, to_brokers, to_controllers })
    }

    pub(crate) fn find(&self, name: &str) -> Option<&Planned> {
        self.all.iter().find(|one| one.endpoint.name == name)
    }

    /// Checks that clients and other nodes can follow the change.
    pub(crate) fn check_replaces(&self, former: &Listeners) -> Result<(), ConfigError> {
        self.config.check_replaces(&former.config)?;
        for Planned { endpoint, gate } in &self.all {
            let old = former.find(&endpoint.name);
            old.map_or(Ok(()), |old| gate.check_replaces(&old.gate)).map_err(of_listener(&endpoint.name))?;
        }
        self.to_brokers.check_replaces(&former.to_brokers).map_err(of_listener(&self.config.inter_broker_listener))?;
        self.to_controllers.check_replaces(&former.to_controllers).map_err(of_listener(OF_CONTROLLERS))
    }
}

pub(crate) async fn to_controllers(env: &SharedEnv, config: &Config) -> Result<Connector, ConfigError> {
    Connector::new(env.disk(), config.security.to_controllers.clone()).await.map_err(of_listener(OF_CONTROLLERS))
}

/// Without a host, listens on all interfaces. If the system has IPv6, one socket serves both families.
pub(crate) async fn bind(env: &dyn Env, Endpoint { host, port, .. }: &Endpoint) -> io::Result<Box<dyn Listener>> {
    match env.network().listen(if host.is_empty() { "::" } else { host }, *port).await {
        Err(error) if host.is_empty() && error.kind() != io::ErrorKind::AddrInUse => {
            env.network().listen("0.0.0.0", *port).await
        }
        bound => bound,
    }
}
