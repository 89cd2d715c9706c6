//! The timeouts and packets of a socket of Linux. Guests have these; our own code has those of the network's configuration.

use super::link::PACKET_BYTES;
use crate::seed::nanos;
use crate::time::SimTime;
use broker_env::{KeepAlive, TcpTimeouts};
use std::time::Duration;

/// How long Linux retransmits with its default for `tcp_retries2`.
pub(super) const GIVE_UP: Duration = Duration::from_millis(924_600);
/// A network card hands over the packets of this time together, but at most 64 KiB.
const BURST: Duration = Duration::from_micros(100);
const MOST_PACKETS_IN_A_BURST: u64 = 45;
/// The bytes per second at which packets follow each other on a link without a limit.
const FASTEST: u64 = 1_250_000_000;

/// The first probe at `from` or later, on a connection that has been `broken` since some time after its `last` packet.
pub(super) fn next_probe(keep_alive: KeepAlive, last: SimTime, broken: SimTime, from: SimTime) -> SimTime {
    let (idle, interval) = (nanos(keep_alive.idle).max(1), nanos(keep_alive.interval).max(1));
    let first_lost = last.0 + broken.0.saturating_sub(last.0).div_ceil(idle).max(1) * idle;
    SimTime(first_lost + from.0.saturating_sub(first_lost).next_multiple_of(interval))
}

/// When such a connection times out if nothing is sent.
pub(super) fn idle_deadline(timeouts: TcpTimeouts, last: SimTime, broken: SimTime) -> SimTime {
    let Some(keep_alive) = timeouts.keep_alive else { return SimTime::NEVER };
    let probing = match timeouts.unacknowledged {
        // `TCP_USER_TIMEOUT` replaces the number of probes.
        Some(limit) => limit.saturating_sub(keep_alive.idle).max(keep_alive.interval),
        None => keep_alive.interval * keep_alive.probes,
    };
    next_probe(keep_alive, last, broken, next_probe(keep_alive, last, broken, broken) + probing)
}

/// The bytes that arrive together on a link with this bandwidth.
pub(super) fn burst_bytes(rate: Option<u64>) -> usize {
    let packets = nanos(BURST) / wire_nanos(PACKET_BYTES as usize, rate).max(1);
    (packets.clamp(1, MOST_PACKETS_IN_A_BURST) * PACKET_BYTES) as usize
}

pub(super) fn wire_nanos(bytes: usize, rate: Option<u64>) -> u64 {
    bytes as u64 * 1_000_000_000 / rate.unwrap_or(FASTEST).max(1)
}
