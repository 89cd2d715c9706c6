//! Opens and closes the listeners of a node, and keeps them in line with the settings in the metadata log.

use super::connection::Entrance;
use super::listener::accept;
use crate::admission::Admission;
use crate::config::run_time::{self, Values};
use crate::config::{Config, Endpoint};
use crate::listeners::{self, Listeners, Planned};
use crate::node::{ListenerKind, Node, Via};
use crate::race::race;
use broker_core::metadata::{MetadataImage, TopicConfigs};
use broker_env::{Listener, watch};
use broker_security::Gate;
use broker_types::lean::LeanMap;
use broker_wire::records::metadata::ConfigResource;
use std::io;
use std::sync::Arc;

/// Keys and values, as the metadata has them.
type Stored = Vec<(Arc<str>, Arc<str>)>;

struct Socket {
    endpoint: Endpoint,
    /// Dropping it closes the listener and its connections.
    gate: watch::Sender<Arc<Gate>>,
    /// Until it accepts connections. Earlier ones wait, as in Kafka.
    waiting: Option<Box<dyn Listener>>,
}

pub(crate) struct Sockets {
    node: Arc<Node>,
    by_name: LeanMap<String, Socket>,
    for_brokers: Arc<Admission>,
    /// Controllers keep the limits of their files, so that no change cuts off the quorum.
    for_controllers: Arc<Admission>,
    /// The last settings.
    seen: Stored,
    /// They come from the current metadata.
    is_current: bool,
}

impl Sockets {
    /// Binds the listeners of the file, with the changes in the metadata on the disk.
    pub(crate) async fn bind(node: Arc<Node>) -> Result<Self, (Endpoint, io::Error)> {
        let [for_brokers, for_controllers] = [(); 2].map(|()| Admission::new(&node.config.settings));
        for_brokers.leave_files(node.config.open_files);
        for_controllers.leave_files(node.config.open_files);
        let planned = node.security.listeners();
        let mut sockets = Sockets {
            node,
            by_name: LeanMap::new(),
            for_brokers,
            for_controllers,
            seen: Vec::new(),
            is_current: false,
        };
        for one in &planned.all {
            sockets.add(one).await.map_err(|error| (one.endpoint.clone(), error))?;
        }
        if let Some(stored) = sockets.node.security.early.stored() {
            sockets.apply(&stored).await;
        }
        Ok(sockets)
    }

    /// Runs until the node stops.
    pub(crate) async fn run(self, unfenced: watch::Receiver<bool>) {
        let mut stopping = self.node.stopping.clone();
        race(stopping.wait_for(|stop| *stop), self.follow(unfenced)).await;
    }

    async fn follow(mut self, mut unfenced: watch::Receiver<bool>) {
        let mut metadata = self.node.metadata.clone();
        self.open(ListenerKind::Controller);
        let (mut was_unfenced, mut applied) = (false, MetadataImage::new());
        loop {
            was_unfenced |= *unfenced.borrow_and_update();
            let image = metadata.borrow_and_update().clone();
            if was_unfenced || self.node.loaded_image().is_some_and(|loaded| Arc::ptr_eq(&loaded, &image)) {
                let early = (!self.is_current).then(|| self.seen.clone());
                if !self.is_current || !image.configs().ptr_eq(applied.configs()) {
                    self.apply(&image).await;
                    applied = MetadataImage::clone(&image);
                }
                if let Some(early) = early {
                    self.is_current = true;
                    self.node.security.early.end(&image, early != self.seen);
                }
            }
            // Before a broker is unfenced, its metadata may be too old: it would report existing topics as unknown.
            if was_unfenced {
                self.open(ListenerKind::Broker);
            }
            let opens = async { was_unfenced || unfenced.changed().await.is_err() };
            race(or_never(async { metadata.changed().await.is_err() }), or_never(opens)).await;
        }
    }

    async fn apply(&mut self, image: &MetadataImage) {
        let node = self.node.clone();
        self.for_brokers.configure(TopicConfigs::of_broker(image, node.config.node_id, &node.config.given));
        let resources = [ConfigResource::all_brokers(), ConfigResource::broker(node.config.node_id)];
        let stored = resources.iter().filter_map(|resource| image.config(resource)).flatten();
        let stored = stored.filter(|(key, _)| run_time::can_change(key));
        let stored: Stored = stored.map(|(key, value)| (key.clone(), value.clone())).collect();
        // Each record has its own copy of the value. Setting the same path again must read the file again.
        let places = |all: &Stored| all.iter().map(|(_, value)| value.as_ptr()).collect::<Vec<_>>();
        let is_first = !self.is_current;
        if places(&std::mem::replace(&mut self.seen, stored.clone())) == places(&stored) {
            return;
        }
        let mut values: Values = stored.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        for warning in Config::warnings(&values) {
            tracing::warn!("{warning}");
        }
        for (key, value) in values.iter().filter(|(key, _)| run_time::is_custom(key)) {
            tracing::warn!(key = crate::shown_key(key, value), "ignoring an unknown configuration key");
        }
        values.retain(|key, _| run_time::governs_listeners(key));
        let read = Listeners::read(&node.env, &node.config, &values).await;
        // After a start, the stores of the file may be many renewals behind.
        match read.and_then(|new| {
            if is_first { Ok(new) } else { new.check_replaces(&node.security.listeners()).map(|()| new) }
        }) {
            Ok(new) => {
                node.security.set_listeners(new);
                self.follow_plan().await;
            }
            Err(error) => {
                tracing::error!(%error, "cannot apply the listeners that were set at run time; correct them with kafka-configs");
                // The file may admit clients that these settings keep out.
                self.retain(|socket| {
                    let name = &socket.endpoint.name;
                    socket.waiting.is_none()
                        || *name == node.config.inter_broker_listener
                        || node.config.controller_listeners.contains(&socket.endpoint)
                        || !run_time::concern(&values, name)
                });
            }
        }
    }

    async fn follow_plan(&mut self) {
        let planned = self.node.security.listeners();
        self.retain(|socket| planned.all.iter().any(|one| one.endpoint == socket.endpoint));
        for one in &planned.all {
            let Endpoint { name, host, port } = &one.endpoint;
            if let Some(socket) = self.by_name.get(name) {
                socket.gate.send(one.gate.clone());
            } else if let Err(error) = self.add(one).await {
                tracing::error!(listener = name, host, port, %error, "cannot listen");
            }
        }
        let names: Vec<_> = self.by_name.keys().collect();
        tracing::info!(?names, "the listeners have their current settings and certificates");
    }

    async fn add(&mut self, Planned { endpoint, gate }: &Planned) -> io::Result<()> {
        let listener = listeners::bind(&*self.node.env, endpoint).await?;
        let port = listener.local_addr().port();
        self.node.bound.lock().expect("never held across a panic").insert(endpoint.name.clone(), port);
        let socket =
            Socket { endpoint: endpoint.clone(), gate: watch::Sender::new(gate.clone()), waiting: Some(listener) };
        self.by_name.insert(endpoint.name.clone(), socket);
        Ok(())
    }

    fn retain(&mut self, stays: impl Fn(&Socket) -> bool) {
        for (name, _) in self.by_name.extract_if(|_, socket| !stays(socket)) {
            tracing::warn!(listener = name, "closed a listener");
            self.node.bound.lock().expect("never held across a panic").remove(&name);
        }
    }

    /// Lets the waiting listeners of this kind accept connections.
    fn open(&mut self, kind: ListenerKind) {
        let (node, config) = (&self.node, &self.node.config);
        let is_of_controller = kind == ListenerKind::Controller;
        for (name, socket) in &mut self.by_name {
            let is_due = config.controller_listeners.contains(&socket.endpoint) == is_of_controller;
            let Some(listener) = socket.waiting.take_if(|_| is_due) else { continue };
            let entrance = Entrance {
                via: Via::new(config, kind, name),
                gate: socket.gate.subscribe(),
                admission: if is_of_controller { &self.for_controllers } else { &self.for_brokers }.clone(),
                is_exempt: *name == config.inter_broker_listener && config.listeners.len() > 1,
            };
            node.env.go("listener", accept(node.clone(), Arc::new(entrance), listener));
        }
    }
}

/// Waits for `is_over`, and then for ever if it is true.
async fn or_never(is_over: impl Future<Output = bool>) {
    if is_over.await {
        std::future::pending::<()>().await;
    }
}
