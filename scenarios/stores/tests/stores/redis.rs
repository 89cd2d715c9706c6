use crate::server::Server;
use crate::{access, lines, message};
use scenarios_stores::{Access, Protocol, TableKind};

const CONTENT: &str = r#"SET text "\xff\r\n" EX 1000
    HSET hash b 2 a 1
    RPUSH list y x
    SADD set q p
    ZADD ranks 2.5 m 1 n
    XADD stream * a 1 b 2
    XADD stream * a 3
    XGROUP CREATE unused readers $ MKSTREAM
    SELECT 15
    SET other 1
    MULTI
    SET open 1
"#;
const ROWS: [&str; 8] = [
    "0/hash: a=1 b=2",
    "0/list: value=y | value=x",
    "0/ranks: member=n score=1 | member=m score=2.5",
    "0/set: value=p | value=q",
    "0/stream: a=1 b=2 | a=3",
    r"0/text: value=\xff\r\n",
    "0/unused: ",
    "15/other: value=1",
];

fn check(program: &str) {
    let mut server = Server::new(Protocol::Redis);
    let start = format!("exec {program}-server --bind 127.0.0.1 --port $PORT --save ''");
    let client = format!("{program}-cli -h 127.0.0.1 -p $PORT");
    let nothing = access(&[], &[], &[]);
    server.start(&start, "Ready to accept");
    server.run_client(&client, CONTENT);
    assert_eq!(lines(server.read(&nothing)), ROWS);
    let tables = server.read(&nothing).unwrap();
    assert!(tables.iter().all(|table| table.expires_in.is_some() == (table.name == "text")));
    assert_eq!([tables[3].kind, tables[4].kind], [TableKind::Key, TableKind::Stream]);
    assert_eq!(lines(server.read(&access(&[], &[], &["unrelated"]))), ROWS);

    let users = "ACL SETUSER app on >own ~* +@all -@dangerous\nACL SETUSER narrow on >own ~list +@all
        CONFIG SET requirepass top\n";
    server.run_client(&client, users);
    let opening = server.run_client(&format!("{client} --user app --pass own --no-auth-warning"), "PING\n");
    let with_opening = |opening: &[u8]| server.read(&access(&[opening], &[], &[]));
    assert_eq!(lines(with_opening(&opening)), ROWS);
    assert_eq!(lines(with_opening(b"HELLO 3 AUTH app own SETNAME shop\r\n")), ROWS);
    assert!(message(with_opening(b"AUTH narrow own\r\n")).starts_with("cannot read hash: NOPERM"));
    assert!(message(with_opening(b"AUTH wrong\r\n")).contains("none of the known passwords"));

    let many: String = (0..2500).map(|index| format!(" key-{index} 1")).collect();
    server.run_client(&format!("{client} --pass top --no-auth-warning"), &format!("MSET{many}\n"));
    assert_eq!(server.read(&access(&[], &[], &["wrong", "top"])).unwrap().len(), ROWS.len() + 2500);
    assert!(message(server.read(&Access { max_bytes: 99, ..access(&[], &[], &["top"]) })).contains("more than 99"));

    let script = "EVAL \"redis.call('PUBLISH', 'news', 1)\" 0\n";
    server.run_client(&format!("{client} --pass top --no-auth-warning"), script);
    assert_eq!(server.read(&access(&[], &[], &["top"])).unwrap()[0].kind, TableKind::Channels);

    let bus_port = crate::server::listen().1;
    server.start(&format!("{start} --cluster-enabled yes --cluster-port {bus_port}"), "Ready to accept");
    assert!(message(server.read(&nothing)).contains("cluster"));
}

#[test]
#[ignore = "needs Redis"]
fn redis_is_read_with_and_without_a_password() {
    check("redis");
}

#[test]
#[ignore = "needs Valkey"]
fn valkey_is_read_with_and_without_a_password() {
    check("valkey");
}
