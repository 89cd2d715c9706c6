//! The tests that need a real server are ignored. `../install.sh` installs the servers.

#![allow(clippy::disallowed_methods, reason = "these tests wait for real servers")]

mod mongo;
mod mysql;
mod postgres;
mod recognition;
mod redis;
mod search;
mod server;
mod sqlite;

use scenarios_stores::{Access, Error, Table};

/// Prints each table as `database/name: field=value field=value | field=value`.
#[track_caller]
fn lines(tables: Result<Vec<Table>, Error>) -> Vec<String> {
    let field = |(name, value): &(String, Vec<u8>)| match str::from_utf8(value) {
        Ok(value) => format!("{name}={value}"),
        Err(_) => format!("{name}={}", value.escape_ascii()),
    };
    let line = |table: &Table| {
        let rows = table.rows.iter().map(|row| row.fields.iter().map(field).collect::<Vec<_>>().join(" "));
        format!("{}/{}: {}", table.database, table.name, rows.collect::<Vec<_>>().join(" | "))
    };
    tables.unwrap().iter().map(line).collect()
}

#[track_caller]
fn message(tables: Result<Vec<Table>, Error>) -> String {
    tables.map(|tables| tables.len()).unwrap_err().to_string()
}

fn access(openings: &[&[u8]], variables: &[(&str, &str)], passwords: &[&str]) -> Access {
    Access {
        openings: openings.iter().map(|opening| opening.to_vec()).collect(),
        server_variables: variables.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
        passwords: passwords.iter().map(|&password| password.into()).collect(),
        system_user: "nobody".to_owned(),
        max_bytes: 32 << 20,
    }
}
