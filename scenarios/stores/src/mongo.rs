//! MongoDB.
//!
//! Only raw documents are used. `bson::Document` seeds its hasher once per process, which would take random bytes from
//! the first simulation only.

use crate::error::{Error, malformed};
use crate::table::Budget;
use crate::wire::Wire;
use crate::{Access, Connect, Row, Table, TableKind, distinct, scram};
use bson::spec::BinarySubtype;
use bson::{Binary, Bson, RawBsonRef, RawDocument, RawDocumentBuf, cstr, rawdoc};
use serde_json::Value;
use std::collections::BTreeMap;

const OP_QUERY: u32 = 2004;
const OP_MSG: u32 = 2013;
const HEADER_BYTES: usize = 16;
/// The server stores no deeper documents.
const MAX_DEPTH: usize = 200;
const ROOT_USERS: &[&str] = &["MONGO_INITDB_ROOT_USERNAME", "MONGODB_INITDB_ROOT_USERNAME", "MONGODB_ROOT_USER"];
const PASSWORDS: &[&str] =
    &["MONGO_INITDB_ROOT_PASSWORD", "MONGODB_INITDB_ROOT_PASSWORD", "MONGODB_ROOT_PASSWORD", "MONGODB_PASSWORD"];

pub(crate) fn recognize(opening: &[u8]) -> bool {
    word(opening, 8) == Some(0) && matches!(word(opening, 12), Some(OP_QUERY | OP_MSG))
}

fn word(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// The command or the response that a message contains.
fn body_of(message: &[u8]) -> Option<&RawDocument> {
    let after_flags = message.get(HEADER_BYTES + 4..)?;
    let rest = match word(message, 12)? {
        OP_MSG => after_flags.strip_prefix(&[0])?,
        // A collection's name and two numbers precede the query.
        OP_QUERY => after_flags.get(after_flags.iter().position(|byte| *byte == 0)? + 9..)?,
        _ => return None,
    };
    RawDocument::from_bytes(rest.get(..word(rest, 0)? as usize)?).ok()
}

#[derive(Clone, PartialEq)]
struct User {
    name: String,
    /// The database that defines the user.
    source: String,
}

fn user_of(mut opening: &[u8]) -> Option<User> {
    loop {
        let message;
        (message, opening) = opening.split_at_checked(word(opening, 0)? as usize)?;
        let body = body_of(message)?;
        let start = body.get_document("speculativeAuthenticate").unwrap_or(body);
        if let Ok(Some(_)) = start.get("saslStart") {
            let source = start.get_str("db").or(start.get_str("$db")).unwrap_or("admin").to_owned();
            return Some(User { name: scram::user_of(start.get_binary("payload").ok()?.bytes)?, source });
        }
    }
}

/// If no login may list all databases, the result combines the databases of each user of the application.
pub(crate) async fn read(connect: Connect<'_>, access: &Access) -> Result<Vec<Table>, Error> {
    let clients: Vec<User> = access.openings.iter().filter_map(|opening| user_of(opening)).collect();
    let bitnami_root = access.variables(&["MONGODB_ROOT_PASSWORD"]).map(|_| "root");
    let roots = access.variables(ROOT_USERS).chain(bitnami_root);
    let roots = roots.map(|name| User { name: name.to_owned(), source: "admin".to_owned() });
    let users = distinct(roots.chain(clients.iter().cloned()));

    let mut budget = Budget::new(access.max_bytes);
    let mut databases = BTreeMap::new();
    let mut client = Client(Wire::open(connect, access.max_bytes).await?);
    let mut is_complete = client.add_databases(false, &mut databases, &mut budget).await?;
    let mut refused = Vec::new();
    let mut has_logged_in = false;
    for user in &users {
        if is_complete && databases.values().all(Result::is_ok) {
            break;
        }
        let Some(mut client) = Client::find_login(connect, access, user).await? else {
            refused.push(user);
            continue;
        };
        has_logged_in = true;
        if client.add_databases(false, &mut databases, &mut budget).await? {
            is_complete = true;
        } else {
            client.add_databases(true, &mut databases, &mut budget).await?;
        }
    }

    if !is_complete && users.is_empty() {
        return Err(Error::unreadable("the databases", "the server requires a login, and no user is known"));
    }
    if !is_complete && (!has_logged_in || refused.iter().any(|user| clients.contains(user))) {
        return Err(Error::login(refused.iter().map(|user| &user.name)));
    }
    Ok(databases.into_values().collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
}

/// The outcome of reading each database.
type Outcomes = BTreeMap<String, Result<Vec<Table>, Error>>;

struct Client(Wire);

impl Client {
    async fn find_login(connect: Connect<'_>, access: &Access, user: &User) -> Result<Option<Self>, Error> {
        for password in access.passwords_after(PASSWORDS) {
            let mut client = Self(Wire::open(connect, access.max_bytes).await?);
            match client.log_in(user, password).await {
                Err(Error::Unreadable { .. }) => {}
                result => return result.map(|()| Some(client)),
            }
        }
        Ok(None)
    }

    async fn log_in(&mut self, User { name, source }: &User, password: &str) -> Result<(), Error> {
        let payload = |message: String| Binary { subtype: BinarySubtype::Generic, bytes: message.into() };
        let first = payload(scram::first_message(name));
        let start = rawdoc! { "saslStart": 1, "mechanism": scram::MECHANISM, "payload": first };
        let challenge = self.call(source, start, source).await?;
        let id = challenge.get_i32("conversationId").map_err(malformed)?;
        let proof = scram::final_message(name, password, challenge.get_binary("payload").map_err(malformed)?.bytes)?;
        // The exchange ends with an empty message.
        for message in [proof, String::new()] {
            let next = rawdoc! { "saslContinue": 1, "conversationId": id, "payload": payload(message) };
            self.call(source, next, source).await?;
        }
        Ok(())
    }

    /// Reads the databases that no other login has read. Returns whether this login may list the databases.
    async fn add_databases(&mut self, only_own: bool, read: &mut Outcomes, budget: &mut Budget) -> Result<bool, Error> {
        let list = rawdoc! { "listDatabases": 1, "nameOnly": true, "authorizedDatabases": only_own };
        let listing = match self.call("admin", list, "the databases").await {
            Err(Error::Unreadable { reason, .. }) if !only_own && reason == "Unauthorized" => return Ok(false),
            result => result?,
        };
        for entry in documents(&listing, "databases")? {
            let name = entry.get_str("name").map_err(malformed)?;
            if ["admin", "config", "local"].contains(&name) || matches!(read.get(name), Some(Ok(_))) {
                continue;
            }
            let outcome = match self.read_database(name, budget).await {
                Err(error @ Error::Unreadable { .. }) => Err(error),
                tables => Ok(tables?),
            };
            read.insert(name.to_owned(), outcome);
        }
        Ok(true)
    }

    async fn read_database(&mut self, database: &str, budget: &mut Budget) -> Result<Vec<Table>, Error> {
        let list = rawdoc! { "listCollections": 1, "nameOnly": true };
        let name_of = |entry: &RawDocument| {
            let name = entry.get_str("name").map_err(malformed)?;
            let is_view = entry.get_str("type").map_err(malformed)? == "view";
            Ok((!is_view && !name.starts_with("system.")).then(|| name.to_owned()))
        };
        let mut names: Vec<_> = self.drain(database, list, database, name_of).await?.into_iter().flatten().collect();
        names.sort();

        let mut tables = Vec::new();
        for name in &names {
            let row_of = |document: &RawDocument| -> Result<Row, Error> {
                budget.row(vec![(String::new(), json_of(document.into(), 0)?.to_string().into())])
            };
            let subject = format!("{database}.{name}");
            let rows = self.drain(database, rawdoc! { "find": name.as_str() }, &subject, row_of).await?;
            tables.push(Table::new(TableKind::Collection, database, name, rows));
        }
        Ok(tables)
    }

    /// Runs a command that returns a cursor, and converts all of the cursor's documents.
    async fn drain<T>(
        &mut self,
        database: &str,
        mut command: RawDocumentBuf,
        subject: &str,
        mut convert: impl FnMut(&RawDocument) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let mut converted = Vec::new();
        let mut batch = "firstBatch";
        loop {
            let response = self.call(database, command, subject).await?;
            let cursor = response.get_document("cursor").map_err(malformed)?;
            for document in documents(cursor, batch)? {
                converted.push(convert(document)?);
            }
            let id = cursor.get_i64("id").map_err(malformed)?;
            if id == 0 {
                return Ok(converted);
            }
            let (_, collection) = cursor.get_str("ns").map_err(malformed)?.split_once('.').ok_or(Error::Malformed)?;
            command = rawdoc! { "getMore": id, "collection": collection };
            batch = "nextBatch";
        }
    }

    async fn call(&mut self, database: &str, mut body: RawDocumentBuf, subject: &str) -> Result<RawDocumentBuf, Error> {
        body.append(cstr!("$db"), database);
        body.append(cstr!("$readPreference"), rawdoc! { "mode": "primaryPreferred" });
        // The header is followed by the flags, and by the kind of the only section.
        let length = (HEADER_BYTES + 5 + body.as_bytes().len()) as u32;
        let header = [length, 1, 0, OP_MSG, 0].map(u32::to_le_bytes);
        self.0.send(&[header.as_flattened(), &[0], body.as_bytes()].concat()).await?;

        let header = self.0.peek(HEADER_BYTES).await?;
        let [Some(length), Some(OP_MSG)] = [0, 12].map(|at| word(header, at)) else { return Err(Error::OtherServer) };
        self.0.peek(length as usize).await?;
        let message = self.0.received.split_to(length as usize);
        let response = body_of(&message).ok_or(Error::Malformed)?;
        // Unlike the error's name, its message can quote the command or a document.
        match response.get("ok").map_err(malformed)? {
            Some(RawBsonRef::Double(1.0) | RawBsonRef::Int32(1)) => Ok(response.to_owned()),
            _ => Err(Error::unreadable(subject, response.get_str("codeName").unwrap_or("the command failed"))),
        }
    }
}

fn documents<'a>(parent: &'a RawDocument, key: &str) -> Result<Vec<&'a RawDocument>, Error> {
    let elements = parent.get_array(key).map_err(malformed)?.into_iter();
    elements.map(|element| element.map_err(malformed)?.as_document().ok_or(Error::Malformed)).collect()
}

/// Converts a value to relaxed extended JSON.
fn json_of(value: RawBsonRef<'_>, depth: usize) -> Result<Value, Error> {
    let child = |value| json_of(value, depth + 1);
    match value {
        _ if depth > MAX_DEPTH => Err(Error::Malformed),
        RawBsonRef::Array(array) => array.into_iter().map(|element| child(element.map_err(malformed)?)).collect(),
        RawBsonRef::Document(document) => {
            let fields = document.iter().map(|field| field.map_err(malformed));
            fields.map(|field| field.and_then(|(name, value)| Ok((name.as_str(), child(value)?)))).collect()
        }
        scalar => Ok(Bson::try_from(scalar).map_err(malformed)?.into_relaxed_extjson()),
    }
}
