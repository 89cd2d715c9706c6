use crate::{lines, message};
use rusqlite::Connection;
use scenarios_stores::{is_sqlite, read_sqlite};

/// The database, its WAL and its journal, as they are while the connection that ran `sql` is still open.
fn files_after(sql: &str) -> [Vec<u8>; 3] {
    let folder = tempfile::tempdir().unwrap();
    let connection = Connection::open(folder.path().join("db")).unwrap();
    connection.execute_batch(sql).unwrap();
    ["db", "db-wal", "db-journal"].map(|name| std::fs::read(folder.path().join(name)).unwrap_or_default())
}

#[test]
fn user_tables_are_read_with_any_names_and_values() {
    let [database, ..] = files_after(
        r#"CREATE TABLE "a ""b"".c" (id INTEGER PRIMARY KEY AUTOINCREMENT, "x y", data);
           INSERT INTO "a ""b"".c" VALUES (1, 'it''s', x'ff00'), (2, NULL, 1.5);
           CREATE TABLE sqliteish (id); CREATE VIEW seen AS SELECT 1;
           CREATE VIRTUAL TABLE notes USING fts5(body); INSERT INTO notes VALUES ('hello');"#,
    );
    assert!(is_sqlite(&database) && !is_sqlite(b"SQLite format 3 is a text"));
    let expected = [r#"/a "b".c: id=1 x y=it's data=\xff\x00 | id=2 data=1.5"#, "/notes: body=hello", "/sqliteish: "];
    assert_eq!(lines(read_sqlite(&database, None, None, 1000)), expected);
    assert_eq!(message(read_sqlite(&database, None, None, 10)), "the store contains more than 10 bytes");
    assert!(read_sqlite(&database[..5000], None, None, 1000).is_err());
}

#[test]
fn the_commits_in_a_wal_count_and_an_open_transaction_does_not() {
    let [database, wal, _] = files_after(
        "PRAGMA journal_mode = WAL; PRAGMA cache_size = 1; CREATE TABLE t (a); INSERT INTO t VALUES (1);
         BEGIN; INSERT INTO t VALUES (zeroblob(200000));",
    );
    assert!(wal.len() > 100_000);
    assert_eq!(lines(read_sqlite(&database, Some(&wal), None, 1000)), ["/t: a=1"]);
}

#[test]
fn a_hot_journal_is_rolled_back() {
    let [database, _, journal] = files_after(
        "PRAGMA cache_size = 1; CREATE TABLE t (a); INSERT INTO t VALUES (1); CREATE TABLE u (a);
         BEGIN; UPDATE t SET a = 2; INSERT INTO u VALUES (zeroblob(200000));",
    );
    assert_eq!(lines(read_sqlite(&database, None, Some(&journal), 1000)), ["/t: a=1", "/u: "]);
    assert_eq!(lines(read_sqlite(&database, None, None, 1 << 20))[0], "/t: a=2");
}

#[test]
fn a_virtual_table_of_an_unknown_module_is_an_error() {
    let [database, ..] = files_after(
        "PRAGMA writable_schema = ON;
         INSERT INTO sqlite_schema VALUES ('table', 'v', 'v', 0, 'CREATE VIRTUAL TABLE v USING vec0(a)');",
    );
    assert!(message(read_sqlite(&database, None, None, 1000)).contains("no such module: vec0"));
}
