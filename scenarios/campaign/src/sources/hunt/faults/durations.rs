//! How long the faults of a hunt last.

use scenarios_file::SimDuration;
use std::time::Duration;

/// How long a stopped command stays down: until its sessions have ended. That time passes at full speed.
pub(crate) const DOWN: SimDuration = SimDuration::from_secs(50);

/// A supervisor starts a killed command again while its former process is still a member of its group.
pub(crate) const QUICK_RESTART: SimDuration = SimDuration::from_secs(1);

/// Longer than the default `request.timeout.ms` of clients, on their own clocks.
pub(crate) const LONG_OUTAGE: Duration = Duration::from_secs(35);

/// Longer than the default delivery timeouts: 120 s in Java, and 300 s in librdkafka.
pub(crate) const BEYOND_DELIVERY: SimDuration = SimDuration::from_secs(330);

/// What Kubernetes leaves between SIGTERM and SIGKILL.
pub(crate) const GRACE: SimDuration = SimDuration::from_secs(30);

/// How long an instance stands still or is cut off: it loses its partitions, and it returns as a zombie.
pub(crate) const BEYOND_SESSION: SimDuration = SimDuration::from_secs(70);

/// Long enough for that too, but shorter than the default `transaction.timeout.ms`, which would fence the zombie.
pub(crate) const WITHIN_TRANSACTION: SimDuration = SimDuration::from_secs(54);

/// An outage that no default timeout notices.
pub(crate) const SHORT: Duration = Duration::from_secs(2);

/// A longer outage can end in an error of a client, so the application may exit after it.
pub(crate) const HIDDEN: Duration = Duration::from_secs(4);

/// The default `broker.session.timeout.ms`, and a time in which another broker has certainly taken over.
pub(crate) const BROKER_SESSION: Duration = Duration::from_secs(9);
pub(crate) const FAILOVER: Duration = Duration::from_secs(14);

/// No fault of the cluster aims at a longer timeout, because each simulated second has its cost.
pub(crate) const LONGEST_TIMEOUT: Duration = Duration::from_secs(120);
