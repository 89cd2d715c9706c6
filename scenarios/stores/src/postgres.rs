//! PostgreSQL.

use crate::error::{Error, malformed};
use crate::table::Budget;
use crate::wire::Wire;
use crate::{Access, Connect, Row, Table, TableKind, distinct, quote, scram, text};
use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::message::backend::{ErrorResponseBody, Message};
use postgres_protocol::message::frontend;

const USERS: &[&str] = &["POSTGRES_USER", "POSTGRESQL_USERNAME", "POSTGRESQL_USER", "PGUSER"];
const PASSWORDS: &[&str] = &[
    "POSTGRES_PASSWORD",
    "POSTGRESQL_PASSWORD",
    "POSTGRESQL_POSTGRES_PASSWORD",
    "POSTGRES_POSTGRES_PASSWORD",
    "PGPASSWORD",
];
/// The requests for TLS and for GSSAPI encryption, which can precede the startup message.
const ENCRYPTION_REQUESTS: [&[u8]; 2] = [b"\0\0\0\x08\x04\xd2\x16\x2f", b"\0\0\0\x08\x04\xd2\x16\x30"];
const BYTEA_OID: u32 = 17;

/// With `row_security = off`, a query fails if a policy would hide rows. Parallel and synchronized scans would change
/// the order of the rows.
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL row_security = off; \
    SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL synchronize_seqscans = off; \
    SET LOCAL statement_timeout = 0; SET LOCAL bytea_output = hex; SET LOCAL TimeZone = 'UTC'";
const LIST_DATABASES: &str = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1";
const LIST_GENERATED: &str = "SELECT table_schema, table_name, column_name FROM information_schema.columns \
    WHERE is_identity = 'YES' OR column_default LIKE 'nextval(%' ORDER BY 1, 2, 3";
const LIST_TABLES: &str = "SELECT nspname, relname, relkind FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE relkind IN ('r', 'p') AND NOT relispartition AND nspname !~ '^pg_' AND nspname <> 'information_schema' \
    ORDER BY 1, 2";

pub(crate) fn recognize(opening: &[u8]) -> bool {
    ENCRYPTION_REQUESTS.iter().any(|request| opening.starts_with(request)) || startup(opening).is_some()
}

/// The user and the database in a client's startup message.
fn startup(mut opening: &[u8]) -> Option<(&str, &str)> {
    while let Some(rest) = ENCRYPTION_REQUESTS.iter().find_map(|request| opening.strip_prefix(*request)) {
        opening = rest;
    }
    let length = u32::from_be_bytes(*opening.first_chunk()?) as usize;
    // A Metadata request of Kafka starts with the same bytes, but has no parameter `user`.
    let [0, 3, 0, _, parameters @ ..] = opening.get(4..length)? else { return None };
    let words: Vec<&str> = str::from_utf8(parameters).ok()?.split('\0').collect();
    let value = |name| words.as_chunks().0.iter().find_map(|[key, value]| (*key == name).then_some(*value));
    let user = value("user")?;
    Some((user, value("database").filter(|name| !name.is_empty()).unwrap_or(user)))
}

pub(crate) async fn read(connect: Connect<'_>, access: &Access) -> Result<Vec<Table>, Error> {
    let startups: Vec<_> = access.openings.iter().filter_map(|opening| startup(opening)).collect();
    let (logins, databases) = find_logins(connect, access, &startups).await?;

    let mut budget = Budget::new(access.max_bytes);
    let mut tables = Vec::new();
    'databases: for database in &databases {
        let mut failure = None;
        for login in &logins {
            let mut client = Client::open(connect, access).await?;
            if client.log_in(*login, database).await?.is_some() {
                continue;
            }
            let mut remaining = budget;
            match client.read_database(database, &mut remaining).await {
                Ok(found) => {
                    tables.extend(found);
                    budget = remaining;
                    continue 'databases;
                }
                Err(error @ Error::Unreadable { .. }) => failure = failure.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        if let Some(error) = failure {
            return Err(error);
        }
        // TLS hides the startup messages, and then the application may use any database.
        if startups.is_empty() || startups.iter().any(|(_, used)| used == database) {
            return Err(Error::unreadable(database, "no known login may connect to this database"));
        }
    }
    Ok(tables)
}

#[derive(Clone, Copy)]
struct Login<'a> {
    user: &'a str,
    password: &'a str,
}

/// Returns the logins that the server accepts, and the names of its databases. The search ends at a superuser.
async fn find_logins<'a>(
    connect: Connect<'_>,
    access: &'a Access,
    startups: &[(&'a str, &'a str)],
) -> Result<(Vec<Login<'a>>, Vec<String>), Error> {
    let named = access.variables(USERS).chain(startups.iter().map(|(user, _)| *user));
    let users = distinct(named.chain([access.system_user.as_str(), "postgres"]).filter(|user| !user.is_empty()));
    let entrances = distinct(startups.iter().map(|(_, database)| *database).chain(["postgres", "template1"]));
    let passwords = distinct(access.passwords_after(PASSWORDS).into_iter().chain([""]));

    let mut logins = Vec::new();
    let mut databases = Vec::new();
    let mut failure = Error::login(&users);
    'users: for &user in &users {
        'passwords: for &password in &passwords {
            for database in &entrances {
                let login = Login { user, password };
                let mut client = Client::open(connect, access).await?;
                let Some(refusal) = client.log_in(login, database).await? else {
                    let rows = client.query(LIST_DATABASES, "the databases", &mut Budget::new(u64::MAX)).await?;
                    databases = rows.iter().flat_map(|row| &row.fields).map(|(_, name)| text(name)).collect();
                    logins.push(login);
                    if client.is_superuser { break 'users } else { continue 'users }
                };
                match refusal.code.as_str() {
                    "28P01" => continue 'passwords,
                    // An unknown role, no rule in pg_hba.conf, an unknown database, or no CONNECT privilege.
                    "28000" if refusal.message.ends_with("no encryption") => {
                        let reason = "pg_hba.conf allows no known user to connect without TLS";
                        failure = Error::unreadable("the databases", reason);
                    }
                    "28000" | "3D000" | "42501" => {}
                    _ => failure = Error::unreadable("the databases", refusal.message),
                }
            }
            continue 'users;
        }
    }
    if logins.is_empty() { Err(failure) } else { Ok((logins, databases)) }
}

struct Refusal {
    /// The SQLSTATE.
    code: String,
    message: String,
}

impl Refusal {
    fn of(body: &ErrorResponseBody) -> Self {
        let field = |kind| body.fields().find(|field| Ok(field.type_() == kind)).ok().flatten();
        let value = |kind| field(kind).map(|field| text(field.value_bytes())).unwrap_or_default();
        Self { code: value(b'C'), message: value(b'M') }
    }
}

struct Client {
    wire: Wire,
    is_superuser: bool,
}

impl Client {
    async fn open(connect: Connect<'_>, access: &Access) -> Result<Self, Error> {
        Ok(Self { wire: Wire::open(connect, access.max_bytes).await?, is_superuser: false })
    }

    /// Returns `None` if the server accepts the login.
    async fn log_in(&mut self, Login { user, password }: Login<'_>, database: &str) -> Result<Option<Refusal>, Error> {
        let mut out = BytesMut::new();
        frontend::startup_message([("user", user), ("database", database), ("client_encoding", "UTF8")], &mut out)?;
        self.wire.send(&out.split()).await?;
        if !matches!(self.wire.peek(2).await?, [b'R' | b'E', 0]) {
            return Err(Error::OtherServer);
        }

        loop {
            match self.next_message().await? {
                Message::AuthenticationCleartextPassword => frontend::password_message(password.as_bytes(), &mut out)?,
                Message::AuthenticationMd5Password(body) => {
                    let hash = md5_hash(user.as_bytes(), password.as_bytes(), body.salt());
                    frontend::password_message(hash.as_bytes(), &mut out)?;
                }
                Message::AuthenticationSasl(_) => {
                    frontend::sasl_initial_response(scram::MECHANISM, scram::first_message("").as_bytes(), &mut out)?;
                }
                Message::AuthenticationSaslContinue(body) => {
                    frontend::sasl_response(scram::final_message("", password, body.data())?.as_bytes(), &mut out)?;
                }
                Message::AuthenticationGss | Message::AuthenticationSspi => return Err(Error::AuthenticationMethod),
                Message::ParameterStatus(body) if body.name()? == "is_superuser" => {
                    self.is_superuser = body.value()? == "on";
                }
                Message::ErrorResponse(body) => return Ok(Some(Refusal::of(&body))),
                Message::ReadyForQuery(_) => return Ok(None),
                _ => {}
            }
            if !out.is_empty() {
                self.wire.send(&out.split()).await?;
            }
        }
    }

    async fn read_database(&mut self, database: &str, budget: &mut Budget) -> Result<Vec<Table>, Error> {
        let listing = format!("{BEGIN}; {LIST_TABLES}");
        let mut tables = Vec::new();
        let listed = self.query(&listing, database, &mut Budget::new(u64::MAX)).await?;
        let generated = self.query(LIST_GENERATED, database, &mut Budget::new(u64::MAX)).await?;
        for row in listed {
            let [schema, table, kind] = row.fields.as_array().ok_or(Error::Malformed)?.each_ref().map(|it| text(&it.1));
            // The rows of a partitioned table are in its partitions, but a child that inherits is a table of its own.
            let scope = if kind == "p" { "" } else { "ONLY" };
            let select = format!("SELECT * FROM {scope} {}.{}", quote(&schema, "\""), quote(&table, "\""));
            let own = generated
                .iter()
                .filter(|column| text(&column.fields[0].1) == schema && text(&column.fields[1].1) == table);
            let generated = own.map(|column| text(&column.fields[2].1)).collect();
            let name = if schema == "public" { table } else { format!("{schema}.{table}") };
            let rows = self.query(&select, &format!("{database}.{name}"), budget).await?;
            tables.push(Table { generated, ..Table::new(TableKind::Table, database, &name, rows) });
        }
        Ok(tables)
    }

    async fn query(&mut self, sql: &str, subject: &str, budget: &mut Budget) -> Result<Vec<Row>, Error> {
        let mut out = BytesMut::new();
        frontend::query(sql, &mut out)?;
        self.wire.send(&out).await?;

        let mut columns: Vec<(String, u32)> = Vec::new();
        let mut rows = Vec::new();
        loop {
            match self.next_message().await? {
                Message::RowDescription(body) => {
                    columns = body.fields().map(|field| Ok((field.name().to_owned(), field.type_oid()))).collect()?;
                }
                Message::DataRow(body) => {
                    let mut fields = Vec::new();
                    for ((name, type_oid), range) in columns.iter().zip(body.ranges().collect::<Vec<_>>()?) {
                        let Some(value) = range.map(|range| &body.buffer()[range]) else { continue };
                        let value = if *type_oid == BYTEA_OID { decode_bytea(value)? } else { value.to_vec() };
                        fields.push((name.clone(), value));
                    }
                    rows.push(budget.row(fields)?);
                }
                Message::ErrorResponse(body) => return Err(Error::unreadable(subject, Refusal::of(&body).message)),
                Message::ReadyForQuery(_) => return Ok(rows),
                _ => {}
            }
        }
    }

    async fn next_message(&mut self) -> Result<Message, Error> {
        loop {
            if let Some(message) = Message::parse(&mut self.wire.received).map_err(malformed)? {
                return Ok(message);
            }
            self.wire.receive().await?;
        }
    }
}

fn decode_bytea(value: &[u8]) -> Result<Vec<u8>, Error> {
    let digit = |byte: u8| char::from(byte).to_digit(16).ok_or(Error::Malformed);
    let (pairs, _) = value.strip_prefix(b"\\x").ok_or(Error::Malformed)?.as_chunks();
    pairs.iter().map(|&[high, low]| Ok((digit(high)? * 16 + digit(low)?) as u8)).collect()
}
