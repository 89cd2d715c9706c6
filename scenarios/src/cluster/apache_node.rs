//! One process of Apache Kafka, as a guest on the host of its node.

use super::failures::Situation;
use super::{OBSERVATION, Shared, log_dir, node_name};
use crate::apache::log::Level;
use crate::apache::{Apache, jvm};
use crate::recorder::moment;
use broker_env::{Completion, Connection, SharedEnv};
use broker_types::{Mark, NodeId, Uuid};
use rand_core::Rng;
use sim::{HostId, World};
use sim_guest::{End, Failure, Notice, Program};
use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::oneshot;

/// The kind of the trace's event for a node. Payload: the hash of its calls, bytes and output so far.
const DIGEST: u16 = OBSERVATION + 2;
const SIGTERM: u8 = 15;
/// A longer line of output is broken.
const MAX_LINE_BYTES: usize = 1 << 16;

pub(super) struct Node {
    pub(super) world: World,
    pub(super) shared: Arc<Shared>,
    pub(super) env: SharedEnv,
    pub(super) id: NodeId,
    pub(super) hosts: Arc<BTreeMap<NodeId, HostId>>,
    pub(super) started: sim::SimTime,
}

struct Process<'a> {
    node: &'a Node,
    /// `None` once it was asked to stop.
    stopping: Option<oneshot::Receiver<()>>,
    /// The output since the end of the last line.
    line: Vec<u8>,
}

impl Node {
    fn host(&self) -> HostId {
        self.hosts[&self.id]
    }

    fn now(&self) -> Duration {
        Duration::from_nanos(moment(self.world.now()).0)
    }

    fn situation(&self) -> Situation {
        Situation::now(&self.world, (self.id, self.host()), self.started)
    }

    fn log(&self, line: &str) {
        self.shared.with(|inner| {
            inner.kafka.log(self.now(), self.id, line);
            // The end of the run writes the file again, and reports its errors.
            inner.kafka_log.take_if(|file| inner.kafka.append_last_line(file, node_name).is_err());
        });
    }

    /// Does what `kafka-storage format` does, for the directories that are new.
    fn format(&self, kafka: &Apache, cluster_id: &str, is_controller: bool, directories: &[String]) {
        let (disk, mut ids) = (self.world.disk_snapshot(self.host()), self.env.entropy("format"));
        for (index, directory) in
            directories.iter().enumerate().filter(|(_, one)| disk.len(&format!("{one}/meta.properties")).is_none())
        {
            let id = Uuid::draw(|| ids.next_u64());
            let meta = format!("version=1\ncluster.id={cluster_id}\nnode.id={}\ndirectory.id={id}\n", self.id);
            let others = kafka.defaults.formatted(is_controller, index).clone();
            for (name, content) in [("meta.properties".to_owned(), meta.into())].into_iter().chain(others) {
                self.world.edit_file(self.host(), &format!("{directory}/{name}"), Some(content.into()));
            }
        }
    }

    fn program(&self, kafka: &Apache, properties: BTreeMap<String, String>, directories: &[String]) -> Program {
        let named = |node: &NodeId| (node_name(*node), self.world.ip(self.hosts[node]));
        Program {
            names: self.hosts.keys().filter(|node| **node != self.id).map(named).collect(),
            disk_folders: directories.iter().map(Into::into).collect(),
            ..jvm::program(
                kafka,
                "kafka.Kafka",
                named(&self.id),
                vec![(jvm::SETTINGS.to_owned(), jvm::settings(properties))],
            )
        }
    }

    /// Runs until the process ends. Returns whether it was asked to, and has shut down cleanly.
    pub(super) async fn run(&self, kafka: &Apache, cluster_id: &str, properties: BTreeMap<String, String>) -> bool {
        let directories: Vec<String> =
            (1..).zip(properties["log.dirs"].split(',')).map(|(number, _)| log_dir(number)).collect();
        self.format(kafka, cluster_id, properties["process.roles"].contains("controller"), &directories);
        let (stop, stopping) = oneshot::channel();
        self.shared.with(|inner| inner.stoppers.insert(self.id, stop));
        let mut process = Process { node: self, stopping: Some(stopping), line: Vec::new() };
        let store = properties.get("rsm.config.dir").map(Into::into);
        let (env, mut program) = (self.env.clone(), self.program(kafka, properties, &directories));
        program.empty_folders.extend(store);
        let end = match &kafka.image {
            Some(image) => sim_guest::thaw(env, &program, &mut process, image).await,
            None => sim_guest::run(env, &program, &mut process).await,
        };
        let how = match end {
            End::Exited(code) => format!("exited with code {code}"),
            End::Failed(failure @ Failure::Disk(_)) => format!("did not start: {failure}"),
            End::Failed(failure) => {
                self.shared.give_up(format!("{}: {failure}", node_name(self.id)));
                // That is a limit of the simulation, and no failure of Kafka.
                self.log(&format!("The process was ended: {failure}"));
                return false;
            }
            _ => "was ended by a signal".to_owned(),
        };
        self.log(&format!("The process {how}"));
        if process.stopping.is_some() {
            let situation = self.situation();
            self.shared.failures(|failures| failures.exited(&situation, &how));
            return false;
        }
        let disk = self.world.disk_snapshot(self.host());
        directories.iter().all(|one| disk.len(&format!("{one}/.kafka_cleanshutdown")).is_some())
    }
}

impl sim_guest::Host for Process<'_> {
    fn shared_folder(&mut self) -> Option<sim_guest::SharedFolder> {
        Some(self.node.shared.store_folder.clone())
    }

    fn connect(&mut self, to: SocketAddrV4) -> Option<Completion<Connection>> {
        let Node { world, env, hosts, .. } = self.node;
        let (node, _) = hosts.iter().find(|(_, host)| world.ip(**host) == *to.ip())?;
        Some(env.network().connect(&node_name(*node), to.port()))
    }

    fn output(&mut self, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            if !part.ends_with(b"\n") && self.line.len() < MAX_LINE_BYTES {
                continue;
            }
            let line = String::from_utf8_lossy(&std::mem::take(&mut self.line)).trim_end().to_owned();
            let node = self.node;
            node.log(&line);

            let situation = Level::of(&line).filter(|level| *level != Level::Information).map(|_| node.situation());
            node.shared.failures(|failures| failures.read(node.id, &line, situation));
            if node.shared.failures(|failures| failures.is_full()) {
                node.shared.give_up("the nodes have logged more different failures than the judge keeps".to_owned());
            }
        }
    }

    fn digest(&mut self, hash: u64) {
        self.node.world.record(self.node.host(), DIGEST, &hash.to_le_bytes());
    }

    fn notice(&mut self, notice: Notice) {
        match notice {
            Notice::ForcedSwitch => self.node.shared.with(|inner| inner.kafka.has_forced_switch = true),
            Notice::Limit(_) => self.node.shared.give_up(format!("{}: {notice}", node_name(self.node.id))),
            _ => {}
        }
    }

    fn poll_signal(&mut self, cx: &mut Context<'_>) -> Poll<u8> {
        let is_asked = |stopping: &mut oneshot::Receiver<()>| {
            !stopping.is_terminated() && Pin::new(stopping).poll(cx) == Poll::Ready(Ok(()))
        };
        if self.stopping.take_if(is_asked).is_none() {
            return Poll::Pending;
        }
        let Node { shared, id, .. } = self.node;
        shared.with(|inner| inner.view.mark_at(*id, Mark::ControlledShutdown));
        shared.judge(|judge| judge.node_stopping(*id));
        Poll::Ready(SIGTERM)
    }
}
