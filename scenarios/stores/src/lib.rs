//! Reads the whole content of a data store as rows, through the store's own protocol.
//!
//! A store's files cannot be searched directly, because they also contain deleted rows and aborted transactions. Data
//! that cannot be read is always an error, because a check that overlooks a table would pass by mistake.
//!
//! The readers run inside the simulation. They use no runtime, clock or timeout, and send the same bytes in each run.

mod error;
mod mongo;
mod mysql;
mod postgres;
mod redis;
mod scram;
mod search;
mod sqlite;
mod table;
mod wire;

pub use error::Error;
pub use sqlite::{is_sqlite, read_sqlite};
pub use table::{Row, Table, TableKind};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Opens a new connection to the server.
pub type Connect<'a> = &'a (dyn Fn() -> BoxFuture<'a, std::io::Result<Box<dyn Stream>>> + Send + Sync);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    Postgres,
    /// Also MariaDB.
    Mysql,
    /// Also Valkey.
    Redis,
    Mongo,
    /// Elasticsearch and OpenSearch.
    Search,
}

impl Protocol {
    /// Guesses the protocol from up to the first 4 KiB that one client has sent on one connection. If the guess is
    /// wrong, [`read`] returns [`Error::OtherServer`].
    pub fn recognize(opening: &[u8]) -> Option<Protocol> {
        let matches = [
            (Self::Postgres, postgres::recognize(opening)),
            (Self::Mysql, mysql::recognize(opening)),
            (Self::Mongo, mongo::recognize(opening)),
            (Self::Search, search::recognize(opening)),
            (Self::Redis, redis::recognize(opening)),
        ];
        matches.into_iter().find_map(|(protocol, is_match)| is_match.then_some(protocol))
    }
}

/// What is known about the logins of a server. It does not implement `Debug`, because it contains passwords.
#[derive(Default)]
pub struct Access {
    /// The first bytes that the application sent on each of its connections to this server.
    pub openings: Vec<Vec<u8>>,
    /// The environment of the server.
    pub server_variables: Vec<(String, String)>,
    /// The passwords that the user gave to the services, in variables and URLs.
    pub passwords: Vec<String>,
    /// The operating system's user that runs the server. initdb names the superuser after this user.
    pub system_user: String,
    /// The limit on the size of all rows together, including the names of their fields.
    pub max_bytes: u64,
}

impl Access {
    /// The values of those of the server's variables that are set, in the order of `names`.
    fn variables(&self, names: &[&str]) -> impl Iterator<Item = &str> {
        let value = |name: &&str| self.server_variables.iter().find(|(own, _)| own == name);
        names.iter().filter_map(value).map(|(_, value)| value.as_str())
    }

    /// The passwords to try: first those in the server's variables `names`, and then the user's.
    fn passwords_after(&self, names: &[&str]) -> Vec<&str> {
        distinct(self.variables(names).chain(self.passwords.iter().map(String::as_str)))
    }
}

/// Reads all committed data of a server, including its empty tables. The caller applies a timeout.
pub async fn read<'a>(protocol: Protocol, connect: Connect<'a>, access: &Access) -> Result<Vec<Table>, Error> {
    match protocol {
        Protocol::Postgres => postgres::read(connect, access).await,
        Protocol::Mysql => mysql::read(connect, access).await,
        Protocol::Redis => redis::read(connect, access).await,
        Protocol::Mongo => mongo::read(connect, access).await,
        Protocol::Search => search::read(connect, access).await,
    }
}

/// Removes repetitions, and keeps the order.
fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Quotes an SQL identifier.
fn quote(name: &str, mark: &str) -> String {
    format!("{mark}{}{mark}", name.replace(mark, &mark.repeat(2)))
}
