//! A static picture of one partition: which broker led it, who was in sync, and which processes were down.

use crate::analysis::states::losses::LostRecord;
use crate::analysis::states::{Partition, Process, Replica, Role, Series, States};
use crate::model::RunRecord;
use crate::text::seconds;
use maud::{Html, html};
use std::time::Duration;

const WIDTH: f64 = 960.0;
/// Where the time axis begins. The names of the brokers are on its left.
const LEFT: f64 = 92.0;
const ROW: f64 = 34.0;
/// The number of different colors of leader epochs.
pub(super) const EPOCH_COLORS: [&str; 6] = ["#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#8c6bb1"];

/// The time that the picture shows, and its scale.
struct Window {
    from: Duration,
    to: Duration,
}

impl Window {
    /// All faults and all changes of the partition, with some space around them.
    fn of(run: &RunRecord, partition: &Partition, end: Duration) -> Self {
        let faults = run.faults.iter().flat_map(|fault| [Some(fault.from), fault.to]).flatten();
        let changes = partition.replicas.iter().flat_map(|replica| replica.state.times()).filter(|at| *at > 0);
        let times: Vec<Duration> = faults.chain(changes.map(Duration::from_micros)).collect();
        let from = times.iter().min().copied().unwrap_or_default();
        let to = times.iter().max().copied().unwrap_or(end).max(from + Duration::from_secs(1));
        let space = (to - from) / 12;
        Window { from: from.saturating_sub(space), to: to + space }
    }

    fn x(&self, at: Duration) -> f64 {
        let share = at.saturating_sub(self.from).as_secs_f64() / (self.to - self.from).as_secs_f64();
        LEFT + share.min(1.0) * (WIDTH - LEFT)
    }
}

/// The picture as SVG.
pub(super) fn picture(run: &RunRecord, states: &States, partition: &Partition, lost: &[LostRecord]) -> Html {
    let replicas = &partition.replicas;
    let window = Window::of(run, partition, Duration::from_micros(states.end));
    let height = ROW * (replicas.len() as f64 + 2.0);

    let mut svg = Vec::new();
    faults(&mut svg, run, &window, height);
    for (row, replica) in replicas.iter().enumerate() {
        lane(&mut svg, states, replica, ROW * (row as f64 + 1.0), &window);
    }
    if let Some(record) = lost.iter().find(|record| record.partition == partition.id) {
        let x = window.x(record.lost);
        let y = ROW * 0.5;
        let (beside, anchor) = if x > WIDTH * 0.8 { (x - 5.0, "end") } else { (x + 5.0, "start") };
        let line = format!("M{x:.1} {y:.1}V{:.1}", height - ROW);
        svg.push(html! {
            path.bad stroke="#c00" stroke-width="2" stroke-dasharray="4 3" d=(line) {}
            text.bad-text fill="#c00" font-weight="bold" x=(px(beside)) y=(px(height - ROW + 2.0)) text-anchor=(anchor) {
                @if let Some(offset) = record.offset { "offset " (offset) } @else { "records" } " lost"
            }
        });
    }
    axis(&mut svg, &window, height);

    html! {
        svg viewBox={ "0 0 " (WIDTH) " " (height) } role="img" font-size="13" font-family="sans-serif" {
            title { "Leader and replicas of " (partition.name) " over time" }
            defs {
                pattern #down width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)" {
                    rect.hatch width="2" height="6" fill="#888" {}
                }
            }
            @for shape in svg { (shape) }
        }
    }
}

fn px(length: f64) -> String {
    format!("{length:.1}")
}

/// Faults as shaded areas behind the lanes.
fn faults(svg: &mut Vec<Html>, run: &RunRecord, window: &Window, height: f64) {
    let mut free_from = 0.0;
    for fault in run.faults.iter().filter(|fault| !fault.has_missed()) {
        let from = window.x(fault.onset());
        let width = (window.x(fault.to.unwrap_or(window.to)) - from).max(2.0);
        let bottom = height - ROW * 1.2;
        svg.push(html! {
            rect.fault fill="#d55e00" fill-opacity="0.12" x=(px(from)) y="4" width=(px(width)) height=(px(bottom)) {
                title { (fault.kind) ": " (fault.target) }
            }
        });
        // A label is left out where it would cover the one before.
        let length = fault.kind.word().len() as f64 * 7.5;
        if from >= free_from && from + length < WIDTH {
            svg.push(html! { text.ink x=(px(from + 4.0)) y="18" { (fault.kind) } });
            free_from = from + length + 8.0;
        }
    }
}

/// One broker: a thick bar while it leads, a thin one while it is in sync, and hatching while its process is down.
fn lane(svg: &mut Vec<Html>, states: &States, replica: &Replica, top: f64, window: &Window) {
    let middle = top + ROW / 2.0;
    let process = states.nodes.iter().find(|node| node.name == replica.node).map(|node| &node.process);
    let downtimes =
        process.map(|process| spans(process, window.to, |process| (*process == Process::Down).then_some(())));
    let downtimes = downtimes.unwrap_or_default();
    svg.push(html! { text.ink x="0" y=(px(middle + 4.0)) { (replica.node) } });

    let roles = spans(&replica.state, window.to, |state| state.as_ref().map(|state| (state.role, state.epoch)));
    for (since, until, (role, epoch)) in roles.into_iter().filter(|(_, until, _)| *until > window.from) {
        let [from, to] = [since, until].map(|at| window.x(at));
        let color = usize::try_from(epoch).unwrap_or(0) % EPOCH_COLORS.len();
        let height = match role {
            Role::Leader => 20.0,
            Role::InSync => 6.0,
            _ => 1.0,
        };
        svg.push(html! {
            rect class={ "epoch" (color) } fill=(EPOCH_COLORS[color]) x=(px(from)) y=(px(middle - height / 2.0))
                width=(px((to - from).max(1.0))) height=(px(height)) {}
        });
        // The label must end before the hatching, which has its own label.
        let next_down = downtimes.iter().find(|(_, end, ())| *end > since).map_or(to, |(start, ..)| window.x(*start));
        if role == Role::Leader && to.min(next_down) - from > 110.0 {
            svg.push(html! { text fill="#fff" x=(px(from + 6.0)) y=(px(middle + 4.5)) { "leader, epoch " (epoch) } });
        }
    }
    for (since, until, ()) in downtimes {
        hatch(svg, window, since, until, middle);
    }
}

/// The times in which `look` gives the same result for a series, unless that result is `None`.
fn spans<T, U: PartialEq + Copy>(
    series: &Series<T>,
    end: Duration,
    look: impl Fn(&T) -> Option<U>,
) -> Vec<(Duration, Duration, U)> {
    let looks = Series::sampled(series.times(), |time| series.at(time).and_then(&look));
    let ends = looks.times().skip(1).map(Duration::from_micros).chain([end]);
    let spans = looks.changes().iter().zip(ends);
    spans.filter_map(|((at, look), until)| Some((Duration::from_micros(*at), until, (*look)?))).collect()
}

fn hatch(svg: &mut Vec<Html>, window: &Window, since: Duration, until: Duration, middle: f64) {
    let (from, to) = (window.x(since), window.x(until));
    if to > from {
        svg.push(html! {
            rect.down fill="url(#down)" stroke="#888" x=(px(from)) y=(px(middle - 13.0)) width=(px(to - from)) height="26" {}
            @if to - from > 90.0 { text.ink.halo x=(px(from + 8.0)) y=(px(middle + 4.5)) { "down" } }
        });
    }
}

fn axis(svg: &mut Vec<Html>, window: &Window, height: f64) {
    let length = (window.to - window.from).as_secs_f64();
    let step = [0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 3600.0];
    let step = step.into_iter().find(|step| length / step <= 8.0).unwrap_or(7200.0);
    let mut tick = (window.from.as_secs_f64() / step).ceil() * step;
    while tick < window.to.as_secs_f64() - step / 4.0 {
        let at = Duration::from_secs_f64(tick + 1e-6);
        let x = window.x(at);
        svg.push(html! { text.soft fill="#666" x=(px(x)) y=(px(height - 6.0)) text-anchor="middle" { (seconds(at)) } });
        tick += step;
    }
}
