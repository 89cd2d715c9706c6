//! Configurations that were written for Kafka and for its container image.

use super::operation::{Running, ask};
use super::ports::Reserved;
use super::{properties, said};
use broker_node::{Config, decode_properties, parse_properties};
use broker_wire::messages::{DescribeClusterRequest, DescribeClusterResponse};
use broker_wire::{Request, Response};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

const PROVIDERS: &str = "config.providers=env, file,dir
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.env.param.allowlist.pattern=RACK|MY_\\\\w+
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.file.param.allowed.paths=secrets
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
";

/// A folder with a `server.properties` that has no `controller.quorum.voters`.
struct Node {
    dir: tempfile::TempDir,
    ports: [Reserved; 2],
}

impl Node {
    fn new(more: &str) -> Node {
        let node = Node { dir: tempfile::tempdir().unwrap(), ports: [0, 0].map(|any| Reserved::new(any).unwrap()) };
        properties(node.dir.path(), &format!("controller.quorum.voters=\nlisteners={}\n{more}", node.listeners()));
        node
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.ports[0].port())
    }

    fn controller(&self) -> String {
        format!("127.0.0.1:{}", self.ports[1].port())
    }

    fn listeners(&self) -> String {
        format!("PLAINTEXT://{},CONTROLLER://{}", self.address(), self.controller())
    }

    fn command(&self, words: &str) -> Command {
        let mut command = watchdog::command(env!("CARGO_BIN_EXE_broker"));
        command.args(words.split_whitespace()).current_dir(&self.dir).env_clear();
        command
    }

    fn with_file(&self, words: &str) -> Command {
        self.command(&format!("{words} -c server.properties"))
    }

    fn format(&self, options: &str) {
        let output = self.with_file(&format!("format {options}")).output().unwrap();
        assert!(output.status.success(), "{}", said(&output));
    }

    fn cluster(&self) -> DescribeClusterResponse {
        match ask(&self.address(), &Request::DescribeCluster(DescribeClusterRequest::default())) {
            Response::DescribeCluster(body) => body,
            other => panic!("{other:?}"),
        }
    }
}

fn ready(command: &mut Command) -> Running {
    let mut running = Running(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(running.0.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains(" ready after ")), "{command:?}");
    running
}

/// Its stdout is closed by now, so the last line cannot be printed.
fn stop(mut running: Running) {
    rustix::process::kill_process(rustix::process::Pid::from_child(&running.0), rustix::process::Signal::TERM).unwrap();
    assert_eq!(running.0.wait().unwrap().code(), Some(0));
}

fn refused(command: &mut Command, expected: &str) -> String {
    let output = command.output().unwrap();
    assert!(matches!(output.status.code(), Some(1 | 2)) && said(&output).contains(expected), "{command:?}: {output:?}");
    said(&output)
}

#[test]
fn files_have_the_syntax_of_java() {
    for (file, key, value) in [
        (&br"a=h\://x\:1"[..], "a", "h://x:1"),
        (b"a b=c", "a", "b=c"),
        (b"\x0c a\t: = b ", "a", "= b"),
        (br"a\ b\=c=\u00e9\tx\uD83D\uDE00", "a b=c", "\u{e9}\tx\u{1f600}"),
        (b"# f\xfcr \\\ra=\xfc\r", "a", "\u{fc}"),
        (b"\xef\xbb\xbfa=\xc3\xbc", "a", "\u{fc}"),
        (b"a=b\\\\\n!c", "a", "b\\"),
        (b"a=b\\\r\n  #c\\", "a", "b#c"),
        (b"a", "a", ""),
        (b"# C:\\users\na=b", "a", "b"),
        (b"\xff\xfea\0=\0\xfc\0\r\0\n\0", "a", "\u{fc}"),
    ] {
        assert_eq!(decode_properties(file), Ok([(key.to_owned(), value.to_owned())].into()));
    }
    assert_eq!(decode_properties(br"log.dirs=C:\users").unwrap_err().key, "log.dirs");
    assert!(decode_properties(b"a\0=\0").unwrap_err().problem.contains("UTF-16"));
}

#[test]
fn values_are_read_as_kafka_reads_them() {
    let text = "node.id=1\nprocess.roles=broker, controller\ncontroller.listener.names=ctl\nlog.dirs=/a,\n\
        listeners=OUT://:1, PLAINTEXT://:2, CTL://:3,\nadvertised.listeners=out://a:1,plaintext://b:2,Ctl://c:4\n\
        group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor";
    let config = Config::from_properties(&parse_properties(text)).unwrap().config;
    assert_eq!(config.advertised_listeners.iter().map(|one| &one.name).collect::<Vec<_>>(), ["OUT", "PLAINTEXT"]);
    assert_eq!(config.inter_broker_listener, "PLAINTEXT");
    assert_eq!(config.own_voter.map(|own| (own.host, own.port)), Some(("c".to_owned(), 4)));
    assert_eq!(config.settings.group_consumer_assignors, ["range"]);
    assert_eq!(config.log_dir.to_str(), Some("/a"));
}

#[test]
fn a_standalone_node_keeps_its_cluster_id_and_its_voter() {
    for id in ["LocalClusterForTests01", "-short=="] {
        let node = Node::new("connections.max.idle.ms=-1");
        node.format(&format!("-t {id} --standalone"));
        let running = ready(&mut node.with_file("start"));
        assert_eq!(node.cluster().cluster_id.as_str(), id);
        stop(running);
        let voters = format!("controller.quorum.voters=1@{},2@{}", node.controller(), node.address());
        refused(node.with_file("start").args(["--override", &voters]), "formatted with other voters");
    }
}

#[test]
fn a_broker_finds_the_initial_controllers_through_one_bootstrap_server() {
    let controllers = [1, 2, 3].map(|id| Node::new(&format!("node.id={id}\nprocess.roles=controller")));
    let voters = controllers.iter().zip(1..).map(|(node, id)| format!("{id}@{}:{id:A<22}", node.controller()));
    let options = format!("-t ours --initial-controllers {}", voters.collect::<Vec<_>>().join(","));
    let start = |node: &Node| {
        node.format(&options);
        ready(&mut node.with_file("start"))
    };
    let _running = controllers.each_ref().map(start);
    let down = Node::new("");
    let servers = format!("controller.quorum.bootstrap.servers={},{}", down.controller(), controllers[2].controller());
    let [broker, stranger] = [4, 5].map(|id| Node::new(&format!("node.id={id}\nprocess.roles=broker\n{servers}")));
    broker.format("-t ours --no-initial-controllers");
    let _broker = ready(&mut broker.with_file("start"));
    assert_eq!(broker.cluster().cluster_id.as_str(), "ours");
    stranger.format("-t theirs");
    refused(&mut stranger.with_file("start"), "belongs to cluster \"ours\"");
}

#[test]
fn a_controller_joins_the_voters_by_itself() {
    let first = Node::new("process.roles=controller");
    first.format("-t ours --standalone");
    let _first = ready(&mut first.with_file("start"));
    let servers = format!("controller.quorum.bootstrap.servers={}", first.controller());
    let more = format!("node.id=2\nprocess.roles=controller\ncontroller.quorum.auto.join.enable=true\n{servers}");
    let second = Node::new(&more);
    second.format("-t ours --no-initial-controllers");
    let _second = ready(&mut second.with_file("start"));
    // It stores the voters once they are committed.
    let has_joined = |_: &u32| {
        std::thread::sleep(std::time::Duration::from_millis(100));
        let stored = std::fs::read_to_string(second.dir.path().join("data/initial-voters")).unwrap();
        stored.contains(&format!("voters=1@{},2@{}", first.controller(), second.controller()))
    };
    assert!((0..1200).find(has_joined).is_some());
}

#[test]
fn format_names_what_to_change_and_formats_nothing() {
    let large = "#".repeat(1 << 20);
    for (more, options, expected) in [
        ("", "", "with --standalone, --initial-controllers or"),
        ("controller.quorum.bootstrap.servers=", "-N", "controller.quorum.bootstrap.servers"),
        ("", "-s -N", "cannot be used with"),
        ("", "-I 1@a:1", "expected ID@HOST:PORT:DIRECTORY"),
        ("", "-I 2@[::1]:1:vPeOCWypqUOSepEvx0cbog", "must list node 1"),
        ("controller.quorum.voters=1@a:1", "-s", "already lists the voters"),
        ("process.roles=\nzookeeper.connect=a:1", "", "for ZooKeeper mode"),
        ("config.providers=vault", "-s", "config.providers.vault.class: expected"),
        (&large, "-s", "larger than the limit of 1 MiB"),
    ] {
        let node = Node::new(more);
        refused(&mut node.with_file(&format!("format -t x {options}")), expected);
        assert!(!node.dir.path().join("data/meta.properties").exists());
    }
}

#[test]
fn providers_replace_variables_and_their_values_are_not_logged() {
    let rack = "${env:RACK}-${file:secrets:row}-${dir:.:slot}-${env:MY_UNSET}";
    let node = Node::new(&format!("{PROVIDERS}broker.rack={rack}\nplugin.password=${{env:RACK}}"));
    let path = |name: &str| node.dir.path().join(name);
    std::fs::write(path("secrets"), "row = 7").unwrap();
    std::fs::write(path("slot"), "9").unwrap();
    node.format("-t x -s");
    let log = std::fs::File::create(path("log")).unwrap();
    let running = ready(node.with_file("start --log trace").env("RACK", "sesame").stderr(log));
    let described = (0..6000).find_map(|_| {
        std::thread::sleep(std::time::Duration::from_millis(10));
        node.cluster().brokers.pop()
    });
    assert_eq!(described.unwrap().rack.unwrap().as_str(), "sesame-7-9-${env:MY_UNSET}");
    stop(running);
    let log = std::fs::read_to_string(path("log")).unwrap();
    assert!(log.contains("stays as written") && !log.contains("sesame"), "{log}");

    let start = |setting: &str| node.with_file(&format!("start --override {setting}"));
    for key in ["num.partitions", "min.insync.replicas", "listeners", "process.roles", "delegation.token.secret.key"] {
        let error = refused(start(&format!("{key}=${{env:RACK}}")).env("RACK", "sesame`; sesame,b"), key);
        assert!(!error.contains("sesame"), "{error}");
    }
    refused(&mut node.with_file("start"), "plugin.password: a variable has no value");
    refused(&mut start("broker.rack=${env:RACKS}"), "does not match allowlist.pattern");
    refused(&mut start("broker.rack=${file:slot:a}"), "outside allowed.paths");
}

#[test]
fn the_container_formats_once_and_runs_the_node_of_its_variables() {
    let node = Node::new("");
    let mut command = node.command("container");
    command.env("KAFKA_LISTENERS", node.listeners());
    command.env("KAFKA_CONTROLLER_QUORUM_VOTERS", format!("7@{}", node.controller())).envs([
        ("CLUSTER_ID", "compose"),
        ("KAFKA_NODE_ID", "7"),
        ("KAFKA_PROCESS_ROLES", "broker,controller"),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_LOG_DIRS", "data"),
        ("KAFKA_HEAP_OPTS", "-Xmx1G"),
        ("KAFKA_A_B__C___D", "1"),
    ]);
    for _ in 0..2 {
        let running = ready(&mut command);
        assert_eq!(node.cluster().cluster_id.as_str(), "compose");
        stop(running);
    }
    // The variables override the file, which has another node id.
    command.env_remove("KAFKA_PROCESS_ROLES").args(["-c", "server.properties"]);
    let log = refused(command.env("CLUSTER_ID", "other"), "already formatted for node 7 of cluster compose");
    assert!(log.contains("a.b_c-d") && !log.contains("heap"), "{log}");
}

#[test]
fn without_a_node_the_container_runs_a_local_cluster() {
    let node = Node::new("");
    let mut command = node.command("container -- --listen 127.0.0.1 --port 0 --dir data");
    stop(ready(&mut command));
    assert!(node.dir.path().join("data/broker-3").is_dir());
    refused(command.env("KAFKA_NUM_PARTITIONS", "0"), "num.partitions: invalid value");
    refused(command.env("KAFKA_CFG_NODE_ID", "0"), "remove CFG_");
}

#[test]
fn closed_pipes_change_no_exit_code() {
    let node = Node::new("unknown.key=1");
    for (words, code) in [
        ("random-uuid", 0),
        ("format -t x -s -c server.properties", 0),
        ("start -c missing", 1),
        ("dev --brokers 1 --port 0 --format json --log info -- /bin/sh -c :", 0),
    ] {
        let closed = || std::io::pipe().unwrap().1;
        assert_eq!(
            node.command(words).stdout(closed()).stderr(closed()).status().unwrap().code(),
            Some(code),
            "{words}"
        );
    }
}
