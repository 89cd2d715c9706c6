//! How a start ends with each answer of S3. The store, and the service that has the machine's role, are a mock on loopback.

use super::said;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::Output;

const KEYS: &[&str] = &["access.key.id=id", "secret.access.key=secret"];

/// Answers the requests whose first line starts with `failing` by this status and code, and accepts all others. Returns its URL.
fn mock(failing: &'static str, status: u16, code: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let head: Vec<_> =
                (&mut stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let _ = stream.read_exact(&mut vec![0; length.unwrap_or(0)]);

            let (status, body) = match head.first().is_some_and(|line| line.starts_with(failing)) {
                true => (status, format!("<Error><Code>{code}</Code><Message>No.</Message></Error>")),
                false => (200, String::new()),
            };
            let headers = format!("ETag: \"1\"\r\nConnection: close\r\nContent-Length: {}", body.len());
            let _ = write!(stream.get_mut(), "HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}");
        }
    });
    url
}

fn start(url: &str, keys: &[&str]) -> Output {
    let mut broker = watchdog::command(env!("CARGO_BIN_EXE_broker"));
    broker.env_clear().env("AWS_METADATA_ENDPOINT", url).args(["dev", "--brokers", "1", "--port", "0"]);
    broker.arg("--override=remote.log.storage.system.enable=true");
    for setting in ["url=s3://bucket", &format!("endpoint={url}")].iter().chain(keys) {
        broker.arg(format!("--override=rsm.config.{setting}"));
    }
    broker.args(["--", "/bin/sh", "-c", ":"]).output().unwrap()
}

#[test]
fn a_store_that_refuses_the_broker_ends_its_start_with_the_cause() {
    let cases = [
        (mock("", 301, "PermanentRedirect"), KEYS, "region"),
        (mock("", 400, "AuthorizationHeaderMalformed"), KEYS, "AuthorizationHeaderMalformed"),
        (mock("GET", 403, "AccessDenied"), KEYS, "refuses to read"),
        (mock("", 404, "NoRole"), &[], "rsm.config.access.key.id"),
    ];
    for (url, keys, cause) in cases {
        let output = start(&url, keys);
        assert!(!output.status.success() && said(&output).contains(cause), "{cause}: {}", said(&output));
    }
}

#[test]
fn a_store_that_is_down_or_busy_lets_the_broker_start() {
    for (status, code) in [(503, "SlowDown"), (400, "RequestTimeout")] {
        let output = start(&mock("", status, code), KEYS);
        assert!(output.status.success(), "{code}: {}", said(&output));
    }
}
