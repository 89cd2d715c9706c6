//! `trial scenario list`.

use crate::arguments::{Common, Format};
use reports::text::counted;
use scenarios_file::CatalogEntry;
use scenarios_program::{Error, Result};

/// The folders whose scenarios answer a user's question, in the order of the list. The others test our own code.
const FOR_USERS: [&str; 12] = [
    "leadership",
    "replication",
    "isr",
    "network",
    "clusters",
    "clients",
    "groups",
    "transactions",
    "disk",
    "cleanup",
    "tiered",
    "time",
];
const REGRESSIONS: &str = "regressions";

pub(crate) fn list(folder: Option<&str>, tags: &[String], common: &Common) -> Result<()> {
    let mut entries = scenarios_file::list_catalog();
    let mut folders: Vec<String> = entries.iter().map(|entry| folder_of(entry).to_owned()).collect();
    folders.sort_by_key(|name| (FOR_USERS.iter().position(|first| first == name).unwrap_or(usize::MAX), name.clone()));
    folders.dedup();

    entries.retain(|entry| {
        folder.is_none_or(|folder| entry.is_in(folder))
            && (tags.is_empty() || entry.tags.iter().any(|tag| tags.contains(tag)))
    });
    if entries.is_empty() {
        return Err(Error::NothingSelected(format!(
            "no scenario has this folder and tag; the folders are {}",
            folders.join(", ")
        )));
    }
    if common.format == Format::Json {
        outln!("{:#}", serde_json::to_value(&entries).unwrap_or_default());
        return Ok(());
    }

    let selected = entries.len();
    if folder.is_none() && tags.is_empty() && !common.verbose {
        entries.retain(|entry| !entry.is_in(REGRESSIONS));
    }
    let width = entries.iter().map(|entry| entry.name.len()).max().unwrap_or(0);
    for name in &folders {
        let own: Vec<_> = entries.iter().filter(|entry| entry.is_in(name)).collect();
        // Headings go to stderr, so that each line of stdout still begins with the name of a scenario.
        if !own.is_empty() && !common.quiet {
            eprintln!("\n{name}");
        }
        for entry in own {
            let tags = if entry.tags.is_empty() { String::new() } else { format!("  [{}]", entry.tags.join(", ")) };
            outln!("{:<width$}  {}{tags}", entry.name, entry.question);
        }
    }

    let hidden = (selected - entries.len()) as u64;
    if hidden > 0 && !common.quiet {
        eprintln!("\n`trial scenario list {REGRESSIONS}` has {} of former bugs.", counted(hidden, "more scenario"));
    }
    Ok(())
}

fn folder_of(entry: &CatalogEntry) -> &str {
    entry.path.rsplit('/').nth(1).unwrap_or_default()
}
