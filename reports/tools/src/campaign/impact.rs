//! What the runs of a campaign did to the user's data: alone, or side by side for the values of `--compare`.

use super::CampaignReport;
use maud::{Html, html};
use reports::impact::{Impacts, Kind, Sample, Spread};
use reports::text::{columns, counted, wrapped};
use std::cmp::Reverse;
use std::fmt::Write;

/// The width of a plot's axis, and the height of each of its rows.
const AXIS: u64 = 280;
const ROW: usize = 40;
/// The most scenarios that get a table of their own.
const MOST_TABLES: usize = 8;

/// The compared values with their figures, or else all runs without a label.
fn sides(report: &CampaignReport) -> Vec<(&str, &Impacts)> {
    let compared =
        report.compared.iter().filter_map(|(label, scenario)| Some((label.as_str(), report.impacts.get(scenario)?)));
    compared.chain(report.compared.is_empty().then_some(("", &report.impact))).collect()
}

/// The figures of some runs as a table, with the heads in its first row.
pub(super) struct Table<'a> {
    impacts: &'a Impacts,
    pub(super) rows: Vec<Vec<String>>,
}

/// Returns a table for each scenario. Of many scenarios, only those that came closest to a limit get a table, which
/// follows a table of all runs.
pub(super) fn tables(report: &CampaignReport) -> Vec<Table<'_>> {
    if !report.compared.is_empty() {
        return vec![Table { impacts: &report.impact, rows: comparison(report) }];
    }
    let count = report.impacts.len();
    let mut own: Vec<(&String, &Impacts)> = report.impacts.iter().collect();
    if count > MOST_TABLES {
        own.retain(|(_, impacts)| impacts.use_of_limits().is_some());
        own.sort_by_key(|(_, impacts)| Reverse(impacts.use_of_limits()));
        own.truncate(MOST_TABLES);
    }

    let title = if count > MOST_TABLES { "all scenarios" } else { "" };
    let all = (count == 0 || count > MOST_TABLES)
        .then(|| Table { impacts: &report.impact, rows: report.impact.table(title, count > 0) });
    let own = own
        .into_iter()
        .map(|(name, impacts)| Table { impacts, rows: impacts.table(if count > 1 { name } else { "" }, false) });
    all.into_iter().chain(own).filter(|table| !table.rows.is_empty()).collect()
}

fn comparison(report: &CampaignReport) -> Vec<Vec<String>> {
    let sides = sides(report);
    let heads =
        ["median / worst"].into_iter().chain(sides.iter().map(|(label, _)| *label)).map(str::to_owned).collect();
    let kinds = report.impact.kinds.iter().filter(|(kind, all)| **kind == Kind::Lost || all.worst() > 0);
    let rows = kinds.map(|(kind, _)| {
        let cells = sides.iter().map(|(_, impacts)| match impacts.kinds.get(kind) {
            Some(one) if kind.is_gauge() => format!("{} / {}", kind.show(one.median()), kind.show(one.worst())),
            Some(one) if one.worst() > 0 => {
                let [median, worst] = [one.median(), one.worst()].map(|amount| kind.show(amount));
                format!("{median} / {worst}, in {} of {}", one.runs_from(1), counted(one.runs_from(0), "run"))
            }
            Some(_) => "none".to_owned(),
            None => "not measured".to_owned(),
        });
        [kind.label().to_owned()].into_iter().chain(cells).collect()
    });
    [heads].into_iter().chain(rows).collect()
}

/// What the worst run of each side says, its command, and its folder.
fn worst_runs(report: &CampaignReport) -> Vec<(String, &String, Option<&String>)> {
    let all = sides(report).into_iter().filter_map(|(label, impacts)| {
        let spread = impacts.worst_kind()?;
        let with = if label.is_empty() { "" } else { " with " };
        Some((
            format!("The worst run{with}{label}: {}", spread.text),
            &spread.sample.reproduce,
            impacts.folder.as_ref(),
        ))
    });
    all.collect()
}

pub(super) fn text(report: &CampaignReport) -> String {
    let mut text = Vec::from_iter(tables(report).iter().map(|table| columns(&table.rows, 2))).join("\n");
    // The worst run is often another one than the failed run, and would distract from that.
    if !report.failures.is_empty() {
        return text;
    }
    for (sentence, command, folder) in worst_runs(report) {
        let _ = writeln!(text, "{}", wrapped(&sentence, 0));
        text.extend(
            [command].into_iter().chain(folder).filter(|line| !line.is_empty()).map(|line| format!("  {line}\n")),
        );
    }
    text
}

pub(crate) fn section(report: &CampaignReport) -> Html {
    html! {
        @if !report.impact.kinds.is_empty() {
            section {
                h2 { "What happened to the data" }
                @for table in &tables(report) { (table_with_plots(report, table)) }
                @if report.impact.suffered().next().is_some() {
                    p.soft {
                        "A larger dot stands for more runs. The bar marks the median."
                        @if !report.failures.is_empty() {
                            " These are the runs as they were drawn."
                            " A shrunk run above has fewer faults and other figures."
                        }
                    }
                }
                @for (sentence, command, folder) in worst_runs(report) {
                    @let name = folder.and_then(|folder| folder.rsplit('/').next());
                    p { (sentence) @if let Some(name) = name { " " a href={ (name) "/report.html" } { "See it" } } }
                    pre { (command) }
                }
            }
        }
    }
}

/// The terminal's table, with a plot in each row.
fn table_with_plots(report: &CampaignReport, table: &Table<'_>) -> Html {
    let [heads, rows @ ..] = &table.rows[..] else { return html! {} };
    let sides = if report.compared.is_empty() { vec![("", table.impacts)] } else { sides(report) };
    let row = |cells: &[String]| {
        let suffered = table.impacts.suffered().find(|(kind, _)| kind.label() == cells[0]);
        html! {
            @for (index, cell) in cells.iter().enumerate() {
                @let is_seed = report.compared.is_empty() && index + 1 == cells.len();
                @match suffered {
                    Some((_, all)) if is_seed => td { (worst_seed(report, &all.sample, cell)) },
                    _ => td { (cell) },
                }
            }
            td { @if let Some((kind, all)) = suffered { (plot(kind, all.worst(), &sides)) } }
        }
    };

    html! {
        table.impact {
            tr { @for head in heads { th { (head) } } th { "all runs" } }
            @for cells in rows { tr { (row(cells)) } }
        }
    }
}

/// A link to the page of the run. If the campaign has not kept that page, the seed unfolds the command of the run.
fn worst_seed(report: &CampaignReport, run: &Sample, text: &str) -> Html {
    let is_worst = report.impact.worst_run().is_some_and(|worst| worst.k == run.k);
    let failure = report.failures.iter().find(|failure| failure.reproduce == run.reproduce);
    let folder = match &report.impact.folder {
        Some(folder) if is_worst => Some(folder),
        _ => failure.and_then(|failure| failure.folder.as_ref()),
    };

    match folder.and_then(|folder| folder.rsplit('/').next()) {
        Some(name) => html! { a href={ (name) "/report.html" } { (text) } },
        // The shards of older releases lack the commands of passing runs.
        None if run.reproduce.is_empty() => html! { (text) },
        None => html! { details { summary { (text) } pre { (run.reproduce) } } },
    }
}

/// One row of dots for each side, on a common axis from 0 to `most`.
fn plot(kind: Kind, most: u64, sides: &[(&str, &Impacts)]) -> Html {
    let place = |amount: u64| (u128::from(amount) * u128::from(AXIS) / u128::from(most)) as usize;
    let row = |index: usize, name: &str, spread: &Spread| {
        let (y, mut dots) = (ROW * index + 30, [0_u64; AXIS as usize + 1]);
        spread.runs.iter().for_each(|(amount, runs)| dots[place(*amount)] += runs);
        let radius = |runs: u64| format!("{:.1}", 2.5 + 6.0 * (runs as f64 / spread.runs_from(0) as f64).sqrt());
        html! {
            text y=(y - 14) { (name) }
            path.axis d={ "M0 " (y) "h" (AXIS) } {}
            @for (x, runs) in dots.into_iter().enumerate().filter(|(_, runs)| *runs > 0) {
                circle cx=(x) cy=(y) r=(radius(runs)) style={ "fill:var(--epoch" (index % 6) ")" } {}
            }
            path d={ "M" (place(spread.median())) " " (y - 10) "v20" } {}
        }
    };

    let (label, bottom) = (kind.label(), ROW * sides.len() + 18);
    // A single row has no name above its dots.
    let top = if sides.len() == 1 { 18 } else { 0 };
    html! {
        svg role="img" aria-label=(label) viewBox={ "-10 " (top) " " (AXIS + 20) " " (bottom + 4 - top) } {
            @for (index, (name, impacts)) in sides.iter().enumerate() {
                @if let Some(spread) = impacts.kinds.get(&kind) { (row(index, name, spread)) }
            }
            text y=(bottom) { "0" }
            text x=(AXIS) y=(bottom) text-anchor="end" { (kind.show(most)) }
        }
    }
}
