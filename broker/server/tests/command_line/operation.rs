//! The program in its surroundings: configuration files, limits of the process, and scrapers of metrics.

use super::ports::Reserved;
use super::{broker, properties, said};
use broker_wire::messages::convert::text;
use broker_wire::messages::{
    ConsumerGroupHeartbeatRequest, FindCoordinatorRequest, InitProducerIdRequest, TransactionalId,
};
use broker_wire::{Request, Response, decode_response, encode_request};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

const CLUSTER: &str = "vPeOCWypqUOSepEvx0cbog";

/// A process that is killed when the test ends.
pub(super) struct Running(pub(super) Child);

impl Running {
    /// Starts `broker` with a soft limit of 256 open files. Returns its first line.
    pub(super) fn start(args: &[&str]) -> (Running, String) {
        Running::limited("-Sn 256", args)
    }

    fn limited(limit: &str, args: &[&str]) -> (Running, String) {
        let mut shell = watchdog::command("sh");
        shell.args([
            "-c",
            &format!("ulimit {limit} && exec \"$@\""),
            "sh",
            env!("CARGO_BIN_EXE_broker"),
            "--log=error",
        ]);
        let mut running = Running(shell.args(args).stdout(Stdio::piped()).spawn().unwrap());
        let line = BufReader::new(running.0.stdout.as_mut().unwrap()).lines().next().expect("it starts").unwrap();
        (running, line)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(super) fn ask(address: &str, request: &Request) -> Response {
    let mut connection = TcpStream::connect(address).unwrap();
    connection.write_all(&encode_request(1, 7, None, request).unwrap()).unwrap();
    let mut length = [0; 4];
    connection.read_exact(&mut length).unwrap();
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    connection.read_exact(&mut frame).unwrap();
    decode_response(request.api_key(), 1, frame.into()).unwrap().1
}

/// Repeats a request to the coordinator of `x` until it succeeds.
fn ask_coordinator(bootstrap: &str, request: &Request) {
    let find = FindCoordinatorRequest::default().with_key(text("x"));
    let find = Request::FindCoordinator(find.with_key_type(request.is_about_transactions().into()));
    let patience = Instant::now() + Duration::from_secs(120);
    loop {
        let response = match ask(bootstrap, &find) {
            Response::FindCoordinator(found) if found.error_code == 0 => {
                ask(&format!("127.0.0.1:{}", found.port), request)
            }
            other => other,
        };
        match response {
            Response::InitProducerId(body) if body.error_code == 0 => return,
            Response::ConsumerGroupHeartbeat(body) if body.error.is_none() => return,
            other => assert!(Instant::now() < patience, "{other:?}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn join() -> Request {
    Request::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest {
        group: "x".into(),
        member: "a".into(),
        member_epoch: 0,
        instance: None,
        rack: None,
        rebalance_timeout: Some(Duration::from_secs(60)),
        subscribed_topics: Some(vec!["orders".into()]),
        subscribed_regex: None,
        server_assignor: None,
        owned: Some(Vec::new()),
    })
}

#[test]
fn a_dev_cluster_of_any_size_has_groups_and_transactions_despite_a_low_limit_of_files() {
    for brokers in ["1", "2", "3"] {
        let dir = tempfile::tempdir().unwrap();
        let args = ["dev", "--port=0", "--format=json", "--brokers", brokers, "--dir", dir.path().to_str().unwrap()];
        let (_cluster, line) = Running::start(&args);
        let description: serde_json::Value = serde_json::from_str(&line).unwrap();
        let bootstrap = description["bootstrap_servers"].as_str().unwrap().split(',').next().unwrap();
        ask_coordinator(bootstrap, &join());
        let init = InitProducerIdRequest::default().with_transactional_id(Some(TransactionalId(text("x"))));
        ask_coordinator(bootstrap, &Request::InitProducerId(init.with_transaction_timeout_ms(1000)));
    }
}

#[test]
fn an_encrypted_listener_without_a_key_keeps_a_node_from_starting() {
    let dir = tempfile::tempdir().unwrap();
    let refused = broker(&[
        "start",
        "-c",
        &properties(dir.path(), "listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
    ]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(said(&refused).contains("needs a key and a certificate"), "{}", said(&refused));
}

#[test]
fn only_a_typo_is_reported_as_unknown() {
    let dir = tempfile::tempdir().unwrap();
    let file = properties(dir.path(), "num.io.threads=8\nsocket.send.buffer.bytes=102400\nnum.partitons=3\n");
    let output = said(&broker(&["format", "-t", CLUSTER, "-c", &file]));
    let [typo, tuning] = output.lines().collect::<Vec<_>>()[..] else { panic!("{output}") };
    assert!(typo.contains("unknown") && typo.contains("num.partitons"), "{typo}");
    assert!(tuning.ends_with("no effect here: num.io.threads, socket.send.buffer.bytes"), "{tuning}");
}

#[test]
fn a_relative_directory_is_formatted_once() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["format", "-t", CLUSTER, "-c", &properties(dir.path(), "log.dirs=data")];
    let output = watchdog::command(env!("CARGO_BIN_EXE_broker")).args(args).current_dir(&dir).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout).matches("formatted").count(), 1, "{output:?}");
}

fn get(address: &str, target: &str) -> String {
    let (mut connection, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    connection.write_all(format!("GET {target} HTTP/1.1\r\n\r\n").as_bytes()).unwrap();
    connection.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn metrics_accept_a_query_and_do_not_count_a_loaded_group_as_a_rebalance() {
    let dir = tempfile::tempdir().unwrap();
    for rebalances in [1, 0] {
        let reserved = [(); 2].map(|()| Reserved::new(0).unwrap());
        let [controller, metrics] = reserved.each_ref().map(|one| format!("127.0.0.1:{}", one.port()));
        let settings = format!(
            "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}\ncontroller.quorum.voters=1@{controller}\n\
             offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\n"
        );
        let file = properties(dir.path(), &settings);
        assert!(broker(&["format", "-g", "-t", CLUSTER, "-c", &file]).status.success());
        let (mut node, ready) = Running::start(&["start", "-c", &file, "--metrics", &metrics]);
        ask_coordinator(ready.split_once("PLAINTEXT://").unwrap().1.split(',').next().unwrap(), &join());
        let page = get(&metrics, "/metrics?a=b");
        assert!(page.contains(&format!("completed_rebalance_count_total {rebalances}\n")), "{page}");
        assert!(get(&metrics, "/metricsx").starts_with("HTTP/1.1 404"));
        rustix::process::kill_process(rustix::process::Pid::from_child(&node.0), rustix::process::Signal::TERM)
            .unwrap();
        assert!(node.0.wait().unwrap().success());
    }
}

/// In a simulated world, a request takes no time.
#[test]
fn the_time_of_a_request_counts_if_it_is_the_only_one_of_its_connection() {
    use broker_wire::messages::alter_client_quotas_request::{AlterClientQuotasRequest, EntityData, EntryData, OpData};
    let (_cluster, ready) = Running::start(&["dev", "--brokers", "1", "--port", "0", "--format", "json"]);
    let ready: serde_json::Value = serde_json::from_str(&ready).unwrap();
    let address = ready["bootstrap_servers"].as_str().unwrap();
    let entry = EntryData::default()
        .with_entity(vec![EntityData::default().with_entity_type(text("user")).with_entity_name(None)])
        .with_ops(vec![OpData::default().with_key(text("request_percentage")).with_value(1e-6)]);
    ask(address, &Request::AlterClientQuotas(AlterClientQuotasRequest::default().with_entries(vec![entry])));
    let began = Instant::now();
    while ask(address, &Request::ApiVersions(Default::default())).throttle_time_ms() == Some(&mut 0) {
        assert!(began.elapsed() < Duration::from_secs(60), "no request was throttled");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_broker_has_more_files_than_its_hard_limit() {
    let (data, words) = (tempfile::tempdir().unwrap(), "dev --brokers 1 --port 0 --topic t:200 --dir");
    let args: Vec<_> = words.split(' ').chain([data.path().to_str().unwrap(), "--", "echo"]).collect();
    // The second start is ready only when all logs are open.
    for _ in 0..2 {
        assert!(Running::limited("-n 256", &args).0.0.wait().unwrap().success());
    }
}
