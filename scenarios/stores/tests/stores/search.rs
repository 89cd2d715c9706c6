use crate::server::{self, Server};
use crate::{access, lines, message};
use scenarios_stores::Protocol;
use std::io::{self, BufRead, BufReader, Write};

const START: &str = r#"home=$(dirname "$(dirname "$(realpath "$(command -v opensearch)")")")
    export OPENSEARCH_JAVA_HOME="$(dirname "$(dirname "$(realpath "$(command -v java)")")")"
    mkdir config; cp "$home/config/log4j2.properties" config; touch config/opensearch.yml
    printf '%s\n' -Xms384m -Xmx384m -XX:TieredStopAtLevel=1 "-Djava.io.tmpdir=$PWD" > config/jvm.options
    grep javaagent "$home/config/jvm.options" >> config/jvm.options
    OPENSEARCH_PATH_CONF=$PWD/config exec "$home/bin/opensearch" -Epath.data=$PWD/data -Epath.logs=$PWD/logs \
    -Enetwork.host=127.0.0.1 -Ehttp.port=$PORT -Etransport.port=0 -Ediscovery.type=single-node \
    -Ecluster.routing.allocation.disk.threshold_enabled=false"#;

fn request(server: &Server, line: &str, body: &str) {
    let mut socket = server.connect();
    let headers = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
    write!(socket, "{line} HTTP/1.1\r\n{headers}\r\n\r\n{body}").unwrap();
    let status = BufReader::new(socket).lines().next().unwrap().unwrap();
    assert!(status.starts_with("HTTP/1.1 20"), "{line}: {status}");
}

#[test]
#[ignore = "needs OpenSearch"]
fn opensearch_is_read_with_its_data_streams_and_without_its_own_indices() {
    let mut server = Server::new(Protocol::Search);
    server.start(START, "indices into cluster_state");
    request(&server, "PUT /orders", r#"{"settings": {"refresh_interval": -1}}"#);
    request(&server, "PUT /orders/_doc/b", r#"{"cents": 5}"#);
    request(&server, "PUT /orders/_doc/a", r#"{"cents": 6}"#);
    request(&server, "PUT /unused%C3%A9", r#"{"settings": {"hidden": true}}"#);
    request(&server, "PUT /.own/_doc/a", "{}");
    request(&server, "PUT /top_queries-1/_doc/a", "{}");
    request(&server, "PUT /_index_template/events", r#"{"index_patterns": ["events"], "data_stream": {}}"#);
    request(&server, "PUT /events/_create/c", r#"{"@timestamp": 1}"#);
    request(&server, "POST /many/_bulk", &"{\"index\": {}}\n{}\n".repeat(2500));

    let nothing = access(&[], &[], &[]);
    let mut rows = lines(server.read(&nothing));
    assert_eq!(rows.remove(1).split(" | ").count(), 2500);
    let orders = r#"/orders: _id=b ={"cents":5} | _id=a ={"cents":6}"#;
    assert_eq!(rows, [r#"/events: _id=c ={"@timestamp":1}"#, orders, "/unusedé: "]);

    request(&server, "POST /orders/_close", "");
    assert!(message(server.read(&nothing)).ends_with("index_closed_exception"));
}

/// The packaged OpenSearch has no security plugin, so this server imitates the answers of a secured Elasticsearch.
#[test]
fn a_secured_server_is_read_with_the_authorization_of_the_application() {
    let (listener, port) = server::listen();
    std::thread::spawn(move || -> io::Result<()> {
        loop {
            let (mut client, _) = listener.accept()?;
            let head = BufReader::new(&client).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let (status, body) = if head.collect::<String>().contains("authorization: ApiKey own") {
                (200, r#"{"version": {"lucene_version": "10"}, "indices": [], "data_streams": []}"#)
            } else {
                (401, r#"{"error": {"type": "security_exception"}}"#)
            };
            write!(client, "HTTP/1.1 {status} \r\nContent-Length: {}\r\n\r\n{body}", body.len())?;
        }
    });
    let read = |key: &str| {
        let opening = format!("POST /_bulk HTTP/1.1\r\nAuthorization: ApiKey {key}\r\n\r\n");
        server::read(Protocol::Search, port, &access(&[opening.as_bytes()], &[], &[])).0
    };
    assert_eq!(read("own").unwrap(), []);
    assert!(message(read("wrong")).contains("none of the known passwords"));
}
