//! Network faults and the links that they affect.

use super::link::LinkFault;
use crate::process::HostId;
use crate::seed::DurationRange;

/// A fault between hosts. Connections of a host to itself are never affected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NetworkFault {
    /// Hosts in different groups cannot communicate. Hosts without a group can communicate with all hosts.
    Partition {
        /// The groups of hosts.
        groups: Vec<Vec<HostId>>,
    },
    /// Packets in one direction are lost. The opposite direction works.
    OneWay {
        /// The senders.
        from: Vec<HostId>,
        /// The receivers.
        to: Vec<HostId>,
    },
    /// Two sides cannot communicate with each other, but both can communicate with the bridge.
    Bridge {
        /// One side.
        left: Vec<HostId>,
        /// Hosts that both sides can reach.
        bridge: Vec<HostId>,
        /// The other side.
        right: Vec<HostId>,
    },
    /// These hosts cannot communicate with any other host, including each other.
    Isolate {
        /// The isolated hosts.
        hosts: Vec<HostId>,
    },
    /// Adds latency in both directions between a host in `a` and one in `b`.
    Slow {
        /// One side.
        a: Vec<HostId>,
        /// The other side.
        b: Vec<HostId>,
        /// The additional latency.
        latency: DurationRange,
    },
    /// Packets between a host in `a` and one in `b` are lost and must be retransmitted.
    Lossy {
        /// One side.
        a: Vec<HostId>,
        /// The other side.
        b: Vec<HostId>,
        /// The probability of losing a packet, in parts per million.
        loss_ppm: u32,
    },
    /// Repeatedly resets a random connection between a host in `a` and one in `b`.
    Flaky {
        /// One side.
        a: Vec<HostId>,
        /// The other side.
        b: Vec<HostId>,
        /// The time between two resets.
        every: DurationRange,
    },
    /// Limits the bandwidth of each link between a host in `a` and one in `b`, in each direction.
    Throttle {
        /// One side.
        a: Vec<HostId>,
        /// The other side.
        b: Vec<HostId>,
        /// The bandwidth of each link.
        bytes_per_second: u64,
    },
}

impl NetworkFault {
    /// The effect on packets from one host to another.
    pub(crate) fn on_link(&self, from: HostId, to: HostId) -> Option<LinkFault> {
        if from == to {
            return None;
        }
        let between = |a: &[HostId], b: &[HostId]| {
            (a.contains(&from) && b.contains(&to)) || (b.contains(&from) && a.contains(&to))
        };
        let blocked = match self {
            NetworkFault::Partition { groups } => {
                let group = |host| groups.iter().position(|group| group.contains(&host));
                matches!((group(from), group(to)), (Some(a), Some(b)) if a != b)
            }
            NetworkFault::OneWay { from: cut, to: off } => cut.contains(&from) && off.contains(&to),
            NetworkFault::Bridge { left, right, .. } => between(left, right),
            NetworkFault::Isolate { hosts } => hosts.contains(&from) || hosts.contains(&to),
            NetworkFault::Slow { a, b, latency } => return between(a, b).then_some(LinkFault::Slow(*latency)),
            NetworkFault::Lossy { a, b, loss_ppm } => return between(a, b).then_some(LinkFault::Lossy(*loss_ppm)),
            NetworkFault::Throttle { a, b, bytes_per_second } => {
                return between(a, b).then_some(LinkFault::Throttle(*bytes_per_second));
            }
            NetworkFault::Flaky { .. } => false,
        };
        blocked.then_some(LinkFault::Block)
    }

    /// Whether this fault affects packets or connections in this direction.
    #[must_use]
    pub fn affects_direction(&self, from: HostId, to: HostId) -> bool {
        self.on_link(from, to).is_some() || self.resets(from, to)
    }

    /// Whether this fault affects packets or connections between two hosts, in either direction.
    #[must_use]
    pub fn affects(&self, a: HostId, b: HostId) -> bool {
        self.on_link(a, b).is_some() || self.on_link(b, a).is_some() || self.resets(a, b)
    }

    /// Whether this fault resets connections between two hosts.
    pub(crate) fn resets(&self, x: HostId, y: HostId) -> bool {
        match self {
            NetworkFault::Flaky { a, b, .. } => {
                (a.contains(&x) && b.contains(&y)) || (b.contains(&x) && a.contains(&y))
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(fault: &NetworkFault) -> Vec<(u32, u32)> {
        let mut links = Vec::new();
        for from in 0..4 {
            for to in 0..4 {
                if fault.on_link(HostId(from), HostId(to)) == Some(LinkFault::Block) {
                    links.push((from, to));
                }
            }
        }
        links
    }

    fn hosts(ids: &[u32]) -> Vec<HostId> {
        ids.iter().copied().map(HostId).collect()
    }

    #[test]
    fn a_partition_cuts_between_its_groups_and_leaves_the_ungrouped_alone() {
        let fault = NetworkFault::Partition { groups: vec![hosts(&[0]), hosts(&[1, 2])] };
        assert_eq!(cut(&fault), [(0, 1), (0, 2), (1, 0), (2, 0)]);
    }

    #[test]
    fn one_way_bridge_and_isolation_cut_what_they_say() {
        assert_eq!(cut(&NetworkFault::OneWay { from: hosts(&[0]), to: hosts(&[1, 2]) }), [(0, 1), (0, 2)]);
        let bridge = NetworkFault::Bridge { left: hosts(&[0]), bridge: hosts(&[1]), right: hosts(&[2]) };
        assert_eq!(cut(&bridge), [(0, 2), (2, 0)]);
        let isolate = NetworkFault::Isolate { hosts: hosts(&[3]) };
        assert_eq!(cut(&isolate), [(0, 3), (1, 3), (2, 3), (3, 0), (3, 1), (3, 2)]);
    }
}
