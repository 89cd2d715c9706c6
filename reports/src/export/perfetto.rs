//! A run for <https://ui.perfetto.dev>, as a protobuf with track events.
//!
//! Each node has a track with its processes, and below it one for each partition that it has led. Faults and slow requests are slices,
//! too. The logs are counters.

use crate::fault::phrase;
use crate::{RunReport, Timeline};
use broker_types::lean::LeanMap;
use broker_types::observation::{BecameLeader, HighWatermark, ReplicaRole};
use broker_types::{NodeId, Observation, TopicIdPartition};
use checker::{OpKind, Outcome};
use std::time::Duration;

/// Faster requests are only part of the counters.
const SLOW: Duration = Duration::from_millis(500);

/// Renders a run.
#[must_use]
pub fn perfetto(report: &RunReport) -> Vec<u8> {
    let timeline = &report.timeline;
    let end =
        Duration::from_millis(report.simulated_ms).max(timeline.observed.last().map_or(Duration::ZERO, |one| one.at));
    let mut trace = Trace::default();
    faults(&mut trace, timeline, end);
    nodes(&mut trace, timeline, end);
    logs(&mut trace, timeline);
    slow_requests(&mut trace, timeline, end);
    let violations = trace.track("violations", None, false);
    for violation in &report.violations {
        if let Some(at) = violation.at_ns {
            trace.event(Duration::from_nanos(at), violations, Kind::Instant(&violation.check));
        }
    }
    trace.bytes
}

fn faults(trace: &mut Trace, timeline: &Timeline, end: Duration) {
    let parent = trace.track("faults", None, false);
    for fault in &timeline.faults {
        // Faults overlap, and the slices of one track must not.
        let track = trace.track(&fault.kind, Some(parent), false);
        trace.slice(fault.from, fault.to.unwrap_or(end), track, &phrase(fault, timeline));
    }
}

fn nodes(trace: &mut Trace, timeline: &Timeline, end: Duration) {
    let tracks: LeanMap<NodeId, u64> =
        timeline.nodes.iter().map(|(node, name)| (*node, trace.track(name, None, false))).collect();
    let mut started: LeanMap<NodeId, Duration> = LeanMap::new();
    let mut runs = Vec::new();
    for change in &timeline.processes {
        if change.is_running {
            started.insert(change.node, change.at);
        } else if let Some(from) = started.remove(&change.node) {
            runs.push((change.node, from, change.at));
        }
    }
    runs.extend(started.into_iter().map(|(node, from)| (node, from, end)));
    for (node, from, to) in runs {
        if let Some(track) = tracks.get(&node) {
            trace.slice(from, to, *track, "running");
        }
    }
    // Who leads each partition, since when, and in which epoch.
    let mut leaders: LeanMap<TopicIdPartition, (NodeId, Duration, String)> = LeanMap::new();
    let mut led = Vec::new();
    for one in &timeline.observed {
        if let Observation::BecameLeader(BecameLeader { partition, leader_epoch, .. }) = &one.fact {
            let name = format!("leads {}, epoch {leader_epoch}", timeline.partition_name(*partition));
            let former = leaders.insert(*partition, (one.node, one.at, name));
            led.extend(former.map(|former| (*partition, former, one.at)));
        }
    }
    led.extend(leaders.into_iter().map(|(partition, leader)| (partition, leader, end)));
    let mut below: LeanMap<(NodeId, TopicIdPartition), u64> = LeanMap::new();
    for (partition, (node, from, name), to) in led {
        let parent = tracks.get(&node).copied();
        let track = *below
            .entry((node, partition))
            .or_insert_with(|| trace.track(&timeline.partition_name(partition), parent, false));
        trace.slice(from, to, track, &name);
    }
}

/// The log end and the high watermark of each leader.
fn logs(trace: &mut Trace, timeline: &Timeline) {
    let mut counters: LeanMap<TopicIdPartition, [u64; 2]> = LeanMap::new();
    for one in &timeline.observed {
        let Observation::HighWatermark(HighWatermark { partition, high_watermark, log_end, role, .. }) = &one.fact
        else {
            continue;
        };
        if *role != ReplicaRole::Leader {
            continue;
        }
        let name = timeline.partition_name(*partition);
        let [end, watermark] = *counters.entry(*partition).or_insert_with(|| {
            ["log end", "high watermark"].map(|what| trace.track(&format!("{name} {what}"), None, true))
        });
        trace.event(one.at, end, Kind::Counter(log_end.0));
        trace.event(one.at, watermark, Kind::Counter(high_watermark.0));
    }
}

fn slow_requests(trace: &mut Trace, timeline: &Timeline, end: Duration) {
    let parent = trace.track("slow requests of clients", None, false);
    // A track for each number of requests that go on at the same time, and when its last one ended.
    let mut lanes: Vec<(u64, Duration)> = Vec::new();
    for op in &timeline.history.ops {
        let from = Duration::from_nanos(op.invoked.0);
        let to = op.returned.map_or(end, |at| Duration::from_nanos(at.0));
        if to.saturating_sub(from) < SLOW || matches!(op.kind, OpKind::Poll(_)) {
            continue;
        }
        let free = lanes.iter().position(|(_, busy_until)| *busy_until <= from);
        let lane = free.unwrap_or_else(|| {
            lanes.push((trace.track("requests", Some(parent), false), Duration::ZERO));
            lanes.len() - 1
        });
        lanes[lane].1 = to;
        let outcome = match op.outcome {
            Outcome::Ok => "",
            Outcome::Fail => ", failed",
            Outcome::Unknown => ", no answer",
        };
        let what = match &op.kind {
            OpKind::Send(send) => format!("produce to {}", timeline.partition_name(send.partition)),
            OpKind::EndTransaction(ended) if ended.commit => "commit".to_owned(),
            OpKind::EndTransaction(_) => "abort".to_owned(),
            OpKind::CommitOffsets(_) => "commit offsets".to_owned(),
            OpKind::InitProducer(_) => "init producer".to_owned(),
            _ => "request".to_owned(),
        };
        trace.slice(from, to, lanes[lane].0, &format!("{what}{outcome}"));
    }
}

enum Kind<'a> {
    Begin(&'a str),
    End,
    Instant(&'a str),
    Counter(i64),
}

/// The packets of a trace.
#[derive(Default)]
struct Trace {
    bytes: Vec<u8>,
    tracks: u64,
}

impl Trace {
    /// Describes a track and returns its id.
    fn track(&mut self, name: &str, parent: Option<u64>, is_counter: bool) -> u64 {
        self.tracks += 1;
        let mut track = Message::default();
        track.number(1, self.tracks);
        track.text(2, name);
        if let Some(parent) = parent {
            track.number(5, parent);
        }
        if is_counter {
            track.bytes(8, &[]);
        }
        let mut packet = Message::default();
        packet.bytes(60, &track.0);
        self.packet(packet);
        self.tracks
    }

    fn slice(&mut self, from: Duration, to: Duration, track: u64, name: &str) {
        self.event(from, track, Kind::Begin(name));
        self.event(to.max(from), track, Kind::End);
    }

    fn event(&mut self, at: Duration, track: u64, kind: Kind<'_>) {
        let mut event = Message::default();
        let (number, name) = match &kind {
            Kind::Begin(name) => (1, *name),
            Kind::End => (2, ""),
            Kind::Instant(name) => (3, *name),
            Kind::Counter(_) => (4, ""),
        };
        event.number(9, number);
        event.number(11, track);
        if !name.is_empty() {
            event.text(23, name);
        }
        if let Kind::Counter(value) = kind {
            event.number(30, value.cast_unsigned());
        }
        let mut packet = Message::default();
        packet.number(8, u64::try_from(at.as_nanos()).unwrap_or(u64::MAX));
        packet.bytes(11, &event.0);
        self.packet(packet);
    }

    fn packet(&mut self, mut packet: Message) {
        // All packets are from one writer.
        packet.number(10, 1);
        let mut trace = Message(std::mem::take(&mut self.bytes));
        trace.bytes(1, &packet.0);
        self.bytes = trace.0;
    }
}

/// A protobuf message.
#[derive(Default)]
struct Message(Vec<u8>);

impl Message {
    fn number(&mut self, field: u64, value: u64) {
        self.varint(field << 3);
        self.varint(value);
    }

    fn text(&mut self, field: u64, text: &str) {
        self.bytes(field, text.as_bytes());
    }

    fn bytes(&mut self, field: u64, bytes: &[u8]) {
        self.varint(field << 3 | 2);
        self.varint(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push((value & 0x7f) as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fields of a message: their numbers, and a value or bytes.
    fn fields(mut bytes: &[u8]) -> Vec<(u64, u64, &[u8])> {
        fn varint(bytes: &mut &[u8]) -> u64 {
            let mut value = 0;
            for shift in (0..).step_by(7) {
                let (first, rest) = bytes.split_first().expect("a complete number");
                *bytes = rest;
                value |= u64::from(first & 0x7f) << shift;
                if first & 0x80 == 0 {
                    break;
                }
            }
            value
        }
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            let key = varint(&mut bytes);
            let value = varint(&mut bytes);
            let (content, rest) = bytes.split_at(if key & 7 == 2 { value as usize } else { 0 });
            bytes = rest;
            fields.push((key >> 3, value, content));
        }
        fields
    }

    #[test]
    fn every_slice_has_an_end_on_its_track() {
        let mut trace = Trace::default();
        let node = trace.track("broker-1", None, false);
        let below = trace.track("orders-0", Some(node), false);
        trace.slice(Duration::from_secs(1), Duration::from_secs(300), below, "leads orders-0, epoch 3");
        let packets: Vec<_> = fields(&trace.bytes).into_iter().map(|(_, _, packet)| fields(packet)).collect();
        assert_eq!(packets.len(), 4);
        let event = |packet: &Vec<(u64, u64, &[u8])>| {
            let at = packet.iter().find(|(number, ..)| *number == 8).expect("a time").1;
            let event = fields(packet.iter().find(|(number, ..)| *number == 11).expect("an event").2);
            let value = |wanted| event.iter().find(|(number, ..)| *number == wanted).map(|(_, value, _)| *value);
            (at, value(9), value(11))
        };
        assert_eq!(event(&packets[2]), (1_000_000_000, Some(1), Some(below)));
        assert_eq!(event(&packets[3]), (300_000_000_000, Some(2), Some(below)));
    }
}
