//! Sets up equivalent nodes in the real world and in a simulated one.

use broker_env::{Disk, Env, Task, TokioEnv};
use sim::{Config, World};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

pub struct Node {
    pub env: Arc<dyn Env>,
    /// The name under which other nodes reach it.
    pub host: String,
    /// The address that it listens on.
    pub bind: String,
    /// An empty directory.
    pub dir: PathBuf,
}

impl Node {
    pub fn disk(&self) -> &dyn Disk {
        self.env.disk()
    }
}

/// Two nodes. The test runs on the client.
pub struct Stage {
    pub client: Node,
    pub server: Node,
}

/// Runs `test` on tokio.
#[expect(clippy::disallowed_methods, reason = "the real world has real folders")]
pub fn in_the_real_world(test: fn(Stage) -> Task) {
    watchdog::watch();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let root = tempfile::tempdir().unwrap();
    let node = |name: &str| {
        let dir = root.path().join(name);
        std::fs::create_dir(&dir).unwrap();
        let env = TokioEnv::new(runtime.handle().clone());
        Node { env, host: "127.0.0.1".into(), bind: "127.0.0.1".into(), dir }
    };
    let stage = Stage { client: node("client"), server: node("server") };
    runtime.block_on(test(stage));
    runtime.shutdown_background();
}

/// Each test runs with these seeds, which lead to different latencies and task orders.
const SEEDS: [u64; 3] = [1, 2, 3];

/// Runs `test` in a simulated world with two hosts.
pub fn in_a_simulated_world(test: fn(Stage) -> Task) {
    for seed in SEEDS {
        let config = Config { time_limit: Some(Duration::from_secs(3600)), ..Config::default() };
        let outcome = sim::run(seed, config, move |world: World| async move {
            let idle = |name: &str| {
                let host = world.add_node(name, Arc::new(|_, _| Box::pin(std::future::pending())));
                world.start(host);
                host
            };
            let (client, server) = (idle("client"), idle("server"));
            let node = |host, name: &str| Node {
                env: world.env(host).expect("its process was started"),
                host: name.to_owned(),
                bind: "0.0.0.0".to_owned(),
                dir: PathBuf::from("/data"),
            };
            let stage = Stage { client: node(client, "client"), server: node(server, "server") };
            let (tell, reported) = oneshot::channel();
            let task = async move {
                for node in [&stage.client, &stage.server] {
                    node.disk().create_dir_all(&node.dir).await.unwrap();
                }
                test(stage).await;
                let _ = tell.send(());
            };
            assert!(world.spawn_on(client, "test", Box::pin(task)));
            // A panic of the test ends its process and is reported there.
            reported.await.is_ok()
        });
        assert!(outcome.expect_clean(), "seed {seed}: the test ended early");
    }
}
