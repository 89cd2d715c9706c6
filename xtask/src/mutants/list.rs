//! The table of a round. Each mutation needs its label before any of them runs, so that no result can influence a label.

use super::sites::Mutation;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

const COLUMNS: [&str; 7] = ["id", "place", "change", "label", "reason", "found by", "result"];
const ID: usize = 0;
const LABEL: usize = 3;
const FOUND_BY: usize = 5;
const RESULT: usize = 6;
const LABELS: [&str; 3] = ["serious", "minor", "harmless"];

type Row = [String; COLUMNS.len()];

pub(super) struct List {
    path: PathBuf,
    rows: Mutex<Vec<Row>>,
}

/// An editor may have removed the tabs at the end of a line.
fn parse_row(line: &str) -> Row {
    let mut cells = line.split('\t');
    std::array::from_fn(|_| cells.next().unwrap_or_default().trim().to_owned())
}

fn write(path: &Path, rows: &[Row]) -> Result<()> {
    let lines = rows.iter().map(|row| row.join("\t") + "\n");
    fs::write(path, COLUMNS.join("\t") + "\n" + &String::from_iter(lines))
        .with_context(|| format!("cannot write {}", path.display()))
}

impl List {
    /// Adds the mutations that the file lacks, and fails unless each has a label.
    pub(super) fn open<'a>(path: &Path, mutations: impl Iterator<Item = &'a Mutation>) -> Result<Self> {
        let text = if path.exists() { fs::read_to_string(path)? } else { String::new() };
        let mut rows: Vec<Row> = text.lines().skip(1).filter(|line| !line.trim().is_empty()).map(parse_row).collect();
        for mutation in mutations {
            let (id, Mutation { file, line, description, .. }) = (mutation.id(), mutation);
            if rows.iter().all(|row| row[ID] != id) {
                rows.push(parse_row(&format!("{id}\t{file}:{line}\t{description}")));
            }
        }
        write(path, &rows)?;

        let missing = rows.iter().filter(|row| !LABELS.contains(&&*row[LABEL])).count();
        ensure!(
            missing == 0,
            "{} lacks {missing} labels; give each row one of {LABELS:?}, and run this again",
            path.display()
        );
        Ok(List { path: path.to_owned(), rows: rows.into() })
    }

    fn rows(&self) -> MutexGuard<'_, Vec<Row>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// 0 for a serious mutation.
    pub(super) fn rank(&self, id: &str) -> Option<usize> {
        let rows = self.rows();
        let row = rows.iter().find(|row| row[ID] == id)?;
        LABELS.iter().position(|label| row[LABEL] == *label)
    }

    /// Saves a result at once, because a round takes long.
    pub(super) fn record(&self, id: &str, found_by: Option<&str>, result: &str) -> Result<()> {
        let mut rows = self.rows();
        if let Some(row) = rows.iter_mut().find(|row| row[ID] == id) {
            row[FOUND_BY] = found_by.unwrap_or_default().to_owned();
            row[RESULT] = result.to_owned();
        }
        write(&self.path, &rows)
    }

    pub(super) fn rates(&self) -> [String; LABELS.len()] {
        let rows = self.rows();
        LABELS.map(|label| {
            let tried = rows.iter().filter(|row| row[LABEL] == label && !row[RESULT].is_empty());
            let found = tried.clone().filter(|row| !row[FOUND_BY].is_empty());
            format!("{label}: {} of {}", found.count(), tried.count())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_needs_all_labels_and_keeps_them_with_its_results() {
        let mutations = crate::mutants::sites::find("a.rs", "fn f(a: bool) -> u8 { if a { 1 } else { 2 } }").unwrap();
        let path = std::env::temp_dir().join(format!("mutants-{}.tsv", std::process::id()));
        assert!(List::open(&path, mutations.iter()).is_err());

        fs::write(&path, fs::read_to_string(&path).unwrap().replace("\t\t\t\t\n", "\tserious\r\n")).unwrap();
        let list = List::open(&path, mutations.iter()).unwrap();
        list.record(&mutations[0].id(), Some("storm"), "found").unwrap();
        list.record(&mutations[1].id(), None, "missed").unwrap();

        assert_eq!(List::open(&path, mutations.iter()).unwrap().rates()[0], "serious: 1 of 2");
        fs::remove_file(path).unwrap();
    }
}
