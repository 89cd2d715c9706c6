use crate::server::Server;
use crate::{access, lines, message};
use bson::spec::BinarySubtype;
use bson::{Binary, DateTime, Document, doc};
use scenarios_stores::Protocol;
use std::io::{Read, Write};

const START: &str = "mkdir -p data
    exec mongod --dbpath data --bind_ip 127.0.0.1 --port $PORT --nounixsocket --wiredTigerCacheSizeGB 0.25 \
    --setParameter diagnosticDataCollectionEnabled=false";

fn encode(opcode: u32, before_body: &[u8], body: &Document) -> Vec<u8> {
    let rest = [before_body, &body.to_vec().unwrap()].concat();
    [[20 + rest.len() as u32, 1, 0, opcode, 0].map(u32::to_le_bytes).as_flattened(), &rest].concat()
}

fn run(server: &Server, database: &str, mut command: Document) {
    command.insert("$db", database);
    let mut socket = server.connect();
    socket.write_all(&encode(2013, &[0], &command)).unwrap();
    socket.read_exact(&mut [0; 21]).unwrap();
    let response = Document::from_reader(socket).unwrap();
    assert_eq!(response.get_f64("ok").unwrap(), 1.0, "{response}");
}

#[test]
#[ignore = "needs MongoDB"]
fn mongodb_is_read_with_and_without_a_password() {
    let mut server = Server::new(Protocol::Mongo);
    server.start(START, "Waiting for connections");
    let order = doc! { "_id": 2, "at": DateTime::from_millis(0), "items": [{ "cents": 5_i64 }, 1.5] };
    let many: Vec<_> = (0..250).map(|id| doc! { "_id": id }).collect();
    run(&server, "shop", doc! { "insert": "orders", "documents": [order, { "_id": 1 }] });
    run(&server, "shop", doc! { "insert": "many", "documents": many });
    run(&server, "shop", doc! { "create": "unused" });
    run(&server, "shop", doc! { "create": "seen", "viewOn": "orders" });
    run(&server, "shop", doc! { "createUser": "app", "pwd": "own", "roles": ["readWrite"] });
    run(&server, "admin", doc! { "createUser": "a,b", "pwd": "top", "roles": ["root"] });

    let rows = lines(server.read(&access(&[], &[], &[])));
    let orders = r#"shop/orders: ={"_id":2,"at":{"$date":"1970-01-01T00:00:00Z"},"items":[{"cents":5},1.5]}"#;
    assert_eq!(rows[0].split(" | ").count(), 250);
    assert_eq!(rows[1..], [&format!(r#"{orders} | ={{"_id":1}}"#), "shop/unused: "]);

    server.start(&format!("{START} --auth"), "Waiting for connections");
    let root = [("MONGO_INITDB_ROOT_USERNAME", "a,b"), ("MONGO_INITDB_ROOT_PASSWORD", "top")];
    assert_eq!(lines(server.read(&access(&[], &root, &[]))), rows);
    assert!(message(server.read(&access(&[], &[], &["own"]))).contains("no user is known"));

    let payload = Binary { subtype: BinarySubtype::Generic, bytes: b"n,,n=app,r=abc".to_vec() };
    let hello =
        doc! { "isMaster": 1, "speculativeAuthenticate": { "saslStart": 1, "payload": &payload, "db": "shop" } };
    let speculative = encode(2004, b"admin.$cmd\0\0\0\0\0\xff\xff\xff\xff", &hello);
    let start = doc! { "saslStart": 1, "payload": payload, "$db": "shop" };
    let plain = [encode(2013, &[0], &doc! { "hello": 1 }), encode(2013, &[0], &start)].concat();
    for opening in [speculative, plain] {
        assert_eq!(lines(server.read(&access(&[&opening], &[], &["wrong", "own"]))), rows);
        let refusal = "the server accepted none of the known passwords for app";
        assert_eq!(message(server.read(&access(&[&opening], &[], &["wrong"]))), refusal);
    }
}
