//! The account of a run on its page.

use super::escape::Text;
use crate::account::{self, Account, Kind, Line};
use crate::text::{number, seconds};
use broker_types::lean::LeanSort;
use std::fmt::Write;
use std::time::Duration;

/// A cluster without racks gets its brokers listed if it has more than this.
const FEW_BROKERS: usize = 5;

pub(super) fn section(account: &Account) -> String {
    if account.entries.is_empty() {
        return String::new();
    }
    let mut html = String::from("<section class=\"account\" aria-label=\"What happened to the data\"><ul>");
    for Line { entry, why } in account.lines(false) {
        let class = if entry.kind <= Kind::FullDisks { " class=\"harm\"" } else { "" };
        let _ = write!(
            html,
            "<li{class}><strong>{}</strong> <span class=\"soft\">{}</span></li>",
            Text(&entry.sentence),
            Text(&why)
        );
    }
    html + "</ul>" + &table(&account::table(account, false)) + &racks(account) + "</section>"
}

/// The first row has the heads.
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    let mut html = String::new();
    for (index, row) in rows.iter().enumerate() {
        let tag = if index == 0 { "th" } else { "td" };
        let cells: Vec<_> = row.iter().map(|cell| format!("<{tag}>{}</{tag}>", Text(cell))).collect();
        let _ = write!(html, "<tr>{}</tr>", cells.concat());
    }
    if html.is_empty() { html } else { format!("<table>{html}</table>") }
}

fn racks(account: &Account) -> String {
    let mut brokers: Vec<_> = account.brokers.iter().collect();
    let is_large = brokers.len() > FEW_BROKERS || brokers.iter().any(|broker| broker.rack.is_some());
    let Some(at) = account.worst_moment_ms.filter(|_| is_large) else { return String::new() };
    brokers.lean_sort_by(|a, b| a.rack.cmp(&b.rack));
    let mut html = format!(
        "<p class=\"soft\">Partitions of each broker at {}</p><div class=\"racks\">",
        seconds(Duration::from_millis(at))
    );
    for rack in brokers.chunk_by(|a, b| a.rack == b.rack) {
        let name = rack[0].rack.as_ref().map_or("no rack".to_owned(), |name| format!("rack {name}"));
        let _ = write!(html, "<div><strong>{}</strong>", Text(&name));
        for broker in rack {
            let (class, counts) = match (broker.leads, broker.offline) {
                (leads, 0) => ("", format!("leads {}", number(leads))),
                (0, offline) => ("harm", format!("{} offline", number(offline))),
                (leads, offline) => ("harm", format!("leads {}, {} offline", number(leads), number(offline))),
            };
            let _ = write!(html, "<span class=\"{class}\">{}<br>{counts}</span>", Text(&broker.name));
        }
        html.push_str("</div>");
    }
    html + "</div>"
}
