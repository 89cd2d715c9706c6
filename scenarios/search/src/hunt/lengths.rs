//! How long the faults of a hunt last.

use scenarios_file::SimDuration;

/// How long a stopped command stays down: until its sessions have ended. That time passes at full speed.
pub(super) const DOWN: &str = "50s";

/// Longer than the default `request.timeout.ms` of clients, on their own clocks.
pub(super) const LONG_OUTAGE: std::time::Duration = std::time::Duration::from_secs(35);

/// Longer than the default delivery timeouts: 120 s in Java, and 300 s in librdkafka.
pub(super) const BEYOND_DELIVERY: &str = "330s";

/// What Kubernetes leaves between SIGTERM and SIGKILL.
pub(super) const GRACE: &str = "30s";

/// How long an instance stands still or is cut off: it loses its partitions, and it returns as a zombie.
pub(super) const BEYOND_SESSION: SimDuration = SimDuration::from_secs(70);
