//! Connects one process of the application to the bridge.

use super::network::socket::Dial;
use super::{Arrival, Mailbox};
use crate::{ExternalClients, MAX_CHECK_OUTPUT};
use broker_env::{Completion, Connection, SharedEnv};
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use scenarios_runner::cluster::mailbox::OUTSIDE_PORT;
use scenarios_runner::node_names::node_name;
use scenarios_system::Role;
use scenarios_system::processes::host_names::Directory;
use scenarios_system::processes::owner::{Event, Owner, ResponseBytes};
use scenarios_system::processes::process::keep_end;
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) struct InstanceOwner {
    pub(super) instance: usize,
    pub(super) env: SharedEnv,
    /// The broker behind each port of the loopback interface.
    pub(super) brokers: LeanMap<u16, NodeId>,
    pub(super) directory: Arc<Directory>,
    pub(super) clients: Arc<ExternalClients>,
    pub(super) mailbox: Mailbox,
    /// Whether the process can use the addresses on its loopback interface that the cluster advertises. In Compose,
    /// `localhost:9092` is no broker, so a container knows such an address only after it has reached a broker by name.
    pub(super) knows_cluster: AtomicBool,
}

impl InstanceOwner {
    /// The entries of `kafka.addresses` take the brokers in turn.
    fn broker_at(&self, to: SocketAddrV4) -> Option<NodeId> {
        if to.ip().is_loopback() && self.brokers.contains_key(&to.port()) && self.knows_cluster.load(Ordering::Relaxed)
        {
            return self.brokers.get(&to.port()).copied();
        }
        let turn = self.directory.brokers(self.instance).position(|(_, address)| address == to)?;
        self.knows_cluster.store(true, Ordering::Relaxed);
        self.brokers.values().nth(turn % self.brokers.len()).copied()
    }
}

impl Owner for InstanceOwner {
    fn notify(&self, event: Event) {
        let arrival = match event {
            Event::Listens(port) => Arrival::Listens(self.instance, port),
            Event::Health(result) => Arrival::Health(self.instance, result),
            Event::Lacks(failure) => Arrival::Lacks(self.instance, failure),
        };
        self.mailbox.post(|mail| mail.arrivals.push(arrival));
    }

    fn connect(&self, to: SocketAddrV4) -> Option<Completion<Connection>> {
        let broker = self.broker_at(to)?;
        let (guest, completion) = Completion::pending();
        let connecting = self.env.network().connect(&node_name(broker), OUTSIDE_PORT);
        self.mailbox.post(|mail| mail.dials.push(Dial { instance: self.instance, broker, to, connecting, guest }));
        Some(completion)
    }

    fn takes_output(&self, bytes: &[u8]) -> bool {
        if self.directory.members[self.instance].role != Role::Check {
            return false;
        }
        let mut activity = self.clients.activity();
        keep_end(&mut activity.check_output, bytes, MAX_CHECK_OUTPUT);

        // The rows of the user's tables stay out of the logs.
        let is_dump = self.clients.plan.goal.reads_stores();
        if is_dump && activity.dump.len() as u64 <= self.clients.plan.max_bytes {
            activity.dump.extend_from_slice(bytes);
        }
        is_dump
    }

    fn accepted_http_request(&self, request: Vec<u8>, response: ResponseBytes) {
        let mut activity = self.clients.activity();
        if self.clients.plan.goal.reads_stores() && activity.accepted_bytes <= self.clients.plan.max_bytes {
            activity.accepted_bytes += request.len() as u64;
            activity.accepted_requests.push((self.instance, request, response));
        }
    }
}
