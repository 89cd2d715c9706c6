//! A runtime that shuts down drops its tasks in any order, while others still run. None of those may spin on a closed channel.

use super::{CLUSTER, CONTROLLER, Cluster, env, in_the_real_world};
use broker_env::{Completion, Disk, Env, Network, Objects, SharedEnv, Task, Timer};
use broker_node::Broker;
use broker_types::{MonoTime, Silent, WallTime};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;

const TIERED: &str = "remote.log.storage.system.enable=true\nrlmm.config.remote.log.metadata.topic.num.partitions=1\n\
    rlmm.config.remote.log.metadata.topic.replication.factor=1\nrlmm.config.remote.log.metadata.topic.min.isr=1";

/// The real world with a list of its tasks, and with an object store that is down.
struct Listed {
    world: SharedEnv,
    tasks: Mutex<BTreeMap<&'static str, Vec<JoinHandle<()>>>>,
}

impl Env for Listed {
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
        let task = tokio::spawn(task);
        self.tasks.lock().unwrap().entry(name).or_default().push(task);
    }

    fn entropy(&self, stream: &str) -> rand_chacha::ChaCha8Rng {
        self.world.entropy(stream)
    }

    fn network(&self) -> &dyn Network {
        self.world.network()
    }

    fn disk(&self) -> &dyn Disk {
        self.world.disk()
    }

    fn objects(&self) -> Option<&dyn Objects> {
        Some(self)
    }
}

impl Objects for Listed {
    fn put(&self, _: &str, _: u64, _: tokio::sync::mpsc::Receiver<Bytes>) -> Completion<()> {
        Completion::ready(Err(ErrorKind::TimedOut.into()))
    }

    fn get(&self, _: &str, _: std::ops::Range<u64>) -> Completion<Bytes> {
        Completion::ready(Err(ErrorKind::TimedOut.into()))
    }

    fn delete(&self, _: &str) -> Completion<()> {
        Completion::ready(Err(ErrorKind::TimedOut.into()))
    }
}

/// Starts a cluster, and drops its tasks with this name. Returns the names of the others.
async fn drop_first(name: &str) -> BTreeSet<&'static str> {
    let (mut cluster, listed) = (Cluster::new(), Arc::new(Listed { world: env(), tasks: Mutex::default() }));
    for id in [CONTROLLER, 1] {
        let (env, config): (SharedEnv, _) = (listed.clone(), cluster.config_with(id, TIERED));
        broker_node::format(&env, &config, CLUSTER).await.unwrap();
        cluster.add(id, Broker::start(env, Arc::new(Silent), config).await.unwrap());
    }
    let broker = &cluster.nodes[&1];
    broker.ready().await;
    for topic in ["__consumer_offsets", "__remote_log_metadata"] {
        broker.create_topic(topic, 1).await.unwrap();
    }

    let dropped = listed.tasks.lock().unwrap().remove(name).unwrap_or_default();
    for task in dropped {
        task.abort();
        let _ = task.await;
    }
    // The runtime has one thread, so this ends only if each task that was woken waits again.
    tokio::time::sleep(Duration::from_millis(10)).await;
    listed.tasks.lock().unwrap().keys().copied().collect()
}

#[test]
fn no_task_spins_after_another_one_was_dropped() {
    let without = |name| {
        watchdog::watch();
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(drop_first(name))
    };
    let others = without("quorum");
    assert!(others.is_superset(&["groups", "lifecycle", "remote-metadata-reader"].into()), "{others:?}");
    others.into_iter().for_each(|name| _ = without(name));
}

#[test]
fn a_test_whose_runtime_cannot_shut_down_fails_with_its_name() {
    const HANGS: &str = "TEST_HANGS";
    if std::env::var_os(HANGS).is_some() {
        return in_the_real_world(async {
            let (start, started) = tokio::sync::oneshot::channel();
            tokio::spawn(async {
                start.send(()).unwrap();
                std::thread::sleep(Duration::MAX);
            });
            started.await.unwrap();
            watchdog::watch_for(Duration::from_millis(100));
        });
    }

    let name = std::thread::current().name().unwrap().to_owned();
    let mut this_test = watchdog::command(std::env::current_exe().unwrap());
    let output = this_test.args(["--exact", &name]).env(HANGS, "1").output().unwrap();
    assert_eq!(output.status.code(), Some(101));
    assert!(String::from_utf8_lossy(&output.stderr).contains(&format!("test {name} ... FAILED")), "{output:?}");
}
