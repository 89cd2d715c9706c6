//! SQLite.

use crate::table::Budget;
use crate::{Error, Row, Table, TableKind, quote};
use rusqlite::Connection;
use rusqlite::types::ValueRef;

/// The type `shadow` marks the tables in which a virtual table keeps its data.
const LIST_TABLES: &str = "SELECT name FROM pragma_table_list \
    WHERE schema = 'main' AND type IN ('table', 'virtual') AND name NOT GLOB 'sqlite_*' ORDER BY name";
/// A journal ends with these bytes if it names a super-journal.
const JOURNAL_MAGIC: &[u8] = b"\xd9\xd5\x05\xf9\x20\xa1\x63\xd7";

/// Whether a file with these first bytes is a database.
pub fn is_sqlite(file: &[u8]) -> bool {
    file.starts_with(b"SQLite format 3\0")
}

/// Reads the committed rows of a database, given the contents of its file, its `-wal` and its `-journal`.
pub fn read_sqlite(
    database: &[u8],
    wal: Option<&[u8]>,
    journal: Option<&[u8]>,
    max_bytes: u64,
) -> Result<Vec<Table>, Error> {
    // SQLite would look for the super-journal among the real files, and take its absence for a commit.
    if journal.is_some_and(|journal| journal.ends_with(JOURNAL_MAGIC)) {
        return Err(Error::unreadable("the database", "a transaction across attached databases is unfinished"));
    }

    // SQLite applies a WAL or a hot journal only when it opens real files.
    let folder = tempfile::tempdir().map_err(Error::Copy)?;
    for (name, content) in [("copy", Some(database)), ("copy-wal", wal), ("copy-journal", journal)] {
        if let Some(content) = content {
            std::fs::write(folder.path().join(name), content).map_err(Error::Copy)?;
        }
    }
    let failed = |error| Error::unreadable("the database", error);
    let connection = Connection::open(folder.path().join("copy")).map_err(failed)?;
    connection.execute_batch("PRAGMA synchronous = OFF").map_err(failed)?;
    let mut listing = connection.prepare(LIST_TABLES).map_err(failed)?;
    let names: Vec<String> = listing.query_map([], |row| row.get(0)).and_then(Iterator::collect).map_err(failed)?;

    let mut budget = Budget::new(max_bytes);
    let table = |name: &String| Ok(Table::new(TableKind::Table, "", name, read_rows(&connection, name, &mut budget)?));
    names.iter().map(table).collect()
}

fn read_rows(connection: &Connection, table: &str, budget: &mut Budget) -> Result<Vec<Row>, Error> {
    let failed = |error| Error::unreadable(table, error);
    // An index that covers all columns would change the order of the rows.
    let mut select =
        connection.prepare(&format!("SELECT * FROM {} NOT INDEXED", quote(table, "\""))).map_err(failed)?;
    let columns: Vec<String> = select.column_names().map(str::to_owned).collect();

    let mut cursor = select.query([]).map_err(failed)?;
    let mut rows = Vec::new();
    while let Some(row) = cursor.next().map_err(failed)? {
        let mut fields = Vec::new();
        for (index, column) in columns.iter().enumerate() {
            let value = match row.get_ref(index).map_err(failed)? {
                ValueRef::Null => continue,
                ValueRef::Integer(number) => number.to_string().into(),
                ValueRef::Real(number) => number.to_string().into(),
                ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes.to_vec(),
            };
            fields.push((column.clone(), value));
        }
        rows.push(budget.row(fields)?);
    }
    Ok(rows)
}
