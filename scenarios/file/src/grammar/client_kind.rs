//! Whose names a scenario may use.

/// The clients that a scenario is read for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ClientKind {
    /// Its workloads.
    #[default]
    Own,
    /// Its workloads, on brokers that are services of a system.
    OwnWithServices,
    /// An application, which may create any topic and any group.
    Outside,
    /// The same inside the simulated world, with this many instances.
    Guests(u32),
    /// The same while it runs: the scenario has all topics that exist.
    Running,
}

impl ClientKind {
    pub fn are_workloads(self) -> bool {
        matches!(self, ClientKind::Own | ClientKind::OwnWithServices)
    }
}
