//! Reads the tables of an application through the tools of its databases.
//!
//! A script takes the place of the user's check, and prints each row as an INSERT statement. A database's files cannot
//! be searched directly, because they also contain deleted rows and aborted transactions.

use regex_lite::Regex;
use scenarios_program::shell::quote;
use scenarios_system::services::container::Container;
use scenarios_system::{Member, Role};
use std::fmt::Write;
use std::sync::LazyLock;

/// A server's program at the start of a command, or Bitnami's script for it.
static SERVER: LazyLock<Regex> = LazyLock::new(|| {
    let program = r"(?:^|[;&] *|exec |entrypoint\.sh |sh -c )(?:\S*/)?(postgres|mysqld|mariadbd)(?: |$)";
    Regex::new(&format!(r"{program}|scripts/(postgres|mysql|mariadb)(?:ql)?/run\.sh")).expect("it is valid")
});

/// Prints the SQLite databases in the folders that follow it. `grep` exits with 1 if it finds none.
const SQLITE: &str = r#"dump_sqlite() {
  grep -rls '^SQLite format 3' "$@" | while read -r file; do
    if [ "$(head -c 15 "$file")" = 'SQLite format 3' ]; then sqlite3 -bail "$file" .dump || exit; fi
  done
}
"#;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Server {
    Postgres,
    /// Also MariaDB.
    Mysql,
}

fn variable<'a>(member: &'a Member, names: &[&str]) -> Option<&'a str> {
    let value = |name: &&str| member.environment.iter().find(|(own, _)| own == name);
    names.iter().find_map(value).map(|(_, value)| value.as_str())
}

fn server_of(member: &Member) -> Option<Server> {
    // The entry scripts of the official images start their server if the command has only options.
    let has_only_options =
        member.container.is_some() && member.command.get(1).is_some_and(|word| word.starts_with('-'));
    let is_of_image = has_only_options && member.command[0].ends_with("entrypoint.sh");
    let line = member.command.join(" ");
    match SERVER.captures(&line).and_then(|found| Some(found.get(1).or(found.get(2))?.as_str())) {
        _ if member.role != Role::Service => None,
        Some("postgres") => Some(Server::Postgres),
        Some(_) => Some(Server::Mysql),
        None if is_of_image && variable(member, &["PGDATA"]).is_some() => Some(Server::Postgres),
        None if is_of_image && variable(member, &["MYSQL_MAJOR", "MARIADB_VERSION"]).is_some() => Some(Server::Mysql),
        None => None,
    }
}

pub(crate) fn has_readable_tables(member: &Member) -> bool {
    server_of(member).is_some()
}

/// The command that prints this server's rows, and its password. The command reads that from `$password`.
fn dump_command(member: &Member, server: Server) -> (String, &str) {
    let host = quote(&member.name);
    match server {
        Server::Postgres => {
            let port = member.port.or_else(|| variable(member, &["PGPORT"])?.parse().ok()).unwrap_or(5432);
            let dump =
                format!("PGPASSWORD=$password pg_dumpall --data-only --inserts --no-password -h {host} -p {port}");
            let command = match variable(member, &["POSTGRES_USER", "POSTGRESQL_USERNAME", "PGUSER"]) {
                Some(user) => format!("{dump} -U {}", quote(user)),
                None if member.container.is_some() => format!("{dump} -U postgres"),
                // Without --username, initdb names the superuser after the system's user.
                None => format!("{dump} || {dump} -U postgres"),
            };
            let password = variable(member, &["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD", "PGPASSWORD"]);
            (command, password.unwrap_or_default())
        }
        Server::Mysql => {
            let own = variable(member, &["MYSQL_USER", "MARIADB_USER"]);
            let own = own.zip(variable(member, &["MYSQL_PASSWORD", "MARIADB_PASSWORD"]));
            let root = variable(member, &["MYSQL_ROOT_PASSWORD", "MARIADB_ROOT_PASSWORD"]);
            let (user, password) = root.map(|password| ("root", password)).or(own).unwrap_or(("root", ""));
            let command = format!(
                "MYSQL_PWD=$password $(command -v mariadb-dump || echo mysqldump) --all-databases --no-create-info \
                 --skip-extended-insert --skip-lock-tables --no-tablespaces --hex-blob --protocol tcp \
                 -h {host} -P {} -u {}",
                member.port.unwrap_or(3306),
                quote(user)
            );
            (command, password)
        }
    }
}

/// The check that prints the tables of these members. If a database runs from an image, so does the check, because
/// that image has the tools of the right version.
pub fn table_dump(members: &[Member]) -> Member {
    let mut script = SQLITE.to_owned();
    let mut environment = Vec::new();
    let mut others = String::new();
    for (index, member) in members.iter().enumerate() {
        let Some(server) = server_of(member) else {
            let _ = write!(others, " \"$KAFKA_TRIAL_HOSTS\"/{}", quote(&member.name));
            continue;
        };
        let (command, password) = dump_command(member, server);
        let _ = writeln!(script, "password=$PASSWORD_{index}; {command} || exit");
        environment.push((format!("PASSWORD_{index}"), password.to_owned()));
    }
    let _ = writeln!(script, "dump_sqlite /dev/null{others}");

    let image = members.iter().find(|member| server_of(member).is_some() && member.container.is_some());
    environment.extend(image.and_then(|member| Some(("PATH".to_owned(), variable(member, &["PATH"])?.to_owned()))));
    let container = image.and_then(|member| member.container.as_ref()).map(|own| Container {
        images: own.images.clone(),
        resolved: own.resolved.clone(),
        folder: Some("/".to_owned()),
        ..Container::default()
    });
    Member { environment, container, ..Member::of_check(&script) }
}

/// Calls `found` with the table and the bytes of each row in the script's output. Binary values are decoded.
pub(crate) fn for_each_row(dump: &[u8], mut found: impl FnMut(&str, &[u8])) {
    static INSERT: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^INSERT INTO (?:public\.)?(.+?) ?(?:\([^()]*\) )?(?:OVERRIDING SYSTEM VALUE )?VALUES")
            .expect("it is valid")
    });

    let mut table = None;
    let mut is_system = false;
    for line in dump.split(|byte| *byte == b'\n') {
        if line.starts_with(b"USE `") || line.starts_with(b"-- Dump completed") {
            is_system = line == b"USE `mysql`;" || line == b"USE `sys`;";
        }
        let head = String::from_utf8_lossy(&line[..line.len().min(1000)]);
        if let Some(insert) = INSERT.captures(&head).filter(|_insert| table.is_none()) {
            table = Some(insert[1].replace(['"', '`'], ""));
        }
        if let Some(name) = table.as_ref().filter(|name| !is_system && !name.starts_with("sqlite_")) {
            found(name, &with_decoded_binaries(line));
        }
        // A value can span lines.
        if line.ends_with(b");") {
            table = None;
        }
    }
}

/// Replaces the hexadecimal literals of SQLite, PostgreSQL and MySQL with their bytes.
fn with_decoded_binaries(mut row: &[u8]) -> Vec<u8> {
    const PREFIXES: [&[u8]; 5] = [b"X'", b"x'", b"'\\x", b"(0x", b",0x"];

    let mut decoded = Vec::with_capacity(row.len());
    while let Some((first, rest)) = row.split_first() {
        let Some(mut digits) = PREFIXES.iter().find_map(|prefix| row.strip_prefix(*prefix)) else {
            decoded.push(*first);
            row = rest;
            continue;
        };
        decoded.push(b' ');
        let digit = |byte: &u8| char::from(*byte).to_digit(16);
        while let [high, low, rest @ ..] = digits
            && let Some((high, low)) = digit(high).zip(digit(low))
        {
            decoded.push((high * 16 + low) as u8);
            digits = rest;
        }
        row = digits;
    }
    decoded
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios_system::services::member::in_shell;

    #[test]
    fn a_server_is_recognized_by_its_program_and_not_by_an_argument() {
        let server = |command: Vec<String>| server_of(&Member { command, role: Role::Service, ..Member::default() });
        let words = |line: &str| line.split(' ').map(str::to_owned).collect();
        assert_eq!(server(in_shell("/usr/bin/postgres -D db")), Some(Server::Postgres));
        assert_eq!(server(words("docker-entrypoint.sh mariadbd")), Some(Server::Mysql));
        assert_eq!(server(words("/opt/bitnami/scripts/postgresql/run.sh")), Some(Server::Postgres));
        assert_eq!(server(in_shell("psql -d postgres -f schema.sql")), None);
        assert_eq!(server(words("postgres_exporter")), None);
    }

    #[test]
    fn rows_get_their_tables_and_other_statements_are_left_out() {
        let dump = "INSERT INTO public.\"Orders\" OVERRIDING SYSTEM VALUE VALUES ('a\nb', '\\x6162');\n\
                    SELECT pg_catalog.setval('id', 7310001);\n\
                    USE `mysql`;\nINSERT INTO `help` VALUES\n(1);\nUSE `shop`;\nINSERT INTO `paid` VALUES (0x63);\n\
                    INSERT INTO stored VALUES(X'6b6579');\nINSERT INTO sqlite_sequence VALUES('stored',1);\n";
        let mut rows = Vec::new();
        for_each_row(dump.as_bytes(), |table, row| rows.push((table.to_owned(), String::from_utf8_lossy(row).into())));
        let ends = [("Orders", "('a"), ("Orders", "b',  ab');"), ("paid", " c);"), ("stored", "( key');")];
        let rows: Vec<(String, String)> = rows;
        assert_eq!(rows.len(), ends.len(), "{rows:?}");
        assert!(rows.iter().zip(ends).all(|(row, end)| row.0 == end.0 && row.1.ends_with(end.1)), "{rows:?}");
    }
}
