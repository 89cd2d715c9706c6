//! Secrets and the names of clients in what `broker` prints.

use super::{broker, properties, said};

const SECRET: &str = "Planted7Secret";

#[test]
fn no_log_or_error_has_a_planted_secret() {
    let dir = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| {
        let output = broker(&[&["--log", "trace"], args].concat());
        let all = said(&output) + &String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && !all.is_empty() && !all.contains(SECRET), "{args:?}: {all}");
    };
    let (file, user) = (properties(dir.path(), ""), format!("SCRAM-SHA-256=[name=a,password={SECRET}]"));
    run(&["format", "-t", "x", "-c", &file, "--add-scram", &user.replace(']', ",]")]);
    run(&["dev", "--user", &format!("a:{SECRET} ")]);
    run(&["start", "-c", &file, "--override", &format!("ssl.key.password:{SECRET}")]);
    assert!(broker(&["format", "-t", "x", "-c", &file, "--add-scram", &user]).status.success());
    let stored = std::fs::metadata(dir.path().join("data/initial-credentials")).unwrap();
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&stored) & 0o777, 0o600);

    // No node starts with these, because the key is not valid.
    let secured = format!(
        "listener.security.protocol.map=CONTROLLER:SASL_SSL,PLAINTEXT:SSL\nsasl.enabled.mechanisms=PLAIN\n\
         sasl.mechanism.controller.protocol=PLAIN\nssl.keystore.key={SECRET}\nssl.keystore.certificate.chain=x\n\
         sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=a password={SECRET};"
    );
    let keys =
        broker_node::KafkaKey::all().iter().filter(|key| key.kind == "PASSWORD" && !key.name.contains("certificate"));
    for key in keys.map(|key| key.name).chain(["listener.name.controller.ssl.key.password"]) {
        for line in [
            "K=S",
            "K=-----BEGIN PRIVATE KEY-----\nS\nS==\n-----END PRIVATE KEY-----",
            "K=\nS\\u",
            "num.partitions=1\\\nK=S",
            "K=\"S",
        ] {
            let line = line.replace('S', SECRET).replace("K=", &format!("{key}="));
            run(&["start", "-c", &properties(dir.path(), &format!("{secured}\n{line}"))]);
        }
    }
}

#[test]
fn a_container_names_the_variable_of_a_missing_secret() {
    for variable in ["KAFKA_SSL_KEYSTORE_FILENAME", "KAFKA_SSL_KEY_CREDENTIALS", "KAFKA_SSL_TRUSTSTORE_CREDENTIALS"] {
        let mut container = watchdog::command(env!("CARGO_BIN_EXE_broker"));
        let refused =
            said(&container.arg("container").env("KAFKA_NODE_ID", "1").env(variable, "none").output().unwrap());
        assert!(refused.contains(variable) && refused.contains("/etc/kafka/secrets"), "{refused}");
    }
}

#[test]
fn no_name_of_a_client_forges_a_line_of_the_log() {
    use std::io::BufRead;
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut dev = watchdog::command(env!("CARGO_BIN_EXE_broker"));
    dev.args("--log trace dev --brokers 1 --port 0 --format json".split(' ')).stderr(log.reopen().unwrap());
    let mut dev = super::operation::Running(dev.stdout(std::process::Stdio::piped()).spawn().unwrap());
    let ready = std::io::BufReader::new(dev.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    super::names::send_all(
        serde_json::from_str::<serde_json::Value>(&ready).unwrap()["bootstrap_servers"].as_str().unwrap(),
    );
    let log = std::fs::read_to_string(&log).unwrap();
    assert!(log.contains("FORGED"));
    super::names::assert_not_forged("the log", &log);
}
