//! Redis and Valkey.

use crate::table::Budget;
use crate::wire::Wire;
use crate::{Access, Connect, Error, Table, TableKind, distinct, text};
use bytes::Buf;
use std::collections::BTreeSet;
use std::time::Duration;

/// The commands with which a client of the inline protocol is likely to start.
const INLINE_COMMANDS: &str = "APPEND AUTH CLIENT DECR DECRBY DEL EVAL EXISTS EXPIRE GET HDEL HELLO HGET HGETALL \
    HINCRBY HMSET HSET HSETNX INCR INCRBY INCRBYFLOAT INFO JSON.SET LPOP LPUSH LRANGE MGET MSET MULTI PING PSETEX RPOP \
    RPUSH SADD SELECT SET SETEX SETNX SISMEMBER SREM WATCH XADD ZADD ZINCRBY ZREM";
/// The number of keys whose commands are sent together.
const PIPELINE_KEYS: usize = 200;

type Command = Vec<Vec<u8>>;

pub(crate) fn recognize(opening: &[u8]) -> bool {
    let Some((line, rest)) = split_line(opening) else { return false };
    let name = text(line.split(|byte| *byte == b' ').next().unwrap_or_default()).to_uppercase();
    let is_http = line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0");
    let is_array = line.strip_prefix(b"*").and_then(number).is_some() && rest.starts_with(b"$");
    is_array || (!is_http && INLINE_COMMANDS.split(' ').any(|known| known == name))
}

fn split_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (line, rest) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\n')?);
    Some((line.strip_suffix(b"\r").unwrap_or(line), &rest[1..]))
}

fn number(digits: &[u8]) -> Option<usize> {
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Removes the next complete command from a client's opening.
fn take_command(opening: &mut &[u8]) -> Option<Command> {
    let line;
    (line, *opening) = split_line(opening)?;
    let Some(count) = line.strip_prefix(b"*") else {
        return Some(line.split(|byte| *byte == b' ').map(<[u8]>::to_vec).collect());
    };
    let argument = |_| {
        let (length, rest) = split_line(opening)?;
        let (argument, rest) = rest.split_at_checked(number(length.strip_prefix(b"$")?)?)?;
        *opening = rest.get(2..)?;
        Some(argument.to_vec())
    };
    (0..number(count)?).map(argument).collect()
}

/// The AUTH commands to try, starting with the application's own.
fn logins(access: &Access) -> Vec<Command> {
    let mut credentials = Vec::new();
    for mut opening in access.openings.iter().map(Vec::as_slice) {
        while let Some(command) = take_command(&mut opening) {
            let is_hello = command.first().is_some_and(|name| name.eq_ignore_ascii_case(b"HELLO"));
            match command.iter().position(|word| word.eq_ignore_ascii_case(b"AUTH")) {
                Some(at) if at == 0 || is_hello => credentials.push(command.into_iter().skip(at + 1).take(2).collect()),
                _ => {}
            }
        }
    }
    let passwords = access.passwords_after(&["REDIS_PASSWORD", "VALKEY_PASSWORD"]);
    credentials.extend(passwords.into_iter().map(|password| vec![password.into()]));
    distinct(credentials).into_iter().map(|words| [vec![b"AUTH".to_vec()], words].concat()).collect()
}

pub(crate) async fn read(connect: Connect<'_>, access: &Access) -> Result<Vec<Table>, Error> {
    let has_published = access.openings.iter().any(|opening| {
        text(opening).to_uppercase().lines().any(|line| matches!(line.split(' ').next(), Some("PUBLISH" | "SPUBLISH")))
    });
    let mut failure = None;
    for login in logins(access).into_iter().chain([command("PING", None)]) {
        let mut client = Client(Wire::open(connect, access.max_bytes).await?);
        // Passwords are only sent to a server that has answered in RESP.
        client.send(&[command("PING", None)]).await?;
        if !matches!(client.0.peek(1).await?, b"+" | b"-") {
            return Err(Error::OtherServer);
        }
        match client.reply("the keys").await {
            Err(Error::Unreadable { subject, reason }) if !reason.starts_with("NO") => {
                return Err(Error::Unreadable { subject, reason });
            }
            // NOAUTH and NOPERM.
            Ok(_) | Err(Error::Unreadable { .. }) => {}
            Err(error) => return Err(error),
        }
        // The reason for refusing a login is dropped, because it can quote the password.
        match client.call(login).await {
            Err(Error::Unreadable { .. }) => continue,
            result => result?,
        };
        match client.read_databases(has_published, &mut Budget::new(access.max_bytes)).await {
            Err(error @ Error::Unreadable { .. }) => failure = failure.or(Some(error)),
            result => return result,
        }
    }
    Err(failure.unwrap_or(Error::login(["any user"])))
}

/// Splits `words` at spaces, and inserts the key after the command's name.
fn command(words: &str, key: Option<&[u8]>) -> Command {
    let mut command: Command = words.split(' ').map(Vec::from).collect();
    command.splice(1..1, key.map(Vec::from));
    command
}

/// A string or a number in a reply, and the number of arrays around it.
struct Leaf {
    depth: usize,
    value: Vec<u8>,
}

struct Client(Wire);

impl Client {
    async fn read_databases(&mut self, has_published: bool, budget: &mut Budget) -> Result<Vec<Table>, Error> {
        // An ACL can forbid INFO. A cluster then reveals itself by refusing SELECT.
        let info = match self.call(command("INFO all", None)).await {
            Err(Error::Unreadable { .. }) => String::new(),
            reply => first_text(&reply?),
        };
        if info.contains("cluster_enabled:1") {
            return Err(Error::Cluster);
        }
        if info.contains("_mode:sentinel") {
            return Err(Error::OtherServer);
        }

        // The statistics include the commands of scripts. Without them, only the clients' first commands are known.
        let mut tables = Vec::new();
        if has_published || info.contains("cmdstat_publish:") || info.contains("cmdstat_spublish:") {
            tables.push(Table::new(TableKind::Channels, "", "", Vec::new()));
        }
        for database in (0_u32..).map(|index| index.to_string()) {
            match self.call(command(&format!("SELECT {database}"), None)).await {
                Err(Error::Unreadable { reason, .. }) if reason.contains("out of range") => break,
                result => result?,
            };
            for keys in self.scan(budget).await?.chunks(PIPELINE_KEYS) {
                tables.extend(self.read_keys(&database, keys, budget).await?);
            }
        }
        Ok(tables)
    }

    /// Lists the keys of the selected database in sorted order.
    async fn scan(&mut self, budget: &mut Budget) -> Result<Vec<Vec<u8>>, Error> {
        let mut keys = BTreeSet::new();
        let mut cursor = "0".to_owned();
        loop {
            let reply = self.call(command(&format!("SCAN {cursor} COUNT 1000"), None)).await?;
            cursor = first_text(&reply);
            for key in reply.into_iter().skip(1) {
                budget.spend(key.value.len())?;
                keys.insert(key.value);
            }
            if cursor == "0" {
                return Ok(keys.into_iter().collect());
            }
        }
    }

    async fn read_keys(&mut self, database: &str, keys: &[Vec<u8>], budget: &mut Budget) -> Result<Vec<Table>, Error> {
        self.send(&keys.iter().map(|key| command("TYPE", Some(key))).collect::<Vec<_>>()).await?;
        let mut reads = Vec::new();
        let mut typed = Vec::new();
        for key in keys {
            let name = text(key);
            let kind = first_text(&self.reply(&name).await?);
            let words = match kind.as_str() {
                // The key has expired since the scan.
                "none" => continue,
                "string" => "GET",
                "hash" => "HGETALL",
                "list" => "LRANGE 0 -1",
                "set" => "SMEMBERS",
                "zset" => "ZRANGE 0 -1 WITHSCORES",
                "stream" => "XRANGE - +",
                "ReJSON-RL" => "JSON.GET",
                _ => return Err(Error::unreadable(&name, format!("the type {kind} is not supported"))),
            };
            reads.extend([command(words, Some(key)), command("PTTL", Some(key))]);
            typed.push((name, kind));
        }

        self.send(&reads).await?;
        let mut tables = Vec::new();
        for (name, kind) in typed {
            let content = self.reply(&name).await?;
            let lifetime_ms = first_text(&self.reply(&name).await?);
            let has_expired = lifetime_ms == "-2";
            if !has_expired {
                let rows = rows_of(&kind, content).into_iter().map(|row| budget.row(row)).collect::<Result<_, _>>()?;
                let kind = if kind == "stream" { TableKind::Stream } else { TableKind::Key };
                let expires_in = lifetime_ms.parse().ok().map(Duration::from_millis);
                tables.push(Table { expires_in, ..Table::new(kind, database, &name, rows) });
            }
        }
        Ok(tables)
    }

    async fn call(&mut self, command: Command) -> Result<Vec<Leaf>, Error> {
        self.send(&[command]).await?;
        self.reply("the keys").await
    }

    async fn send(&mut self, commands: &[Command]) -> Result<(), Error> {
        let mut out = Vec::new();
        for command in commands {
            out.extend(format!("*{}\r\n", command.len()).bytes());
            for word in command {
                out.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
            }
        }
        self.0.send(&out).await
    }

    /// Reads one reply in RESP2, and flattens its arrays. Nulls are left out.
    async fn reply(&mut self, subject: &str) -> Result<Vec<Leaf>, Error> {
        let wire = &mut self.0;
        let mut leaves = Vec::new();
        // The number of elements that each open array still lacks.
        let mut missing = vec![1];
        while let Some(count) = missing.pop() {
            if count == 0 {
                continue;
            }
            let depth = missing.len();
            missing.push(count - 1);

            while !wire.received.contains(&b'\n') {
                wire.receive().await?;
            }
            let (line, rest) = split_line(&wire.received).ok_or(Error::Malformed)?;
            let line = line.to_vec();
            wire.received.advance(wire.received.len() - rest.len());
            match line.as_slice() {
                b"$-1" | b"*-1" => {}
                [b'+' | b':', value @ ..] => leaves.push(Leaf { depth, value: value.to_vec() }),
                [b'-', reason @ ..] => return Err(Error::unreadable(subject, text(reason))),
                [b'*', count @ ..] => missing.push(number(count).ok_or(Error::Malformed)?),
                [b'$', length @ ..] => {
                    let length = number(length).ok_or(Error::Malformed)?;
                    let value = wire.peek(length.saturating_add(2)).await?[..length].to_vec();
                    wire.received.advance(length + 2);
                    leaves.push(Leaf { depth, value });
                }
                _ => return Err(Error::Malformed),
            }
        }
        Ok(leaves)
    }
}

fn first_text(reply: &[Leaf]) -> String {
    reply.first().map(|leaf| text(&leaf.value)).unwrap_or_default()
}

fn rows_of(kind: &str, mut content: Vec<Leaf>) -> Vec<Vec<(String, Vec<u8>)>> {
    let field = |name: &str, leaf: &Leaf| (name.to_owned(), leaf.value.clone());
    let pairs = |leaves: &[Leaf]| -> Vec<_> {
        leaves.as_chunks().0.iter().map(|[name, value]| field(&text(&name.value), value)).collect()
    };
    // The order of a hash or a set depends on the server's random seed.
    if kind == "set" {
        content.sort_by(|left, right| left.value.cmp(&right.value));
    }
    match kind {
        "hash" => {
            let mut fields = pairs(&content);
            fields.sort();
            vec![fields]
        }
        "zset" => {
            let members = content.as_chunks().0.iter();
            members.map(|[member, score]| vec![field("member", member), field("score", score)]).collect()
        }
        // An entry is [id, [name, value, ...]], so the ids separate the entries.
        "stream" => content.split(|leaf| leaf.depth == 2).skip(1).map(pairs).collect(),
        _ => content.iter().map(|leaf| vec![field("value", leaf)]).collect(),
    }
}
