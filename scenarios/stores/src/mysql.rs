//! MySQL and MariaDB.

use crate::error::{Error, malformed};
use crate::table::Budget;
use crate::wire::{Wire, max_response_bytes};
use crate::{Access, Connect, Row, Table, TableKind, distinct, quote, text};
use bytes::BytesMut;
use mysql_common::auth::plugins::{ChallengeResponsePlugin, Context};
use mysql_common::constants::{CapabilityFlags, ColumnType, Command};
use mysql_common::io::ParseBuf;
use mysql_common::packets::{AuthPlugin, AuthSwitchRequest, Column, HandshakePacket, HandshakeResponse};
use mysql_common::proto::MySerialize;
use mysql_common::proto::codec::PacketCodec;
use std::collections::BTreeMap;

const PASSWORDS: &[&str] = &["MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD", "MYSQL_PASSWORD", "MARIADB_PASSWORD"];
const CAPABILITIES: CapabilityFlags = CapabilityFlags::CLIENT_PROTOCOL_41
    .union(CapabilityFlags::CLIENT_LONG_PASSWORD)
    .union(CapabilityFlags::CLIENT_SECURE_CONNECTION);
const ER_SECURE_TRANSPORT_REQUIRED: [u8; 2] = 3159_u16.to_le_bytes();

const BEGIN: [&str; 3] = [
    "SET NAMES utf8mb4, time_zone = '+00:00', sql_select_limit = 18446744073709551615",
    "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
    "START TRANSACTION WITH CONSISTENT SNAPSHOT",
];
const LIST_TABLES: &str = "SELECT table_schema, table_name FROM information_schema.tables \
    WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') \
    AND table_schema NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys')";
/// Returns a row if the user may read all schemas.
const FIND_GLOBAL_SELECT: &str =
    "SELECT grantee FROM information_schema.user_privileges WHERE privilege_type = 'SELECT'";
const LIST_GENERATED: &str = "SELECT table_schema, table_name, column_name FROM information_schema.columns \
    WHERE extra LIKE '%auto_increment%'";
/// The columns that `SELECT *` leaves out.
const LIST_INVISIBLE_COLUMNS: &str = "SELECT table_schema, table_name, column_name FROM information_schema.columns \
    WHERE extra LIKE '%INVISIBLE%' ORDER BY ordinal_position";

pub(crate) fn recognize(opening: &[u8]) -> bool {
    // The answer to the server's greeting has the sequence number 1, CLIENT_PROTOCOL_41 and a filler of zeros.
    matches!(opening, [_, _, 0, 1, _, flags, ..] if flags & 2 != 0) && opening.get(13..32) == Some(&[0; 19])
}

/// The user in a client's answer to the greeting. A request for TLS has only the 32 bytes before the user.
fn user_of(opening: &[u8]) -> Option<&str> {
    if !recognize(opening) || opening.starts_with(&[32, 0]) {
        return None;
    }
    str::from_utf8(opening.get(36..)?.split(|byte| *byte == 0).next()?).ok()
}

/// The server lists only the tables on which a user has privileges. So without root's password, the result combines
/// what each user of the application can read.
pub(crate) async fn read(connect: Connect<'_>, access: &Access) -> Result<Vec<Table>, Error> {
    let clients: Vec<&str> = access.openings.iter().filter_map(|opening| user_of(opening)).collect();
    let named = access.variables(&["MYSQL_USER", "MARIADB_USER"]).chain(clients.iter().copied());
    let users = distinct(["root"].into_iter().chain(named));

    let mut budget = Budget::new(access.max_bytes);
    let mut tables = BTreeMap::new();
    let mut accepted = Vec::new();
    for &user in &users {
        let Some(mut client) = Client::find_login(connect, access, user).await? else { continue };
        client.add_tables(&mut tables, &mut budget).await?;
        if !client.list::<1>(FIND_GLOBAL_SELECT).await?.is_empty() {
            return tables.into_values().collect();
        }
        accepted.push(user);
    }
    if accepted.is_empty() || clients.iter().any(|user| !accepted.contains(user)) {
        return Err(Error::login(users.iter().filter(|user| !accepted.contains(user))));
    }
    tables.into_values().collect()
}

/// The outcome of reading each table, by schema and name.
type Outcomes = BTreeMap<[String; 2], Result<Table, Error>>;

struct Client {
    wire: Wire,
    codec: PacketCodec,
}

impl Client {
    async fn find_login(connect: Connect<'_>, access: &Access, user: &str) -> Result<Option<Self>, Error> {
        for password in distinct(access.passwords_after(PASSWORDS).into_iter().chain([""])) {
            let mut codec = PacketCodec::default();
            codec.max_allowed_packet = max_response_bytes(access.max_bytes);
            let mut client = Self { wire: Wire::open(connect, access.max_bytes).await?, codec };
            if client.log_in(user, password).await? {
                return Ok(Some(client));
            }
        }
        Ok(None)
    }

    async fn log_in(&mut self, user: &str, password: &str) -> Result<bool, Error> {
        if !matches!(self.wire.peek(5).await?, [_, _, 0, 0, 10 | 0xff]) {
            return Err(Error::OtherServer);
        }
        let greeting = self.next_result("the databases").await?;
        let greeting: HandshakePacket = ParseBuf(&greeting).parse(()).map_err(malformed)?;
        let plugin = greeting.auth_plugin().unwrap_or(AuthPlugin::MysqlNativePassword);
        let mut secret = Secret { password, nonce: greeting.nonce() };
        let mut exchange = plugin.init().or(Err(Error::AuthenticationMethod))?;
        let proof = exchange.run(&secret, &secret.nonce).or(Err(Error::AuthenticationMethod))?;
        let mut response = Vec::new();
        let name = Some(user.as_bytes());
        HandshakeResponse::new(proof.data(), (8, 0, 0), name, None::<&[u8]>, Some(plugin), CAPABILITIES, None, 1 << 30)
            .serialize(&mut response);
        self.send(&response).await?;

        loop {
            let packet = self.next_packet().await?;
            let answer = match packet.as_slice() {
                [0, ..] => return Ok(true),
                [0xff, rest @ ..] if rest.starts_with(&ER_SECURE_TRANSPORT_REQUIRED) => return Err(Error::RequiresTls),
                [0xff, ..] => return Ok(false),
                [0xfe, ..] => {
                    // The server also picks a plugin for an unknown user, so an unsupported one only fails this login.
                    let switch: AuthSwitchRequest = ParseBuf(&packet).parse(()).map_err(malformed)?;
                    let Ok(requested) = switch.auth_plugin().init() else { return Ok(false) };
                    exchange = requested;
                    secret.nonce = switch.plugin_data().to_vec();
                    exchange.run(&secret, &secret.nonce)
                }
                [1, challenge @ ..] | challenge => exchange.run(&secret, challenge),
            };
            let Ok(answer) = answer else { return Ok(false) };
            if let Some(data) = answer.data() {
                self.send(data).await?;
            }
        }
    }

    /// Reads the tables that this login sees, unless another login has read them.
    async fn add_tables(&mut self, tables: &mut Outcomes, budget: &mut Budget) -> Result<(), Error> {
        for statement in BEGIN {
            self.list::<0>(statement).await?;
        }
        let invisible = self.list::<3>(LIST_INVISIBLE_COLUMNS).await?;
        let generated = self.list::<3>(LIST_GENERATED).await?;
        for key in self.list(LIST_TABLES).await? {
            if let Some(Ok(_)) = tables.get(&key) {
                continue;
            }
            let [schema, name] = &key;
            let columns = invisible.iter().filter(|column| column.starts_with(&key));
            let columns: String = columns.map(|[.., column]| format!(", {}", quote(column, "`"))).collect();
            // A secondary index that covers all columns would change the order of the rows.
            let select = format!("SELECT *{columns} FROM {}.{} USE INDEX ()", quote(schema, "`"), quote(name, "`"));
            let table = match self.query(&select, &format!("{schema}.{name}"), budget).await {
                Err(error @ Error::Unreadable { .. }) => Err(error),
                rows => {
                    let own = generated.iter().filter(|column| column.starts_with(&key));
                    let generated = own.map(|[.., column]| column.clone()).collect();
                    Ok(Table { generated, ..Table::new(TableKind::Table, schema, name, rows?) })
                }
            };
            tables.insert(key, table);
        }
        Ok(())
    }

    async fn list<const COLUMNS: usize>(&mut self, sql: &str) -> Result<Vec<[String; COLUMNS]>, Error> {
        let rows = self.query(sql, "the tables", &mut Budget::new(u64::MAX)).await?;
        let names = |row: &Row| Some(row.fields.as_array()?.each_ref().map(|(_, name)| text(name)));
        rows.iter().map(|row| names(row).ok_or(Error::Malformed)).collect()
    }

    async fn query(&mut self, sql: &str, subject: &str, budget: &mut Budget) -> Result<Vec<Row>, Error> {
        self.codec.reset_seq_id();
        self.send(&[&[Command::COM_QUERY as u8], sql.as_bytes()].concat()).await?;
        let mut rows = Vec::new();
        if self.next_result(subject).await?.starts_with(&[0]) {
            return Ok(rows);
        }

        let mut columns: Vec<Column> = Vec::new();
        while let Some(packet) = self.next_before_eof(subject).await? {
            columns.push(ParseBuf(&packet).parse(()).map_err(malformed)?);
        }
        while let Some(packet) = self.next_before_eof(subject).await? {
            let mut values = ParseBuf(&packet);
            let mut fields = Vec::new();
            for column in &columns {
                if let [0xfb, after_null @ ..] = values.0 {
                    values.0 = after_null;
                    continue;
                }
                let mut value = values.checked_eat_lenenc_str().ok_or(Error::Malformed)?.to_vec();
                if column.column_type() == ColumnType::MYSQL_TYPE_BIT {
                    value = value.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)).to_string().into();
                }
                fields.push((text(column.name_ref()), value));
            }
            rows.push(budget.row(fields)?);
        }
        Ok(rows)
    }

    async fn next_before_eof(&mut self, subject: &str) -> Result<Option<Vec<u8>>, Error> {
        let packet = self.next_result(subject).await?;
        let is_eof = packet.starts_with(&[0xfe]) && packet.len() < 9;
        Ok((!is_eof).then_some(packet))
    }

    /// Returns the next packet, unless it reports an error.
    async fn next_result(&mut self, subject: &str) -> Result<Vec<u8>, Error> {
        let packet = self.next_packet().await?;
        match packet.as_slice() {
            [0xff, _, _, b'#', _, _, _, _, _, message @ ..] | [0xff, _, _, message @ ..] => {
                Err(Error::unreadable(subject, text(message)))
            }
            _ => Ok(packet),
        }
    }

    async fn next_packet(&mut self) -> Result<Vec<u8>, Error> {
        let mut packet = Vec::new();
        while !self.codec.decode(&mut self.wire.received, &mut packet).map_err(malformed)? {
            self.wire.receive().await?;
        }
        Ok(packet)
    }

    async fn send(&mut self, mut packet: &[u8]) -> Result<(), Error> {
        let mut out = BytesMut::new();
        self.codec.encode(&mut packet, &mut out).map_err(malformed)?;
        self.wire.send(&out).await
    }
}

/// The input of an authentication plugin. The padding for RSA comes from `getrandom`, which the simulation seeds.
struct Secret<'a> {
    password: &'a str,
    nonce: Vec<u8>,
}

impl Context for &Secret<'_> {
    fn pass(&self) -> &[u8] {
        self.password.as_bytes()
    }

    fn scramble(&self) -> &[u8] {
        &self.nonce
    }

    fn is_ipc_transport(&self) -> bool {
        false
    }

    fn is_tls_transport(&self) -> bool {
        false
    }

    fn server_key_pem(&self) -> Option<&[u8]> {
        None
    }
}
