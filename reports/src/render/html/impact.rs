//! The client impact of a run on its page.

use super::data::FEW_BROKERS;
use crate::analysis::RunReport;
use crate::analysis::failure;
use crate::analysis::impact::{self, BrokerState, Impact, Kind, Line, Link, LinkKind, Why};
use crate::render::html::inline_code::with_code;
use crate::text::{moment, number, seconds};
use maud::{Html, html};
use std::time::Duration;

/// Every harm with its causes, and the figures of each topic.
pub(super) fn section(report: &RunReport) -> Html {
    let impact = &*report.impact();
    let mut lines = impact.lines(false);
    lines.sort_by_key(|line| !failure::exceeds_limit(report, line.entry));

    let details = html! { (table(&impact::table(impact, false))) (racks(impact)) };
    html! {
        @if !lines.is_empty() || !details.clone().into_string().is_empty() {
            section.account aria-labelledby="impact" {
                h2 #impact { "Client impact" }
                ul {
                    @for Line { entry, why } in lines {
                        li.harm[entry.kind <= Kind::FullDisks] {
                            (entry.sentence) " " span.soft { (with_code(&why)) }
                        }
                    }
                }
                (details)
            }
        }
    }
}

/// For each long wait, a bar for each link of its chain.
pub(super) fn chains(report: &RunReport) -> Html {
    let impact = &*report.impact();
    let chains: Vec<&Why> = impact.lines(false).iter().filter_map(|line| line.entry.why.as_ref()).collect();

    html! {
        @if !chains.is_empty() {
            section #why aria-labelledby="waited" {
                h2 #waited { "Why clients waited" }
                p.soft { "Each indented line is a cause of the line above it. Its bar shows when it held during the wait." }
                @for why in chains {
                    ul.chain { @for (depth, link) in why.outline() { (row_of_chain(why.wait(), link, depth)) } }
                }
            }
        }
    }
}

fn row_of_chain(wait: &Link, link: &Link, depth: usize) -> Html {
    /// The width of the picture, in its own units.
    const WIDTH: u64 = 1000;
    const THINNEST: u64 = 5;

    let lasted = wait.to_ms.saturating_sub(wait.from_ms).max(1);
    let x = |ms: u64| (ms.saturating_sub(wait.from_ms).saturating_mul(WIDTH) / lasted).min(WIDTH);
    let width = x(link.to_ms).saturating_sub(x(link.from_ms)).max(THINNEST);
    let look = match link.kind {
        LinkKind::Wait => "ink",
        LinkKind::Fault => "fault",
        LinkKind::Unknown => "soft",
        _ => "epoch0",
    };

    html! {
        li {
            div { @for _ in 0..depth { i {} } span { (link.sentence()) } }
            a href={ "#t=" (moment(Duration::from_millis(link.from_ms))) } aria-label="Show its start" {
                svg viewBox={ "0 0 " (WIDTH) " 1" } preserveAspectRatio="none" {
                    rect.(look) x=(x(link.from_ms)) width=(width) height="1" {}
                }
            }
        }
    }
}

/// The first row has the heads.
fn table(rows: &[Vec<String>]) -> Html {
    html! {
        @if let [heads, rows @ ..] = rows {
            table {
                tr { @for head in heads { th { (head) } } }
                @for row in rows { tr { @for cell in row { td { (cell) } } } }
            }
        }
    }
}

fn racks(impact: &Impact) -> Html {
    let mut brokers: Vec<_> = impact.brokers.iter().collect();
    let is_large = brokers.len() > FEW_BROKERS || brokers.iter().any(|broker| broker.rack.is_some());
    let Some(at) = impact.worst_moment_ms.filter(|_| is_large) else { return html! {} };
    brokers.sort_by(|a, b| a.rack.cmp(&b.rack));

    let counts = |broker: &BrokerState| match (broker.leads, broker.offline) {
        (leads, 0) => format!("leads {}", number(leads)),
        (0, offline) => format!("{} offline", number(offline)),
        (leads, offline) => format!("leads {}, {} offline", number(leads), number(offline)),
    };
    html! {
        p.soft { "Partitions of each broker at " (seconds(Duration::from_millis(at))) }
        .racks {
            @for rack in brokers.chunk_by(|a, b| a.rack == b.rack) {
                div {
                    strong { @if let Some(name) = &rack[0].rack { "rack " (name) } @else { "no rack" } }
                    @for broker in rack { span.harm[broker.offline > 0] { (broker.name) br; (counts(broker)) } }
                }
            }
        }
    }
}
