//! Secrets and the names of clients in all that `trial serve` prints and writes.

use super::*;
use broker_wire::messages::convert::text;
use broker_wire::messages::*;

fn exchange(server: &Server, frame: &[u8]) -> Option<Vec<u8>> {
    let (mut stream, mut length) = (server.connect(), [0; 4]);
    stream.write_all(frame).and_then(|()| stream.read_exact(&mut length)).ok()?;
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut response).ok().map(|()| response)
}

/// Ends the run. Returns its files and what it has printed, by name.
fn everything(mut server: Server) -> Vec<(String, String)> {
    server.post("stop", json!({}));
    let output = server.process.take().unwrap().wait_with_output().unwrap();
    let mut all = vec![("stdout".to_owned(), [output.stdout, output.stderr].concat())];
    for words in ["-v replay run", "-v check run", "-v report run"] {
        let mut command = watchdog::command(env!("CARGO_BIN_EXE_trial"));
        let output = command.current_dir(server.dir.path()).args(words.split(' ')).output().unwrap();
        assert!(!output.stdout.is_empty(), "{words}: {output:?}");
        all.push((words.to_owned(), [output.stdout, output.stderr].concat()));
    }
    for file in std::fs::read_dir(server.dir.path().join("run")).unwrap().map(Result::unwrap) {
        all.push((file.file_name().into_string().unwrap(), std::fs::read(file.path()).unwrap()));
    }
    all.into_iter().map(|(name, bytes)| (name, String::from_utf8_lossy(&bytes).into_owned())).collect()
}

#[test]
fn no_report_or_recording_has_a_planted_secret() {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    const SECRET: &str = "Planted7Secret";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("ssl.key.password={SECRET}\nssl.keystore.key=-----BEGIN\n{SECRET}\n{SECRET}==\n"))
        .unwrap();
    let server = Server::start("", &["--config", file.path().to_str().unwrap()]);
    let change = |key: &str, value: &str| {
        let configs = vec![AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)))];
        let broker =
            AlterConfigsResource::default().with_resource_type(4).with_resource_name(text("1")).with_configs(configs);
        let body = IncrementalAlterConfigsRequest::default().with_resources(vec![broker]);
        encode_request(0, 1, None, &Request::IncrementalAlterConfigs(body)).unwrap().to_vec()
    };
    let keys =
        broker_node::KafkaKey::all().iter().filter(|key| key.kind == "PASSWORD" && !key.name.contains("certificate"));
    for key in keys.map(|key| key.name).chain(["listener.name.a.ssl.key.password", "ssl.keystore.passwd"]) {
        let mut frame = change(key, SECRET);
        exchange(&server, &frame);
        // An unknown version.
        frame[7] = 99;
        exchange(&server, &frame);
    }
    let login = Request::SaslAuthenticate(SaslAuthenticateRequest::default().with_auth_bytes(SECRET.into()));
    exchange(&server, &encode_request(1, 1, None, &login).unwrap());
    assert!(exchange(&server, &change("log.retention.ms", "9000000")).is_some());
    assert!(produce(&mut server.connect(), "a record about listener.name.a.password", 1).is_some());
    let (code, refused) = run(server.dir.path(), &["serve", "--user", &format!("a:{SECRET} ")]);
    assert_eq!(code, 2);
    for (name, text) in everything(server).into_iter().chain([("--user".to_owned(), refused.to_string())]) {
        assert!(!text.contains(SECRET), "{name}");
    }
}

#[test]
fn no_name_of_a_client_forges_a_line_of_a_report() {
    let server = Server::start("", &[]);
    names::send_all(server.addresses["bootstrap_servers"].as_str().unwrap());
    let all = everything(server);
    assert!(all.iter().any(|(name, text)| name == "report.txt" && text.contains("FORGED")));
    for (name, text) in all.iter().filter(|(name, _)| !name.ends_with(".bin") && !name.ends_with(".gz")) {
        names::assert_not_forged(name, text);
    }
}
