//! `report.html`: one run as one file that needs no network.
//!
//! The file has the verdict, the timeline and a picture as plain HTML and SVG, the states and the events of the run as
//! compressed data, and scripts that draw them. The same run always gives the same bytes.

mod data;
mod escape;
mod events;
mod impact;
pub mod inline_code;
pub mod notes;
mod opening;
mod overview;
mod picture;
mod plots;
pub mod replay;
pub mod scripts;
mod shown;
mod summary;
mod tape;
mod traffic;

use crate::analysis::RunReport;
use crate::analysis::impact::figures::outages;
use crate::analysis::states::{Resolution, Source, States, losses, micros};
use crate::analysis::summary::Summary;
use crate::model::RunRecord;
use crate::model::scenery::View;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
pub(crate) use data::Data;
pub(crate) use escape::embedded;
pub use escape::fill;
use escape::json_in_script;
use maud::{Html, html};
use serde_json::json;
use shown::Shown;
use std::time::Duration;

const TEMPLATE: &str = include_str!("assets/page.html");
/// The page has this many messages, and one more for each few events.
const LEAST_MESSAGES: usize = 2_500;
const EVENTS_PER_MESSAGE: usize = 12;

/// The page of one run.
pub fn page(report: &RunReport) -> std::io::Result<String> {
    let run = &report.run;
    let impact = report.impact();
    let summary = Summary::new(report, &impact);
    let lost = losses::of_report(report);
    let shown = Shown::of(run);
    let (view, ms) = opening::opening(report, &lost);
    let resolution = Resolution { slot: micros(shown.resolution), since: 0 };
    let states = States::of(Source { run, lost: &lost, resolution, now: None, with_keys: view == View::Keys });
    let end = Duration::from_micros(states.end);

    let focus = opening::focus(report, &summary, &lost).and_then(|id| states.partition(id));
    let moments = overview::moments(report);
    let limit = LEAST_MESSAGES + (shown.observed.len() + shown.ops.len()) / EVENTS_PER_MESSAGE;
    let sample = traffic::thinned(&run.traffic.messages, &moments, limit);
    let data = Data::new(run, &states, &moments, &sample, !report.violations.is_empty());

    let (columns, events) = events::columns(run, &shown)?;
    let outages = outages::of_run(run).into_values().filter(|outage| outage.to - outage.from > Duration::from_secs(1));
    let (step, plots) = plots::plots(run, end);
    let head = json!({
        "opening": {
            "view": view,
            "at": ms.map(|ms| ms * 1000),
            "first": opening::first_moment(report, &lost, focus).map_or(states.end / 2, micros),
            "partition": focus.and_then(|focus| states.partitions.iter().position(|other| other.id == focus.id)),
        },
        "traffic_end": impact.traffic_end.map(micros),
        "violations": Vec::from_iter(report.violations.iter().filter_map(|violation| Some(violation.at_ns? / 1000))),
        "outages": Vec::from_iter(outages.map(|outage| [outage.from, outage.to].map(micros))),
        "plots": plots,
        "plot_step": micros(step),
        "columns": columns,
    });

    Ok(fill(
        TEMPLATE,
        &[
            // The scripts of the page have this number, and scripts in a text cannot know it.
            ("nonce", &format!("{:032x}", report.fingerprint)),
            ("title", &format!("{} · {}", report.scenario, report.verdict)),
            ("style", &scripts::style()),
            ("verdict", &summary::verdict(report, &summary)),
            ("summary", &summary::blocks(report, &summary)),
            ("account", &impact::section(report)),
            ("reproduce", &overview::reproduce(report, end)),
            ("life", &overview::life(report)),
            ("story", &overview::timeline(report)),
            ("output", &html! { (impact::chains(report)) (node_logs(run)?) (overview::output(report)) }),
            ("violations", &overview::violations(report)),
            ("checks", &overview::checks(report)),
            ("partition", &focus.map_or("no partition", |partition| &partition.name)),
            ("picture", &focus.map(|partition| picture::picture(run, &states, partition, &lost)).unwrap_or_default()),
            ("left_out", &overview::left_out(report, &shown)),
            ("head", &json_in_script(&head)),
            ("states", &STANDARD.encode(gzip(&serde_json::to_vec(&data)?)?)),
            ("events", &STANDARD.encode(events)),
            ("scripts", &STANDARD.encode(gzip(scripts::of_report().into_string().as_bytes())?)),
        ],
    ))
}

/// The logs of Apache Kafka. A script shows them up to the moment of the page.
fn node_logs(run: &RunRecord) -> std::io::Result<Html> {
    let Some(kafka) = &run.kafka else { return Ok(html! {}) };
    let lines: Vec<_> = kafka.lines().map(|line| (micros(line.at), run.node_name(line.node), &line.text)).collect();
    Ok(html! {
        section #logs aria-labelledby="logged" {
            h2 #logged { "What the nodes logged until this moment" }
            p.soft { "kafka.log in the folder of the run has all lines." }
        }
        script type="text/plain" id="log-lines" { (STANDARD.encode(gzip(&serde_json::to_vec(&lines)?)?)) }
    })
}

pub(crate) fn gzip(bytes: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut zip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(6));
    std::io::Write::write_all(&mut zip, bytes)?;
    zip.finish()
}

#[cfg(test)]
mod tests;
