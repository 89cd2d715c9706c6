//! Drops or delays a single request or response.
//!
//! The simulator shows each write on a connection between two hosts to a [`Watcher`], which finds the beginning of Kafka's
//! messages in it. It also feeds the sample of the timeline, and the judge. A request that a node sends
//! to itself never crosses the network, so it cannot be hit.

use super::message_samples::{self, Sample};
use crate::cluster::Cluster;
use crate::cluster::derived::{self, Inbox};
use crate::cluster::grants::{self, Grants};
use crate::observers::frames::Streams;
use crate::observers::packet_capture::Capture;
use broker_types::lean::LeanMap;
use bytes::Bytes;
use reports::{Flow, MessageKind};
use scenarios_file::Api;
use sim::{ConnectionId, HostId, NetworkTap, Sent, SimTime, TapVerdict};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Message {
    Request,
    Response,
}

/// Waits for one message.
#[derive(Clone, Debug)]
pub struct RequestFault {
    pub message: Message,
    pub api_key: i16,
    /// The hosts that receive the request and send the response. After the hit, only the one that it has hit.
    pub servers: Vec<HostId>,
    /// 1 hits the next matching message, and 0 none.
    pub countdown: u32,
    /// How much later the message arrives. `None` drops it and resets its connection.
    pub delay: Option<Duration>,
    /// When it dropped or delayed its message.
    pub hit_at: Option<SimTime>,
}

impl RequestFault {
    /// The name of its effect in reports.
    pub fn effect(&self) -> &'static str {
        match (self.message, self.delay) {
            (Message::Request, None) => "requests dropped",
            (Message::Request, Some(_)) => "requests delayed",
            (Message::Response, None) => "responses dropped",
            (Message::Response, Some(_)) => "responses delayed",
        }
    }
}

/// The request faults of a run, in the order in which they started.
#[derive(Clone, Default)]
pub struct RequestFaults {
    faults: Arc<Mutex<Vec<RequestFault>>>,
    hits: Arc<Notify>,
    late_readers: Arc<Mutex<LeanMap<usize, LateReaders>>>,
    guests: Arc<OnceLock<Vec<HostId>>>,
}

/// Brokers that get each response with `__remote_log_metadata` late.
pub(crate) struct LateReaders {
    /// Empty once the fault has ended.
    pub(crate) hosts: Vec<HostId>,
    pub(crate) delay: Duration,
    pub(crate) hits: u64,
}

/// The end of the client id with which a broker reads that topic.
const READER: &[u8] = b"-remote-metadata";

impl Cluster {
    /// Starts to watch the network, and writes all that hosts send to each other into `capture`. Call it before the first connection
    /// exists: a watcher that starts in the middle of a message cannot find the next one.
    pub(crate) fn watch_network(&self, capture: Option<Capture>) {
        let streams = match self.inbox {
            Some(_) => Streams::new(|api| grants::is_evidence(api) || derived::is_read(api)),
            None => Streams::new(grants::is_evidence),
        };
        self.world.set_tap(Box::new(Watcher {
            faults: self.requests.clone(),
            capture,
            sample: self.shared.sample(),
            judged: (!self.shared.behavior().is_black_box()).then(|| (streams, Grants::of(self))),
            inbox: self.inbox.clone(),
            ..Watcher::default()
        }));
    }
}

impl RequestFaults {
    fn lock(&self) -> MutexGuard<'_, Vec<RequestFault>> {
        self.faults.lock().expect("a world has one thread")
    }

    /// What these hosts send to each other is not in Kafka's protocol.
    pub(crate) fn set_guests(&self, hosts: Vec<HostId>) {
        self.guests.get_or_init(|| hosts);
    }

    /// By the number of their fault.
    pub(crate) fn late_readers(&self) -> MutexGuard<'_, LeanMap<usize, LateReaders>> {
        self.late_readers.lock().expect("a world has one thread")
    }

    /// Returns the fault's index.
    pub fn start(&self, fault: RequestFault) -> usize {
        let mut faults = self.lock();
        faults.push(fault);
        faults.len() - 1
    }

    /// Faults that still wait for their message never hit one.
    pub(crate) fn end_all(&self) {
        for fault in self.lock().iter_mut() {
            fault.countdown = 0;
        }
    }

    /// Notified when a fault hits its message.
    pub(crate) fn hits(&self) -> &Arc<Notify> {
        &self.hits
    }

    /// The hosts that have missed a message at or after this time.
    pub fn servers(&self, since: SimTime) -> Vec<HostId> {
        let faults = self.lock();
        let is_active = |fault: &&RequestFault| {
            fault.hit_at.is_some_and(|hit_at| since <= hit_at + fault.delay.unwrap_or_default())
        };
        faults.iter().filter(is_active).flat_map(|fault| fault.servers.clone()).collect()
    }

    /// How long ago the last delayed request of one of these APIs arrived.
    pub(crate) fn since_late_arrival(&self, now: SimTime, api_keys: &[i16]) -> Option<Duration> {
        let faults = self.lock();
        let late = faults.iter().filter(|fault| fault.message == Message::Request && api_keys.contains(&fault.api_key));
        let arrivals = late.filter_map(|fault| Some(fault.hit_at? + fault.delay?));
        arrivals.filter(|arrival| *arrival <= now).max().map(|arrival| now - arrival)
    }

    pub fn get(&self, index: usize) -> RequestFault {
        self.lock()[index].clone()
    }
}

/// Finds Kafka's messages in the bytes between hosts.
#[derive(Default)]
struct Watcher {
    faults: RequestFaults,
    connections: LeanMap<ConnectionId, Exchange>,
    capture: Option<Capture>,
    sample: Option<Sample>,
    judged: Option<(Streams, Grants)>,
    /// With derived facts, a message is judged after the facts that it shows.
    inbox: Option<Inbox>,
    /// The messages of the last write, until their arrival is known.
    sending: Vec<(SimTime, Flow)>,
    /// Empty between two writes; kept for its capacity.
    api_keys: Vec<i16>,
}

#[derive(Default)]
struct Exchange {
    requests: Frames,
    responses: Frames,
    /// Correlation id and API key of each request without a response so far.
    open: VecDeque<(i32, i16)>,
    /// Whether its first fetch was from a [`READER`].
    is_reader: Option<bool>,
}

impl NetworkTap for Watcher {
    fn on_send(&mut self, sent: &Sent<'_>) -> TapVerdict {
        if let Some(capture) = &mut self.capture {
            capture.add(sent);
        }
        if self.faults.guests.get().is_some_and(|hosts| hosts.contains(&sent.from) && hosts.contains(&sent.to)) {
            let flow =
                Flow { from: sent.from.0, to: sent.to.0, kind: MessageKind::Service, is_response: !sent.by_initiator };
            self.sending.push((sent.at, flow));
            return TapVerdict::Pass;
        }
        if let Some((streams, grants)) = &mut self.judged {
            streams.add(sent, &mut |message| match &self.inbox {
                Some(inbox) => inbox.message_sent(message),
                None => _ = grants.check(&message),
            });
        }
        let Exchange { requests, responses, open, is_reader } = self.connections.entry(sent.connection).or_default();
        let api_keys = &mut self.api_keys;
        let (message, server) = if sent.by_initiator {
            requests.read(sent.bytes, |[_, _, _, _, key0, key1, _, _, id @ ..]: [u8; 12]| {
                let api_key = i16::from_be_bytes([key0, key1]);
                open.push_back((i32::from_be_bytes(id), api_key));
                api_keys.push(api_key);
            });
            (Message::Request, sent.to)
        } else {
            responses.read(sent.bytes, |[_, _, _, _, id @ ..]: [u8; 8]| {
                // Responses come in the order of the requests. A produce request with acks=0 has none.
                let id = i32::from_be_bytes(id);
                if let Some(index) = open.iter().position(|(open, _)| *open == id) {
                    api_keys.extend(open.drain(..=index).next_back().map(|(_, api_key)| api_key));
                }
            });
            (Message::Response, sent.from)
        };
        let mut verdict = TapVerdict::Pass;
        for api_key in api_keys.drain(..) {
            let names_reader =
                || sent.bytes.iter().any(|part| part.windows(READER.len()).take(64).any(|text| text == READER));
            if api_key == broker_wire::ApiKey::Fetch as i16
                && *is_reader.get_or_insert_with(names_reader)
                && !sent.by_initiator
                && let Some(late) = self.faults.late_readers().values_mut().find(|late| late.hosts.contains(&sent.to))
            {
                (late.hits, verdict) = (late.hits + 1, TapVerdict::Delay(late.delay));
            }
            if self.sample.is_some() {
                self.sending.extend(message_samples::flow(sent, api_key).map(|flow| (sent.at, flow)));
            }
            for fault in self.faults.lock().iter_mut().filter(|fault| {
                fault.countdown > 0
                    && fault.message == message
                    && [api_key, Api::any().key].contains(&fault.api_key)
                    && fault.servers.contains(&server)
            }) {
                fault.countdown -= 1;
                if fault.countdown == 0 {
                    (fault.hit_at, fault.servers) = (Some(sent.at), vec![server]);
                    // A correct error can reach a client before the runner has its next turn.
                    if let Some((_, grants)) = &self.judged {
                        grants.message_hit(sent.at, server);
                        grants.message_held(sent.from, sent.to, sent.at + fault.delay.unwrap_or_default());
                    }
                    self.faults.hits().notify_one();
                    verdict = match (fault.delay, verdict) {
                        (None, _) | (_, TapVerdict::Reset) => TapVerdict::Reset,
                        (Some(delay), TapVerdict::Delay(other)) => TapVerdict::Delay(delay.max(other)),
                        (Some(delay), _) => TapVerdict::Delay(delay),
                    };
                }
            }
        }
        verdict
    }

    fn on_sent(&mut self, arrival: Option<SimTime>) {
        if let Some(inbox) = &self.inbox {
            inbox.write_arrives(arrival);
        }
        for (at, flow) in self.sending.drain(..) {
            self.sample.iter().for_each(|sample| sample.add(at, arrival, flow));
        }
    }

    fn on_close(&mut self, connection: ConnectionId) {
        self.connections.remove(&connection);
        if let Some(capture) = &mut self.capture {
            capture.close(connection);
        }
        if let Some((streams, _)) = &mut self.judged {
            streams.close(connection);
        }
        if let Some(inbox) = &self.inbox {
            inbox.connection_closed(connection);
        }
    }
}

/// Follows the frames in one direction of a connection. Each begins with its length, without the four bytes of the length.
#[derive(Default)]
struct Frames {
    /// The first bytes of a frame whose header is incomplete.
    header: Vec<u8>,
    /// How much of the current frame comes after its header.
    rest: usize,
}

impl Frames {
    /// Calls `found` with the first `N` bytes of each frame, as soon as they are complete.
    fn read<const N: usize>(&mut self, bytes: &[Bytes], mut found: impl FnMut([u8; N])) {
        for mut bytes in bytes.iter().map(|bytes| &bytes[..]) {
            while !bytes.is_empty() {
                let skipped = self.rest.min(bytes.len());
                self.rest -= skipped;
                bytes = &bytes[skipped..];
                if let Some(header) = bytes.first_chunk::<N>().filter(|_| self.header.is_empty()) {
                    self.rest = (u32::from_be_bytes([header[0], header[1], header[2], header[3]]) as usize + 4).max(N);
                    found(*header);
                    continue;
                }

                let taken = (N - self.header.len()).min(bytes.len());
                self.header.extend_from_slice(&bytes[..taken]);
                bytes = &bytes[taken..];
                if let Ok(header) = <[u8; N]>::try_from(&self.header[..]) {
                    let length = u32::from_be_bytes([header[0], header[1], header[2], header[3]]);
                    self.rest = (length as usize + 4).saturating_sub(N);
                    self.header.clear();
                    found(header);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const PRODUCE: i16 = 0;
    const FETCH: i16 = 1;

    fn request(api_key: i16, id: i32, body: usize) -> Vec<u8> {
        let mut frame = (8 + body as u32).to_be_bytes().to_vec();
        frame.extend(api_key.to_be_bytes());
        frame.extend([0, 9]);
        frame.extend(id.to_be_bytes());
        frame.resize(frame.len() + body, 0xff);
        frame
    }

    fn response(id: i32, body: usize) -> Vec<u8> {
        let mut frame = (4 + body as u32).to_be_bytes().to_vec();
        frame.extend(id.to_be_bytes());
        frame.resize(frame.len() + body, 0xff);
        frame
    }

    fn watcher(faults: &[RequestFault]) -> Watcher {
        let list = RequestFaults::default();
        for fault in faults {
            list.start(fault.clone());
        }
        Watcher { faults: list, ..Watcher::default() }
    }

    fn fault(message: Message, api_key: i16, nth: u32, delay: Option<Duration>) -> RequestFault {
        RequestFault { message, api_key, servers: vec![HostId(1)], countdown: nth, delay, hit_at: None }
    }

    fn send(watcher: &mut Watcher, by_initiator: bool, bytes: &[u8]) -> TapVerdict {
        let (from, to) = if by_initiator { (HostId(0), HostId(1)) } else { (HostId(1), HostId(0)) };
        watcher.on_send(&Sent {
            at: SimTime::from_secs(1),
            connection: ConnectionId(7),
            from,
            to,
            port: 9092,
            by_initiator,
            offset: 0,
            bytes: &[Bytes::copy_from_slice(bytes)],
        })
    }

    #[test]
    fn the_second_produce_response_is_dropped_and_nothing_else() {
        let mut watcher = watcher(&[fault(Message::Response, PRODUCE, 2, None)]);
        let requests = [request(PRODUCE, 1, 90), request(FETCH, 2, 0), request(PRODUCE, 3, 5), request(PRODUCE, 4, 5)];
        assert_eq!(send(&mut watcher, true, &requests.concat()), TapVerdict::Pass);
        let verdicts = [1, 2, 3, 4].map(|id| send(&mut watcher, false, &response(id, 30)));
        assert_eq!(verdicts, [TapVerdict::Pass, TapVerdict::Pass, TapVerdict::Reset, TapVerdict::Pass]);
        assert_eq!(watcher.faults.get(0).hit_at, Some(SimTime::from_secs(1)));
    }

    #[test]
    fn a_request_without_a_response_does_not_confuse_the_next_one() {
        let delay = Duration::from_secs(3);
        let mut watcher = watcher(&[fault(Message::Response, FETCH, 1, Some(delay))]);
        send(&mut watcher, true, &[request(PRODUCE, 1, 90), request(FETCH, 2, 0)].concat());
        assert_eq!(send(&mut watcher, false, &response(2, 0)), TapVerdict::Delay(delay));
    }

    #[test]
    fn a_fault_that_has_ended_hits_nothing() {
        let mut watcher = watcher(&[fault(Message::Request, PRODUCE, 1, None)]);
        watcher.faults.end_all();
        assert_eq!(send(&mut watcher, true, &request(PRODUCE, 1, 0)), TapVerdict::Pass);
        assert_eq!(watcher.faults.get(0).hit_at, None);
    }

    proptest! {
        #[test]
        fn frames_are_found_however_the_stream_is_cut(
            bodies in prop::collection::vec(0_usize..40, 1..10),
            cuts in prop::collection::vec(1_usize..30, 1..200),
        ) {
            let frames: Vec<u8> = (0..).zip(&bodies).flat_map(|(id, body)| request(FETCH, id, *body)).collect();
            let (mut reader, mut found, mut rest) = (Frames::default(), Vec::new(), &frames[..]);
            for cut in cuts.into_iter().cycle() {
                let (part, after) = rest.split_at(cut.min(rest.len()));
                reader.read(&[Bytes::copy_from_slice(part)], |header: [u8; 12]| found.push(header[11]));
                rest = after;
                if rest.is_empty() {
                    break;
                }
            }
            prop_assert_eq!(found, (0..bodies.len() as u8).collect::<Vec<_>>());
        }
    }
}
