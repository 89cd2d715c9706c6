//! The state of a connection, and how faults, crashes and closing change it.

use super::link::next_retransmission;
use super::linux;
use super::tap::ConnectionId;
use super::{Departure, Net};
use crate::alarm::Wakes;
use crate::process::HostId;
use crate::time::SimTime;
use broker_env::TcpTimeouts;
use bytes::Bytes;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::task::Waker;

/// How the kernel of a host treats its end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kernel {
    /// It sends, receives and acknowledges packets.
    Open,
    /// It has forgotten the connection and answers every packet with a reset.
    Closed,
    /// It has no power and does not answer.
    Silent,
}

/// Data or an end of stream that is in flight or has not been read yet.
pub(crate) struct Packet {
    /// The time of the first transmission.
    pub(crate) sent: SimTime,
    /// When its last byte leaves the sender. Until then, it waits for bandwidth.
    leaves: SimTime,
    /// The time of arrival, never before that of the previous packet. `NEVER` while the link is blocked.
    pub(crate) at: SimTime,
    /// A tap has delayed the packet until then. A retransmission after a partition must not arrive earlier.
    delayed_until: SimTime,
    pub(crate) bytes: Bytes,
    /// Whether this is the end of the stream.
    pub(crate) fin: bool,
}

impl Packet {
    /// Queues it in bursts. Each comes earlier than the last byte of its write, by the time that the bytes `behind` it need.
    fn split_into(mut self, inbox: &mut VecDeque<Packet>, rate: Option<u64>, behind: usize, earliest: SimTime) {
        if self.fin {
            return inbox.push_back(self);
        }
        while !self.bytes.is_empty() {
            let bytes = self.bytes.split_to(linux::burst_bytes(rate).min(self.bytes.len()));
            let earlier =
                |time: SimTime| SimTime(time.0.saturating_sub(linux::wire_nanos(behind + self.bytes.len(), rate)));
            let at = if self.at == SimTime::NEVER { self.at } else { earlier(self.at).max(earliest) };
            inbox.push_back(Packet { leaves: earlier(self.leaves), at, bytes, ..self });
        }
    }
}

/// A reset that is in flight, or an end's own decision to give up.
#[derive(Clone, Copy)]
pub(crate) struct Reset {
    /// The time at which this end learns about it. `NEVER` while the link is blocked.
    pub(crate) at: SimTime,
    /// The error that the process receives.
    pub(crate) kind: io::ErrorKind,
}

/// One end of a connection.
pub(crate) struct End {
    pub(crate) host: HostId,
    pub(crate) addr: SocketAddr,
    pub(crate) kernel: Kernel,
    /// Packets from the other end that the process has not read, including those in flight.
    pub(crate) inbox: VecDeque<Packet>,
    /// The number of bytes in `inbox`.
    pub(crate) unread: usize,
    /// The latest arrival time of any packet so far. Later packets cannot arrive earlier.
    pub(crate) last_arrival: SimTime,
    /// The number of bytes sent so far.
    pub(crate) sent: u64,
    /// Whether this end has closed its direction.
    pub(crate) shut: bool,
    pub(crate) reset: Option<Reset>,
    /// The time of the first packet from this end that was not acknowledged. Only set while the connection is broken.
    pub(crate) unacked_since: Option<SimTime>,
    /// The time of the keep-alive probe that its reset answers. A write before then gets an earlier one.
    probed_at: SimTime,
    /// Wakes the task that waits for data.
    pub(crate) reader: Option<Waker>,
    /// The earliest alarm for `reader`.
    pub(crate) reader_armed: SimTime,
    /// Wakes the task that waits for buffer space.
    pub(crate) writer: Option<Waker>,
    /// The number of halves (reader and writer) that the process still holds.
    pub(crate) halves: u8,
    /// `Some` for a socket of a guest.
    pub(crate) linux: Option<TcpTimeouts>,
    /// When it last sent or received something.
    pub(crate) last_packet: SimTime,
    pub(crate) resets_on_close: bool,
}

impl End {
    pub(crate) fn new(host: HostId, addr: SocketAddr) -> Self {
        End {
            host,
            addr,
            kernel: Kernel::Open,
            inbox: VecDeque::new(),
            unread: 0,
            last_arrival: SimTime(0),
            sent: 0,
            shut: false,
            reset: None,
            unacked_since: None,
            probed_at: SimTime(0),
            reader: None,
            reader_armed: SimTime::NEVER,
            writer: None,
            halves: 2,
            linux: None,
            last_packet: SimTime(0),
            resets_on_close: false,
        }
    }

    /// Makes sure that the waiting reader wakes up at `at`.
    pub(crate) fn wake_reader_at(&mut self, at: SimTime, now: SimTime, wakes: &mut Wakes) {
        let Some(waker) = &self.reader else { return };
        let armed = self.reader_armed > now && self.reader_armed <= at;
        if at != SimTime::NEVER && !armed {
            self.reader_armed = at;
            wakes.at(at, waker.clone());
        }
    }

    fn wake_writer_at(&self, at: SimTime, wakes: &mut Wakes) {
        if let (Some(waker), true) = (&self.writer, at != SimTime::NEVER) {
            wakes.at(at, waker.clone());
        }
    }

    fn clear_inbox(&mut self) {
        self.inbox.clear();
        self.unread = 0;
    }
}

/// A connection. `ends[0]` is the end that opened it.
pub(crate) struct Conn {
    pub(crate) id: ConnectionId,
    /// The port that the connection was opened to.
    pub(crate) port: u16,
    pub(crate) ends: [End; 2],
    /// For each end, whether packets to it are blocked.
    pub(crate) held: [bool; 2],
    /// The time since when packets or acknowledgments have been blocked in at least one direction.
    pub(crate) broken_since: Option<SimTime>,
}

pub(crate) fn other(side: usize) -> usize {
    1 - side
}

impl Net {
    /// Whether packets to this end are currently blocked.
    fn is_held(&self, conn: &Conn, side: usize) -> bool {
        let (end, peer) = (&conn.ends[side], &conn.ends[other(side)]);
        end.kernel == Kernel::Silent || self.is_blocked(peer.host, end.host)
    }

    /// When this end times out if the connection stays as it is.
    pub(crate) fn deadline(&self, conn: &Conn, side: usize) -> SimTime {
        let Some(broken) = conn.broken_since else { return SimTime::NEVER };
        let end = &conn.ends[side];
        if let Some(timeouts) = end.linux {
            return match end.unacked_since {
                Some(since) => since + timeouts.unacknowledged.unwrap_or(self.config.guests_give_up),
                None => linux::idle_deadline(timeouts, end.last_packet.min(broken), broken),
            };
        }
        match (end.unacked_since, self.config.keepalive) {
            (Some(since), _) => since + self.config.give_up,
            (None, Some(keepalive)) => broken + keepalive + self.config.give_up,
            (None, None) => SimTime::NEVER,
        }
    }

    /// When an end sends its next retransmission or keep-alive probe, at `from` or later.
    fn next_transmission(&self, conn: &Conn, side: usize, from: SimTime) -> SimTime {
        if let Some(since) = conn.ends[side].unacked_since {
            return next_retransmission(since, self.config.retransmission_timeout, from);
        }
        if let (Some(timeouts), Some(broken)) = (conn.ends[side].linux, conn.broken_since) {
            let last = conn.ends[side].last_packet.min(broken);
            return timeouts.keep_alive.map_or(SimTime::NEVER, |probes| linux::next_probe(probes, last, broken, from));
        }
        let (Some(keepalive), Some(broken)) = (self.config.keepalive, conn.broken_since) else {
            return if conn.broken_since.is_some() { SimTime::NEVER } else { from };
        };
        let step = crate::seed::nanos(keepalive).max(1);
        SimTime(broken.0 + (from.0 - broken.0).div_ceil(step) * step)
    }

    /// Sets alarms for the tasks that wait at this end, for whatever can happen next.
    fn rearm(&self, now: SimTime, conn: &mut Conn, side: usize, wakes: &mut Wakes) {
        let deadline = if conn.ends[side].kernel == Kernel::Open { self.deadline(conn, side) } else { SimTime::NEVER };
        let end = &mut conn.ends[side];
        let verdict = end.reset.map_or(SimTime::NEVER, |reset| reset.at).min(deadline);
        let front = end.inbox.front().map_or(SimTime::NEVER, |packet| packet.at);
        end.wake_reader_at(verdict.min(front), now, wakes);
        end.wake_writer_at(verdict, wakes);
    }

    /// See [`broker_env::StreamWriter::act_like_linux`].
    pub(crate) fn act_like_linux(
        &mut self,
        now: SimTime,
        (slot, side): (usize, usize),
        timeouts: TcpTimeouts,
        wakes: &mut Wakes,
    ) {
        let Some(mut conn) = self.conns[slot].take() else { return };
        let rate = self.link(conn.ends[other(side)].host, conn.ends[side].host).and_then(|link| link.rate());
        let end = &mut conn.ends[side];
        if end.linux.replace(timeouts).is_none() {
            end.last_packet = now;
            for packet in std::mem::take(&mut end.inbox) {
                let earliest = end.inbox.back().map_or(packet.sent, |last| last.at);
                packet.split_into(&mut end.inbox, rate, 0, earliest);
            }
        }
        self.rearm(now, &mut conn, side, wakes);
        self.conns[slot] = Some(conn);
    }

    /// Adds packets to the inbox of `to`. They do not arrive while the link is blocked.
    #[expect(clippy::too_many_arguments, reason = "the connection is out of its slot while it is worked on")]
    pub(crate) fn post(
        &mut self,
        now: SimTime,
        conn: &mut Conn,
        to: usize,
        delay: SimTime,
        packets: impl Iterator<Item = (Bytes, bool)>,
        len: usize,
        wakes: &mut Wakes,
    ) -> SimTime {
        let (from_host, to_host) = (conn.ends[other(to)].host, conn.ends[to].host);
        let at = if conn.held[to] {
            self.count_blocked(from_host, to_host, "bytes-blocked", len as u64);
            SimTime::NEVER
        } else {
            let at = self.transit(now, from_host, to_host, len);
            SimTime(at.0 + delay.0).max(conn.ends[to].last_arrival)
        };
        if conn.broken_since.is_some() && conn.ends[other(to)].unacked_since.is_none() {
            conn.ends[other(to)].unacked_since = Some(now);
            self.rearm(now, conn, other(to), wakes);
        }
        let leaves = self.link(from_host, to_host).map_or(now, |link| link.busy_until);
        let rate = conn.ends[to].linux.map(|_| self.link(from_host, to_host).and_then(|link| link.rate()));
        let earliest = conn.ends[to].last_arrival.max(now);
        if at != SimTime::NEVER {
            conn.ends[to].last_arrival = at;
            conn.ends.iter_mut().for_each(|end| end.last_packet = at);
        }

        let (end, mut behind) = (&mut conn.ends[to], len);
        for (bytes, fin) in packets {
            end.unread += bytes.len();
            behind -= bytes.len();
            let packet = Packet { sent: now, leaves, at, delayed_until: SimTime(now.0 + delay.0), bytes, fin };
            match rate {
                Some(rate) => packet.split_into(&mut end.inbox, rate, behind, earliest),
                None => end.inbox.push_back(packet),
            }
        }
        if let Some(front) = end.inbox.front().map(|packet| packet.at) {
            end.wake_reader_at(front, now, wakes);
        }
        at
    }

    /// Sends a reset to `to` at `then`, which can be later than now.
    pub(crate) fn send_reset(&mut self, then: SimTime, conn: &mut Conn, to: usize, wakes: &mut Wakes) {
        if conn.ends[to].kernel != Kernel::Open || conn.ends[to].reset.is_some_and(|reset| reset.at != SimTime::NEVER) {
            return;
        }
        let at = if conn.held[to] {
            SimTime::NEVER
        } else {
            let (_, at) = self.transit_later(then, conn.ends[other(to)].host, conn.ends[to].host, 40);
            at.max(conn.ends[to].last_arrival)
        };
        conn.ends[to].reset = Some(Reset { at, kind: io::ErrorKind::ConnectionReset });
        self.rearm(then, conn, to, wakes);
    }

    /// Resets both ends immediately, as a device between the hosts would do.
    pub(crate) fn reset_both(&mut self, now: SimTime, slot: usize, wakes: &mut Wakes) {
        let Some(mut conn) = self.conns[slot].take() else { return };
        for side in 0..2 {
            if conn.ends[side].kernel == Kernel::Open {
                conn.ends[side].reset = Some(Reset { at: now, kind: io::ErrorKind::ConnectionReset });
                conn.ends[side].inbox.retain(|packet| packet.at <= now);
                self.rearm(now, &mut conn, side, wakes);
                conn.ends[side].kernel = Kernel::Closed;
            }
        }
        self.conns[slot] = Some(conn);
    }

    /// One end has waited too long for an acknowledgment. The other end learns about it when the next packet gets
    /// through.
    pub(crate) fn give_up(&mut self, conn: &mut Conn, side: usize, at: SimTime) {
        let (host, peer) = (conn.ends[side].host, conn.ends[other(side)].host);
        self.count_cut(host, peer, "connections-timed-out");
        let end = &mut conn.ends[side];
        end.kernel = Kernel::Closed;
        end.reset = Some(Reset { at, kind: io::ErrorKind::TimedOut });
        end.inbox.retain(|packet| packet.at <= at);
        let peer = &mut conn.ends[other(side)];
        if peer.kernel == Kernel::Open && peer.reset.is_none() {
            peer.reset = Some(Reset { at: SimTime::NEVER, kind: io::ErrorKind::ConnectionReset });
        }
    }

    /// Times out all ends whose deadline has passed. Other code checks the deadline of an end only while a task waits
    /// for it.
    pub(crate) fn give_up_due(&mut self, now: SimTime) {
        for slot in 0..self.conns.len() {
            let Some(mut conn) = self.conns[slot].take() else { continue };
            for side in 0..2 {
                let deadline = self.deadline(&conn, side);
                if conn.ends[side].kernel == Kernel::Open && conn.ends[side].reset.is_none() && deadline <= now {
                    self.give_up(&mut conn, side, deadline);
                }
            }
            self.conns[slot] = Some(conn);
        }
    }

    /// Updates all connections after links were blocked or restored, or after hosts lost or regained power.
    pub(crate) fn sweep(&mut self, now: SimTime, wakes: &mut Wakes) {
        for slot in 0..self.conns.len() {
            let Some(mut conn) = self.conns[slot].take() else { continue };
            let held = [self.is_held(&conn, 0), self.is_held(&conn, 1)];
            let silent = conn.ends.iter().any(|end| end.kernel == Kernel::Silent);
            let broken = silent || held != [false; 2];
            if held != conn.held || broken != conn.broken_since.is_some() {
                self.sweep_one(now, &mut conn, held, broken, wakes);
            }
            self.conns[slot] = Some(conn);
        }
    }

    fn sweep_one(&mut self, now: SimTime, conn: &mut Conn, held: [bool; 2], broken: bool, wakes: &mut Wakes) {
        if broken && conn.broken_since.is_none() {
            conn.broken_since = Some(now);
            for side in 0..2 {
                let in_flight = conn.ends[other(side)].inbox.back().is_some_and(|packet| packet.at > now);
                conn.ends[side].unacked_since = in_flight.then_some(now);
            }
        }
        for (side, held) in held.into_iter().enumerate() {
            if held && !conn.held[side] {
                self.hold_back(now, conn, side);
            }
            if !held && conn.held[side] {
                self.let_through(now, conn, side);
            }
        }
        conn.held = held;
        if !broken {
            conn.broken_since = None;
            conn.ends[0].unacked_since = None;
            conn.ends[1].unacked_since = None;
        }
        for side in 0..2 {
            self.rearm(now, conn, side, wakes);
        }
    }

    /// If a link has become faster than `before`, in bytes per second, sends what still waits at the new rate.
    pub(crate) fn speed_up(&mut self, now: SimTime, (from, to): (HostId, HostId), before: u64, wakes: &mut Wakes) {
        let Some(link) = self.link(from, to) else { return };
        let (rate, busy_until) = (link.rate().unwrap_or(u64::MAX), link.busy_until);
        if rate <= before {
            return;
        }
        let gain = |leaves: SimTime| {
            let wait = leaves.0.saturating_sub(now.0);
            wait - (u128::from(wait) * u128::from(before) / u128::from(rate)) as u64
        };
        link.busy_until.0 -= gain(busy_until);
        let is_in_flight = |at: SimTime| now < at && at != SimTime::NEVER;
        for slot in 0..self.conns.len() {
            let Some(mut conn) = self.conns[slot].take() else { continue };
            if let Some(side) = (0..2).find(|side| (conn.ends[other(*side)].host, conn.ends[*side].host) == (from, to))
            {
                let end = &mut conn.ends[side];
                end.last_arrival = end.last_arrival.min(now);
                for packet in end.inbox.iter_mut().filter(|packet| is_in_flight(packet.at)) {
                    let gain = gain(packet.leaves);
                    packet.leaves.0 -= gain;
                    packet.at = SimTime(packet.at.0 - gain).max(end.last_arrival);
                    end.last_arrival = packet.at;
                }
                if let Some(reset) = end.reset.as_mut().filter(|reset| is_in_flight(reset.at)) {
                    reset.at = SimTime(reset.at.0 - gain(reset.at.min(busy_until))).max(end.last_arrival);
                }
                self.rearm(now, &mut conn, side, wakes);
            }
            self.conns[slot] = Some(conn);
        }
    }

    /// Stops all packets in flight to `side`.
    fn hold_back(&mut self, now: SimTime, conn: &mut Conn, side: usize) {
        let (from, to) = (conn.ends[other(side)].host, conn.ends[side].host);
        let end = &mut conn.ends[side];
        let mut bytes = 0;
        for packet in end.inbox.iter_mut().filter(|packet| packet.at > now) {
            packet.at = SimTime::NEVER;
            bytes += packet.bytes.len() as u64;
        }
        end.last_arrival = end.last_arrival.min(now);
        if let Some(reset) = end.reset.as_mut().filter(|reset| reset.at > now) {
            reset.at = SimTime::NEVER;
        }
        self.count_blocked(from, to, "bytes-blocked", bytes);
    }

    /// Retransmits the packets that were stopped on their way to `side`.
    fn let_through(&mut self, now: SimTime, conn: &mut Conn, side: usize) {
        let (from, to) = (conn.ends[other(side)].host, conn.ends[side].host);
        let rto = self.config.retransmission_timeout;
        let mut resent = None;
        let mut last = conn.ends[side].last_arrival;
        let mut inbox = std::mem::take(&mut conn.ends[side].inbox);
        for packet in inbox.iter_mut().filter(|packet| packet.at == SimTime::NEVER) {
            let from_when = resent.unwrap_or_else(|| next_retransmission(packet.sent, rto, now));
            let (left, arrive) = self.transit_later(from_when, from, to, packet.bytes.len());
            (resent, packet.leaves, packet.at) = (Some(left), left, arrive.max(last).max(packet.delayed_until));
            last = packet.at;
        }
        conn.ends[side].inbox = inbox;
        conn.ends[side].last_arrival = last;
        if conn.ends[side].reset.is_some_and(|reset| reset.at == SimTime::NEVER) {
            // A reset is not retransmitted. It is sent again as the answer to the next packet from this end.
            let asked = self.next_transmission(conn, side, now);
            self.answer_with_reset(conn, side, asked);
        }
    }

    /// The other kernel does not know the connection, and answers the packet that `side` sends at `asked` with a reset.
    fn answer_with_reset(&mut self, conn: &mut Conn, side: usize, asked: SimTime) {
        let (host, peer) = (conn.ends[side].host, conn.ends[other(side)].host);
        conn.ends[side].probed_at = if conn.ends[side].unacked_since.is_none() { asked } else { SimTime(0) };
        let at = if asked == SimTime::NEVER {
            asked
        } else {
            let (_, there) = self.transit_later(asked, host, peer, 40);
            self.transit_later(there, peer, host, 40).1.max(conn.ends[side].last_arrival)
        };
        conn.ends[side].reset = Some(Reset { at, kind: io::ErrorKind::ConnectionReset });
    }

    /// The other end is closed, so data from `side` is lost and answered with a reset, unless a reset is already in
    /// flight.
    pub(crate) fn write_to_closed(&mut self, now: SimTime, conn: &mut Conn, side: usize, wakes: &mut Wakes) {
        let known = conn.ends[side].reset.is_some_and(|reset| reset.at != SimTime::NEVER);
        if known && conn.ends[side].probed_at <= now {
            return;
        }
        if conn.broken_since.is_some() {
            conn.ends[side].unacked_since.get_or_insert(now);
            conn.ends[side].reset.get_or_insert(Reset { at: SimTime::NEVER, kind: io::ErrorKind::ConnectionReset });
        } else {
            self.answer_with_reset(conn, side, now);
        }
        self.rearm(now, conn, side, wakes);
    }

    /// Closes this end. The peer can read everything that was sent, but if this end has unread data, the peer receives
    /// a reset instead.
    pub(crate) fn close_end(&mut self, now: SimTime, conn: &mut Conn, side: usize, wakes: &mut Wakes) {
        if conn.ends[side].kernel != Kernel::Open {
            return;
        }
        let data = |packet: &&Packet| !packet.fin;
        let unread = conn.ends[side].inbox.front().is_some_and(|packet| packet.at <= now && !packet.fin);
        let in_flight = conn.ends[side].inbox.iter().filter(data).map(|packet| packet.at).find(|at| *at > now);
        if unread || conn.ends[side].resets_on_close {
            self.send_reset(now, conn, other(side), wakes);
        } else {
            if !conn.ends[side].shut {
                self.post(now, conn, other(side), SimTime(0), [(Bytes::new(), true)].into_iter(), 40, wakes);
            }
            if let Some(at) = in_flight {
                let sent = if at == SimTime::NEVER { now } else { at };
                self.send_reset(sent, conn, other(side), wakes);
            }
        }
        let end = &mut conn.ends[side];
        end.shut = true;
        end.kernel = Kernel::Closed;
        end.clear_inbox();
    }

    /// Handles the drop of a reader or writer by its process.
    pub(crate) fn drop_half(&mut self, now: SimTime, slot: usize, side: usize, writer: bool, wakes: &mut Wakes) {
        let Some(mut conn) = self.conns[slot].take() else { return };
        let end = &mut conn.ends[side];
        end.halves -= 1;
        if end.halves == 0 {
            self.close_end(now, &mut conn, side, wakes);
        } else if writer && end.kernel == Kernel::Open && !end.shut && !end.resets_on_close {
            end.shut = true;
            self.post(now, &mut conn, other(side), SimTime(0), [(Bytes::new(), true)].into_iter(), 40, wakes);
        }
        if conn.ends.iter().all(|end| end.halves == 0) {
            self.free_slots.push(slot);
            if let Some(tap) = &mut self.tap {
                tap.on_close(conn.id);
            }
            // The remaining wakers belong to tasks that have ended or no longer wait.
        } else {
            self.conns[slot] = Some(conn);
        }
    }

    /// Closes the connections and listeners of a host whose process has ended or that has lost power. Returns wakers
    /// that the caller must drop after releasing the lock.
    pub(crate) fn depart(
        &mut self,
        now: SimTime,
        host: HostId,
        how: Departure,
        wakes: &mut Wakes,
    ) -> Vec<Option<Waker>> {
        let mut dropped = Vec::new();
        for slot in 0..self.conns.len() {
            let Some(mut conn) = self.conns[slot].take() else { continue };
            for side in 0..2 {
                if conn.ends[side].host != host {
                    continue;
                }
                match how {
                    Departure::Exit => self.close_end(now, &mut conn, side, wakes),
                    Departure::Crash => {
                        if conn.ends[side].kernel == Kernel::Open {
                            conn.ends[side].kernel = Kernel::Closed;
                            conn.ends[side].clear_inbox();
                            self.send_reset(now, &mut conn, other(side), wakes);
                        }
                    }
                    Departure::PowerLoss => {
                        conn.ends[side].kernel = Kernel::Silent;
                        conn.ends[side].clear_inbox();
                    }
                }
                let end = &mut conn.ends[side];
                dropped.extend([end.reader.take(), end.writer.take()]);
            }
            self.conns[slot] = Some(conn);
        }
        let listeners = std::mem::take(&mut self.hosts[host.index()].listeners);
        for mut queue in listeners.into_values() {
            dropped.push(queue.waker.take());
            self.abandon(now, queue, wakes);
        }
        if how == Departure::PowerLoss {
            self.hosts[host.index()].powered = false;
            self.give_up_due(now);
            self.sweep(now, wakes);
        }
        dropped
    }

    /// Restores the power of a host. It answers packets of its old connections with resets.
    pub(crate) fn power_on(&mut self, now: SimTime, host: HostId, wakes: &mut Wakes) {
        if self.hosts[host.index()].powered {
            return;
        }
        self.give_up_due(now);
        self.hosts[host.index()].powered = true;
        for slot in 0..self.conns.len() {
            let Some(mut conn) = self.conns[slot].take() else { continue };
            for side in 0..2 {
                if conn.ends[side].host != host || conn.ends[side].kernel != Kernel::Silent {
                    continue;
                }
                conn.ends[side].kernel = Kernel::Closed;
                let peer = other(side);
                if conn.ends[peer].kernel == Kernel::Open && conn.ends[peer].reset.is_none() {
                    let apart =
                        self.is_blocked(conn.ends[peer].host, host) || self.is_blocked(host, conn.ends[peer].host);
                    let asked = if apart { SimTime::NEVER } else { self.next_transmission(&conn, peer, now) };
                    self.answer_with_reset(&mut conn, peer, asked);
                }
            }
            self.conns[slot] = Some(conn);
        }
        self.sweep(now, wakes);
    }
}
