//! A run for <https://ui.perfetto.dev>, as a protobuf with track events.
//!
//! Each node has a track with its processes, and below it one for each partition that it has led. Faults and slow requests are slices,
//! too. The logs are counters.

use broker_types::lean::LeanMap;
use broker_types::observation::{BecameLeader, HighWatermark, ReplicaRole};
use broker_types::{NodeId, Observation, TopicIdPartition};
use checker::{OpKind, Outcome};
use prost::Message;
use reports::RunRecord;
use reports::RunReport;
use std::time::Duration;

/// Faster requests are only part of the counters.
const SLOW: Duration = Duration::from_millis(500);

/// Renders a run.
#[must_use]
pub fn perfetto(report: &RunReport) -> Vec<u8> {
    let run = &report.run;
    let end = Duration::from_millis(report.simulated_ms).max(run.observed.last().map_or(Duration::ZERO, |one| one.at));
    let mut writer = Writer::default();
    faults(&mut writer, run, end);
    nodes(&mut writer, run, end);
    logs(&mut writer, run);
    slow_requests(&mut writer, run, end);
    let violations = writer.track("violations", None, false);
    for violation in &report.violations {
        if let Some(at) = violation.at_ns {
            writer.event(Duration::from_nanos(at), violations, Kind::Instant(&violation.check));
        }
    }
    writer.trace.encode_to_vec()
}

fn faults(writer: &mut Writer, run: &RunRecord, end: Duration) {
    let parent = writer.track("faults", None, false);
    for fault in &run.faults {
        // Faults overlap, and the slices of one track must not.
        let track = writer.track(fault.kind.word(), Some(parent), false);
        writer.slice(fault.from, fault.to.unwrap_or(end), track, &reports::fault_phrase(fault, run));
    }
}

fn nodes(writer: &mut Writer, run: &RunRecord, end: Duration) {
    let tracks: LeanMap<NodeId, u64> =
        run.nodes.iter().map(|(node, name)| (*node, writer.track(name, None, false))).collect();
    let mut started: LeanMap<NodeId, Duration> = LeanMap::new();
    let mut runs = Vec::new();
    for change in &run.processes {
        if change.is_running {
            started.insert(change.node, change.at);
        } else if let Some(from) = started.remove(&change.node) {
            runs.push((change.node, from, change.at));
        }
    }
    runs.extend(started.into_iter().map(|(node, from)| (node, from, end)));
    for (node, from, to) in runs {
        if let Some(track) = tracks.get(&node) {
            writer.slice(from, to, *track, "running");
        }
    }
    // Who leads each partition, since when, and in which epoch.
    let mut leaders: LeanMap<TopicIdPartition, (NodeId, Duration, String)> = LeanMap::new();
    let mut led = Vec::new();
    for one in &run.observed {
        if let Observation::BecameLeader(BecameLeader { partition, leader_epoch, .. }) = &one.fact {
            let name = format!("leads {}, epoch {leader_epoch}", run.partition_name(*partition));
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
            .or_insert_with(|| writer.track(&run.partition_name(partition), parent, false));
        writer.slice(from, to, track, &name);
    }
}

/// The log end and the high watermark of each leader.
fn logs(writer: &mut Writer, run: &RunRecord) {
    let mut counters: LeanMap<TopicIdPartition, [u64; 2]> = LeanMap::new();
    for one in &run.observed {
        let Observation::HighWatermark(HighWatermark { partition, high_watermark, log_end, role, .. }) = &one.fact
        else {
            continue;
        };
        if *role != ReplicaRole::Leader {
            continue;
        }
        let name = run.partition_name(*partition);
        let [end, watermark] = *counters.entry(*partition).or_insert_with(|| {
            ["log end", "high watermark"].map(|what| writer.track(&format!("{name} {what}"), None, true))
        });
        writer.event(one.at, end, Kind::Counter(log_end.0));
        writer.event(one.at, watermark, Kind::Counter(high_watermark.0));
    }
}

fn slow_requests(writer: &mut Writer, run: &RunRecord, end: Duration) {
    let parent = writer.track("slow requests of clients", None, false);
    // A track for each number of requests that go on at the same time, and when its last one ended.
    let mut lanes: Vec<(u64, Duration)> = Vec::new();
    for op in &run.history.ops {
        let from = Duration::from_nanos(op.invoked.0);
        let to = op.returned.map_or(end, |at| Duration::from_nanos(at.0));
        if to.saturating_sub(from) < SLOW || matches!(op.kind, OpKind::Poll(_)) {
            continue;
        }
        let free = lanes.iter().position(|(_, busy_until)| *busy_until <= from);
        let lane = free.unwrap_or_else(|| {
            lanes.push((writer.track("requests", Some(parent), false), Duration::ZERO));
            lanes.len() - 1
        });
        lanes[lane].1 = to;
        let outcome = match op.outcome {
            Outcome::Ok => "",
            Outcome::Fail => ", failed",
            Outcome::Unknown => ", no answer",
        };
        let what = match &op.kind {
            OpKind::Send(send) => format!("produce to {}", run.partition_name(send.partition)),
            OpKind::EndTransaction(ended) if ended.commit => "commit".to_owned(),
            OpKind::EndTransaction(_) => "abort".to_owned(),
            OpKind::CommitOffsets(_) => "commit offsets".to_owned(),
            OpKind::InitProducer(_) => "init producer".to_owned(),
            _ => "request".to_owned(),
        };
        writer.slice(from, to, lanes[lane].0, &format!("{what}{outcome}"));
    }
}

enum Kind<'a> {
    Begin(&'a str),
    End,
    Instant(&'a str),
    Counter(i64),
}

/// This message and the following ones have the names and field numbers of Perfetto's `trace.proto`.
#[derive(Message)]
struct Trace {
    #[prost(message, repeated, tag = "1")]
    packets: Vec<TracePacket>,
}

#[derive(Message)]
struct TracePacket {
    #[prost(uint64, optional, tag = "8")]
    timestamp: Option<u64>,
    /// Identifies the writer of the packet. We have only one.
    #[prost(uint32, required, tag = "10")]
    trusted_packet_sequence_id: u32,
    #[prost(message, optional, tag = "11")]
    track_event: Option<TrackEvent>,
    #[prost(message, optional, tag = "60")]
    track_descriptor: Option<TrackDescriptor>,
}

#[derive(Message)]
struct TrackDescriptor {
    #[prost(uint64, required, tag = "1")]
    uuid: u64,
    #[prost(string, required, tag = "2")]
    name: String,
    #[prost(uint64, optional, tag = "5")]
    parent_uuid: Option<u64>,
    /// An empty message, which is present if the track is a counter.
    #[prost(message, optional, tag = "8")]
    counter: Option<()>,
}

#[derive(Message)]
struct TrackEvent {
    #[prost(int32, required, tag = "9")]
    event_type: i32,
    #[prost(uint64, required, tag = "11")]
    track_uuid: u64,
    #[prost(string, tag = "23")]
    name: String,
    #[prost(int64, optional, tag = "30")]
    counter_value: Option<i64>,
}

/// Builds a trace.
#[derive(Default)]
struct Writer {
    trace: Trace,
    tracks: u64,
}

impl Writer {
    /// Describes a track and returns its id.
    fn track(&mut self, name: &str, parent_uuid: Option<u64>, is_counter: bool) -> u64 {
        self.tracks += 1;
        let counter = is_counter.then_some(());
        let track = TrackDescriptor { uuid: self.tracks, name: name.to_owned(), parent_uuid, counter };
        self.packet(TracePacket { track_descriptor: Some(track), ..TracePacket::default() });
        self.tracks
    }

    fn slice(&mut self, from: Duration, to: Duration, track: u64, name: &str) {
        self.event(from, track, Kind::Begin(name));
        self.event(to.max(from), track, Kind::End);
    }

    fn event(&mut self, at: Duration, track_uuid: u64, kind: Kind<'_>) {
        let (event_type, name, counter_value) = match kind {
            Kind::Begin(name) => (1, name, None),
            Kind::End => (2, "", None),
            Kind::Instant(name) => (3, name, None),
            Kind::Counter(value) => (4, "", Some(value)),
        };
        let event = TrackEvent { event_type, track_uuid, name: name.to_owned(), counter_value };
        let timestamp = Some(u64::try_from(at.as_nanos()).unwrap_or(u64::MAX));
        self.packet(TracePacket { timestamp, track_event: Some(event), ..TracePacket::default() });
    }

    fn packet(&mut self, packet: TracePacket) {
        self.trace.packets.push(TracePacket { trusted_packet_sequence_id: 1, ..packet });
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
        let mut writer = Writer::default();
        let node = writer.track("broker-1", None, false);
        let below = writer.track("orders-0", Some(node), false);
        writer.slice(Duration::from_secs(1), Duration::from_secs(300), below, "leads orders-0, epoch 3");
        let bytes = writer.trace.encode_to_vec();
        let packets: Vec<_> = fields(&bytes).into_iter().map(|(_, _, packet)| fields(packet)).collect();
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
