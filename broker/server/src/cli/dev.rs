//! `broker dev`: a complete local cluster in one process.
//!
//! Each node runs as with `broker start`, with its own directory and sockets. They share the process and its threads.

use super::life::{Either, Signals, either, exit_on_panic};
use super::{DevArgs, Format, directory, env, log, print_line, privacy, properties, random_uuid, runtime, scram};
use anyhow::{Context, bail};
use broker_env::SharedEnv;
use broker_node::{Broker, Config};
use broker_security::{Mechanism, ScramKeys, TestListener};
use broker_types::NodeId;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpSocket;

/// The id of the first controller. Brokers start at 1.
const FIRST_CONTROLLER: u16 = 3001;
/// Give up if the cluster is not ready after this time.
const PATIENCE: Duration = Duration::from_secs(60);
/// The files with the settings of clients: a variable for the command, a field of the JSON, and the name.
const CLIENT_FILES: [(&str, &str, &str); 2] = [
    ("KAFKA_CLIENT_PROPERTIES", "client_properties", TestListener::JAVA),
    ("KAFKA_LIBRDKAFKA_CONF", "librdkafka_conf", TestListener::LIBRDKAFKA),
];

/// The listener of clients with `--tls` or `--user`. The brokers then have another one for each other.
struct Secured {
    listener: TestListener,
    internal_ports: Vec<u16>,
}

pub(super) fn run(args: &DevArgs, wanted_id: Option<&str>) -> anyhow::Result<ExitCode> {
    let begun = Instant::now();
    let mut reserved = Vec::new();
    let ports = ports(args, &mut reserved)?;
    let controller_ports = reserve_ports(args.controllers, Ipv4Addr::LOCALHOST, &mut reserved)?;
    let temporary = match &args.dir {
        Some(_) => None,
        None => Some(tempfile::Builder::new().prefix("broker-dev-").tempdir()?),
    };
    let root = match (&temporary, &args.dir) {
        (Some(temporary), _) => temporary.path().to_owned(),
        (None, Some(dir)) => std::path::absolute(dir)?,
        (None, None) => unreachable!("one or the other"),
    };
    std::fs::create_dir_all(&root).with_context(|| format!("cannot create {}", root.display()))?;
    let _lock = directory::lock(&root)?;
    let secured = secure(args, &root, &mut reserved)?;
    if args.tiered {
        std::fs::create_dir_all(root.join("store"))?;
    }
    let mut configs = plan(args, &ports, controller_ports, secured.as_ref(), &root)?;
    let runtime = runtime()?;
    for (user, mechanism) in
        args.users.iter().flat_map(|user| [(user, Mechanism::ScramSha256), (user, Mechanism::ScramSha512)])
    {
        let keys = ScramKeys::of_password(
            mechanism,
            &user.password,
            scram::new_salt(&env(&runtime)),
            *Mechanism::ITERATIONS.start(),
        );
        configs.iter_mut().for_each(|config| config.security.add_credential(&user.name, mechanism, keys.clone()));
    }
    let settings = secured.map(|secured| secured.listener.describe(&root));
    exit_on_panic();
    let cluster_id = wanted_id
        .map(str::to_owned)
        .or(cluster_id(&root, &configs)?)
        .unwrap_or_else(|| random_uuid(&runtime).to_string());
    let envs = configs.iter().map(|config| super::store::env(&runtime, config)).collect::<anyhow::Result<Vec<_>>>()?;
    let code = runtime.block_on(async {
        let signals = Signals::listen()?;
        let mut nodes = Vec::new();
        for (config, env) in configs.into_iter().zip(envs) {
            let env: SharedEnv = Arc::new(log::NodeEnv::new(env, config.node_id));
            config.directories().iter().for_each(|dir| privacy::protect(dir));
            broker_node::format(&env, &config, &cluster_id).await?;
            let node = config.node_id;
            let started = Broker::start(env, Arc::new(broker_types::Silent), config).await;
            nodes.push((node, started.context("try another --port")?));
        }
        drop(reserved);
        live(args, &ports, (&root, settings), nodes, &signals, begun).await
    });
    // Stop all tasks before their directory is removed.
    runtime.shutdown_timeout(Duration::from_secs(5));
    if let Some(temporary) = temporary {
        temporary.close()?;
    }
    code
}

/// Runs the nodes until a signal arrives or one of them fails.
async fn live(
    args: &DevArgs,
    ports: &[u16],
    (root, settings): (&Path, Option<String>),
    mut nodes: Vec<(NodeId, Broker)>,
    signals: &Signals,
    begun: Instant,
) -> anyhow::Result<ExitCode> {
    let ready = async {
        for (_, broker) in &nodes {
            broker.ready().await;
        }
        for (_, broker) in &nodes {
            broker.knows_brokers(usize::from(args.brokers)).await;
        }
    };
    match either(signals.received(), tokio::time::timeout(PATIENCE, ready)).await {
        Either::Left(()) => {}
        Either::Right(Err(_)) => {
            bail!("the cluster is not ready after {} s; run with --log info for details", PATIENCE.as_secs())
        }
        Either::Right(Ok(())) => {}
    }
    let own: &[_] = if args.tiered { &[("remote.storage.enable", "true")] } else { &[] };
    for (name, partitions) in &args.topics {
        let created = nodes
            .iter()
            .find(|(node, _)| node.0 == 1)
            .map(|(_, broker)| broker.create_topic_with(name, *partitions, own));
        if let Some(Err(problem)) = async { Some(created?.await) }.await {
            bail!("--topic {name}: {problem}");
        }
    }
    let servers: Vec<_> = ports.iter().map(|port| format!("localhost:{port}")).collect();
    let servers = servers.join(",");
    describe(args, &servers, root, settings.as_deref(), begun.elapsed())?;
    let files = settings.map(|_| CLIENT_FILES.map(|(variable, _, file)| (variable, root.join(file))));
    let command = async {
        if args.command.is_empty() {
            std::future::pending().await
        } else {
            execute(&args.command, &servers, files.into_iter().flatten()).await
        }
    };
    let mut code = ExitCode::SUCCESS;
    match either(signals.received(), either(first_broken(&nodes), command)).await {
        Either::Left(()) => {}
        Either::Right(Either::Left(node)) => bail!("node {node} failed; run with --log info for details"),
        Either::Right(Either::Right(ended)) => code = ended?,
    }
    // Brokers first, one after the other, so that leaderships can move. Controllers last.
    nodes.sort_by_key(|(node, _)| *node);
    for (_, broker) in &mut nodes {
        broker.shutdown().await;
    }
    if args.format == Format::Text && args.command.is_empty() {
        print_line("the cluster has shut down")?;
    }
    Ok(code)
}

/// Tells people or programs how to use the cluster.
fn describe(args: &DevArgs, servers: &str, root: &Path, settings: Option<&str>, took: Duration) -> anyhow::Result<()> {
    let ready_ms = took.as_millis();
    if args.format == Format::Json {
        let data = root.display().to_string();
        let mut line = serde_json::json!({ "bootstrap_servers": servers, "ready_ms": ready_ms, "data": data });
        for (_, field, file) in CLIENT_FILES.into_iter().filter(|_| settings.is_some()) {
            line[field] = root.join(file).display().to_string().into();
        }
        print_line(line)?;
    } else if args.command.is_empty() {
        print_line(format!(
            "{} and {} are ready after {ready_ms} ms; bootstrap servers: {servers}; data in {}{}",
            count(args.brokers, "broker"),
            count(args.controllers, "controller"),
            root.display(),
            if args.dir.is_some() { "" } else { " (removed at exit)" },
        ))?;
        settings.map_or(Ok(()), print_line)?;
    }
    Ok(())
}

/// Runs a command that uses the cluster. Returns its exit code, or 1 if a signal ended it.
async fn execute(
    command: &[OsString],
    servers: &str,
    files: impl Iterator<Item = (&str, PathBuf)>,
) -> anyhow::Result<ExitCode> {
    let mut process = tokio::process::Command::new(&command[0]);
    process.args(&command[1..]).env("KAFKA_BOOTSTRAP_SERVERS", servers).envs(files).kill_on_drop(true);
    let child = privacy::with_inherited_umask(|| process.spawn());
    let status = child.with_context(|| format!("cannot run {}", command[0].display()))?.wait().await?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Reads `orders:3`.
pub(super) fn topic(text: &str) -> Result<(String, i32), String> {
    let Some((name, partitions)) = text.split_once(':') else { return Ok((text.to_owned(), 1)) };
    match partitions.parse() {
        Ok(partitions) if partitions > 0 => Ok((name.to_owned(), partitions)),
        _ => Err(format!("`{partitions}` is not a number of partitions; expected for example {name}:3")),
    }
}

/// The ports of the brokers, in order.
fn ports(args: &DevArgs, reserved: &mut Vec<TcpSocket>) -> anyhow::Result<Vec<u16>> {
    if args.port == 0 {
        return reserve_ports(args.brokers, args.listen, reserved);
    }
    if u32::from(args.port) + u32::from(args.brokers) > 65536 {
        bail!("--port {}: {} brokers need consecutive ports from there, none above 65535", args.port, args.brokers);
    }
    Ok((0..args.brokers).map(|index| args.port + index).collect())
}

fn count(number: u16, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}

async fn first_broken(nodes: &[(NodeId, Broker)]) -> NodeId {
    let mut waiting: Vec<_> = nodes.iter().map(|(node, broker)| (*node, Box::pin(broker.stopped()))).collect();
    std::future::poll_fn(|cx| {
        for (node, stopped) in &mut waiting {
            if stopped.as_mut().poll(cx).is_ready() {
                return std::task::Poll::Ready(*node);
            }
        }
        std::task::Poll::Pending
    })
    .await
}

/// Writes the files for clients. Only their owner can read them.
fn secure(args: &DevArgs, root: &Path, reserved: &mut Vec<TcpSocket>) -> anyhow::Result<Option<Secured>> {
    if !args.tls && args.users.is_empty() {
        return Ok(None);
    }
    let listener = TestListener::new(args.tls, &args.users, root).map_err(anyhow::Error::msg)?;
    for (name, text) in &listener.files {
        let file = tempfile::NamedTempFile::new_in(root)?;
        std::fs::write(&file, text)?;
        file.persist(root.join(name)).with_context(|| format!("cannot write {name} in {}", root.display()))?;
    }
    Ok(Some(Secured { listener, internal_ports: reserve_ports(args.brokers, Ipv4Addr::LOCALHOST, reserved)? }))
}

/// Returns the configuration of every node, controllers first.
fn plan(
    args: &DevArgs,
    ports: &[u16],
    controller_ports: Vec<u16>,
    secured: Option<&Secured>,
    root: &Path,
) -> anyhow::Result<Vec<Config>> {
    let controllers: Vec<(u16, u16)> =
        (0..args.controllers).map(|index| FIRST_CONTROLLER + index).zip(controller_ports).collect();
    let voters = controllers.iter().map(|(id, port)| format!("{id}@127.0.0.1:{port}")).collect::<Vec<_>>().join(",");
    let ipv6 = TcpListener::bind(SocketAddr::from((Ipv6Addr::LOCALHOST, 0))).is_ok();
    let replicas = args.brokers.min(3).to_string();
    let node = |id: u16, role: &str, listeners: String, advertised: String, dir: PathBuf| {
        let mut properties: BTreeMap<String, String> = BTreeMap::new();
        for (key, value) in [
            ("node.id", id.to_string()),
            ("process.roles", role.to_owned()),
            ("controller.quorum.voters", voters.clone()),
            ("controller.listener.names", "CONTROLLER".to_owned()),
            ("listeners", listeners),
            ("advertised.listeners", advertised),
            ("log.dirs", dir.display().to_string()),
            ("default.replication.factor", replicas.clone()),
            ("offsets.topic.replication.factor", replicas.clone()),
            ("transaction.state.log.replication.factor", replicas.clone()),
            ("share.coordinator.state.topic.replication.factor", replicas.clone()),
            ("transaction.state.log.min.isr", args.brokers.min(2).to_string()),
            ("share.coordinator.state.topic.min.isr", args.brokers.min(2).to_string()),
            // The consumers of an application test should not wait for others.
            ("group.initial.rebalance.delay.ms", "0".to_owned()),
            // A controlled shutdown waits for every other broker's next heartbeat.
            ("broker.heartbeat.interval.ms", "500".to_owned()),
            // Several controllers start with an election, which takes milliseconds on a loopback interface.
            ("controller.quorum.election.timeout.ms", "100".to_owned()),
        ] {
            properties.insert(key.to_owned(), value);
        }
        if let Some(Secured { listener, .. }) = secured {
            let map = format!("CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,{0}_IPV6:{0}", listener.protocol.name());
            properties.insert("listener.security.protocol.map".to_owned(), map);
            properties.insert("inter.broker.listener.name".to_owned(), "INTERNAL".to_owned());
            properties.extend(listener.properties.clone());
        }
        properties::apply_overrides(&mut properties, &args.overrides)?;
        if args.tiered {
            let folder = (!properties.contains_key("rsm.config.url"))
                .then(|| ("rsm.config.dir", root.join("store").display().to_string()));
            let defaults = [
                ("remote.log.storage.system.enable", "true".to_owned()),
                ("remote.log.manager.task.interval.ms", "500".to_owned()),
                ("rlmm.config.remote.log.metadata.topic.num.partitions", "3".to_owned()),
                ("rlmm.config.remote.log.metadata.topic.replication.factor", replicas.clone()),
            ];
            for (key, value) in defaults.into_iter().chain(folder) {
                properties.entry(key.to_owned()).or_insert(value);
            }
        }
        let open_files = super::open_files::share(controllers.len() + ports.len());
        properties::check(&properties).map(|config| Config { open_files, ..config })
    };
    let mut configs = Vec::new();
    for (id, port) in &controllers {
        let listeners = format!("CONTROLLER://127.0.0.1:{port}");
        configs.push(node(*id, "controller", listeners.clone(), listeners, root.join(format!("controller-{id}")))?);
    }
    let name = secured.map_or("PLAINTEXT", |secured| secured.listener.protocol.name());
    for (id, port) in (1..).zip(ports) {
        // Many clients resolve `localhost` to ::1 first, so listen on both addresses. Advertise only the IPv4 address.
        let mut listeners = format!("{name}://{}:{port}", args.listen);
        if ipv6 && args.listen.is_loopback() {
            listeners.push_str(&format!(",{name}_IPV6://[::1]:{port}"));
        }
        let mut advertised = format!("{name}://127.0.0.1:{port}");
        if let Some(secured) = secured {
            let internal = format!(",INTERNAL://127.0.0.1:{}", secured.internal_ports[usize::from(id) - 1]);
            [&mut listeners, &mut advertised].into_iter().for_each(|list| list.push_str(&internal));
        }
        configs.push(node(id, "broker", listeners, advertised, root.join(format!("broker-{id}")))?);
    }
    Ok(configs)
}

/// Returns unused ports for listeners on `listen`. The sockets in `reserved` are bound but do not listen: a node can use
/// their ports, and the kernel assigns them to nobody else.
fn reserve_ports(count: u16, listen: Ipv4Addr, reserved: &mut Vec<TcpSocket>) -> anyhow::Result<Vec<u16>> {
    // Only Linux lets two such sockets have exactly the same address.
    let must_differ = listen.is_unspecified() && !cfg!(target_os = "linux");
    let address = if must_differ { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
    let mut ports = Vec::new();
    for _ in 0..count {
        let socket = TcpSocket::new_v4()?;
        socket.bind((address, 0).into()).context("no free port")?;
        // Only after the bind, so that two processes cannot reserve the same port.
        socket.set_reuseaddr(true)?;
        ports.push(socket.local_addr()?.port());
        reserved.push(socket);
    }
    Ok(ports)
}

/// Returns the id of the cluster in `root`; `None` for an empty directory.
fn cluster_id(root: &Path, configs: &[Config]) -> anyhow::Result<Option<String>> {
    let there = std::fs::read_dir(root)?
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .filter(|name| name.starts_with("controller-"))
        .count();
    let wanted = configs.iter().filter(|config| config.is_controller).count();
    if there != 0 && there != wanted {
        bail!("{} contains a cluster with --controllers {there}; the number cannot change", root.display());
    }
    let meta = configs.iter().map(|config| config.log_dir.join("meta.properties")).find(|meta| meta.exists());
    let Some(meta) = meta else { return Ok(None) };
    let text = std::fs::read_to_string(&meta).with_context(|| format!("cannot read {}", meta.display()))?;
    let id = broker_node::parse_properties(&text).remove("cluster.id");
    Ok(Some(id.with_context(|| format!("{} has no cluster.id", meta.display()))?))
}
