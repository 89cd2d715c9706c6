use crate::{access, server};
use scenarios_stores::{Error, Protocol};
use std::io::{self, Read, Write};

#[test]
fn the_first_bytes_of_a_client_reveal_its_store() {
    let mysql = [b"\x20\0\0\x01\x85\xae\xff\x19\0\0\0\x01\x21".as_slice(), &[0; 23]].concat();
    let cases: [(&[u8], Protocol); 10] = [
        (b"\0\0\0\x12\0\x03\0\0user\0app\0\0", Protocol::Postgres),
        (b"\0\0\0\x08\x04\xd2\x16\x2f", Protocol::Postgres),
        (&mysql, Protocol::Mysql),
        (b"*1\r\n$4\r\nPING\r\n", Protocol::Redis),
        (b"SET a 1\r\n", Protocol::Redis),
        (b"get /a\n", Protocol::Redis),
        (b"\x3a\x01\0\0\x01\0\0\0\0\0\0\0\xd4\x07\0\0", Protocol::Mongo),
        (b"POST /_bulk HTTP/1.1\r\n", Protocol::Search),
        (b"GET /orders/_doc/1?pretty HTTP/1.1\r\n", Protocol::Search),
        (b"PUT /orders HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}POST /_bulk HTTP/1.1\r\n", Protocol::Search),
    ];
    for (opening, protocol) in cases {
        assert_eq!(Protocol::recognize(opening), Some(protocol), "{}", opening.escape_ascii());
        for length in 0..opening.len() {
            assert!(Protocol::recognize(&opening[..length]).is_none_or(|early| early == protocol));
        }
    }
}

#[test]
fn kafka_tls_and_ordinary_http_are_not_stores() {
    let openings: [&[u8]; 7] = [
        b"",
        b"\0\0\0\x11\0\x03\0\0\0\0\0\x01\0\x03app\0\0\0\0",
        b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03",
        b"GET /orders/a_b HTTP/1.1\r\n\r\n",
        b"GET /orders?next=/_a HTTP/1.1\r\n\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        b"EHLO shop\r\n",
    ];
    for opening in openings {
        assert_eq!(Protocol::recognize(opening), None, "{}", opening.escape_ascii());
    }
}

#[test]
fn a_server_that_answers_in_another_protocol_is_no_store() {
    let cases: [(Protocol, &[u8]); 6] = [
        // memcached
        (Protocol::Redis, b"ERROR\r\n"),
        (Protocol::Search, b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"),
        (Protocol::Search, b"HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n"),
        (Protocol::Search, b"ERROR\r\n"),
        (Protocol::Postgres, b"ERROR\r\n"),
        (Protocol::Mongo, b"HTTP/1.1 400 Bad Request\r\n\r\n"),
    ];
    for (protocol, answer) in cases {
        let (listener, port) = server::listen();
        std::thread::spawn(move || {
            let (mut client, _) = listener.accept()?;
            client.read_exact(&mut [0])?;
            client.write_all(answer)?;
            io::copy(&mut client, &mut io::sink())
        });
        let (result, sent) = server::read(protocol, port, &access(&[], &[], &["secret"]));
        assert!(matches!(result, Err(Error::OtherServer)), "{protocol:?}: {result:?}");
        assert!(!String::from_utf8_lossy(&sent).contains("secret"));
    }
}
