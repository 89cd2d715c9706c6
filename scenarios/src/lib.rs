//! Kafka Trial as a library. Start with [`run::run`] and [`file::parse`].
//!
//! The code is in the crates beside this one, which can change in any release. docs/HISTORIES.md describes these paths.

/// Many seeds inside a test binary.
pub mod explore {
    pub use scenarios_campaign::engine::InProcessCampaign as Campaign;
    pub use scenarios_campaign::plan::{Named, Plan, seed_of};
    pub use scenarios_campaign::record::determinism::Compared;
    pub use scenarios_campaign::record::{Done, Ending};
}

/// Scenario files, the catalog, and the types from which a program builds a [`Scenario`](file::Scenario).
pub mod file {
    pub use scenarios_file::{
        Acks, Action, AddPartitions, AdminChurn, Allowed, AlterConfig, Api, AutoOffsetReset, BreakConnection,
        BrokerOnly, Budget, ByteRange, ByteRate, Bytes, ClockDrift, ClockShift, Cluster, CommandDelays, CommandDown,
        CommandPause, CommitMode, Comparison, Compression, Config, ConfigValue, ConnectionEnd, Consume, ControllerOnly,
        Cost, DamageFile, DelayedRequestFault, DeleteRecords, Diagnostic, DiagnosticKind, Diagnostics, Disk, DiskModel,
        Draw, DrawnBrokerAway, DrawnDelay, DrawnDeletion, DrawnDown, DrawnDrift, DrawnDrop, DrawnElection, DrawnFault,
        DrawnFlakyLink, DrawnGroup, DrawnGroupCrash, DrawnGroupPause, DrawnLossyLink, DrawnMove, DrawnPartition,
        DrawnProducer, DrawnProducerCrash, DrawnProducerPause, DrawnReassignment, DrawnRestart, DrawnRoll, DrawnShift,
        DrawnSlowDisk, DrawnSlowLink, DrawnSplit, DrawnThrottle, DrawnVoterAway, DurationRange, ElectLeader, Event,
        EventKind, Expect, ExpectedVerdict, FeatureLevel, Fetching, FileDamage, FlakyLink, GroupAssignor, GroupCrash,
        GroupMembership, GroupOnly, GroupPause, GroupProtocol, Heal, HoldRequests, InputShape, Isolation, Limit,
        LimitFiles, ListAppend, Loaded, LossyLink, MessageDelay, MessagePoint, MoveReplicas, NamedMark, NemesisRule,
        Network, NoArguments, NodeChange, NodeDown, NodeFault, NodeOnly, Omitted, Partition, PartitionBridge,
        PartitionGauge, PartitionGroups, PartitionName, PartitionOneWay, PartitionOnly, Pool, Predicate, Produce,
        ProducerCrash, ProducerOnly, ProducerPause, Proportion, Rate, Reassign, Reconfigure, RefuseRequests, Repeat,
        RequestFault, Requests, RollingRestart, Run, Scenario, ShapeInput, ShareConsume, SignedDuration, SignedRange,
        SimDuration, SkipTime, SlowDisk, SlowLink, Step, Subject, Subscription, Target, Targets, Throttle, Topic,
        TopicOnly, Transactional, Transfer, Transform, Trigger, Workload, find, parse, parse_seed,
    };
}

/// One scenario, one seed, one verdict.
pub mod run {
    pub use scenarios_runner::phases::Options;
    pub use scenarios_spec::run;
}

/// A scenario that is generated from a seed.
pub mod swarm {
    pub use scenarios_campaign::swarm::{NAME, draw};
}

/// A custom workload.
pub mod workload {
    pub use scenarios_runner::workloads::{CustomClient, Scene, SendAs, Session};
}
