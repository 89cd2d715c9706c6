//! Kafka Trial as a library. Start with [`run::run`] and [`file::parse`].
//!
//! The code is in the crates beside this one. Only the paths here stay the same between releases, so each item is listed.

pub use scenarios_cli::{arguments, commands, lessons};

/// The choice of a broker.
pub mod apache {
    pub use scenarios_file::Software;
}

/// The speed of the simulation.
pub mod bench {
    pub use scenarios_runner::bench::{Figures, busy, measure};
}

/// A cluster in a simulated world.
pub mod cluster {
    pub use scenarios_runner::cluster::{
        Cluster, OBSERVATION, PartitionView, Shared, View, bootstrap, controllers_agree, decode, encode, end_state,
        metadata_ends,
    };
    pub use scenarios_runner::node_names::{DATA, node_name};

    pub mod core {
        pub use scenarios_runner::cluster::surviving_core::draw;
    }

    pub mod view {
        pub use scenarios_runner::cluster::state::view::{LogView, PartitionView, View};
    }
}

/// Campaigns of many seeds.
pub mod explore {
    pub use scenarios_campaign::engine::{
        Campaign, Done, Ending, Failure, Named, Plan, SCHEMA, Summary, Witness, seed_of,
    };
}

/// The execution of faults.
pub mod faults {
    pub use scenarios_runner::faults::Faults;
}

/// Scenario files and the catalog.
pub mod file {
    pub use scenarios_file::schema;
    pub use scenarios_file::{
        ACTIONS, Acks, Action, ActionInfo, AddPartitions, AdminChurn, Allowed, AlterConfig, Api, AutoOffsetReset,
        BreakConnection, BrokerOnly, Budget, ByteRange, ByteRate, Bytes, CatalogEntry, ClockDrift, ClockShift, Cluster,
        CommandDelays, CommandDown, CommandPause, CommitMode, Comparison, Compression, Config, ConfigKey, ConfigScope,
        ConfigValue, ConnectionEnd, Consume, ControllerOnly, Cost, DamageFile, DelayedRequestFault, DeleteRecords,
        Diagnostic, DiagnosticKind, Diagnostics, Disk, DiskModel, Draw, DrawnBrokerAway, DrawnDelay, DrawnDeletion,
        DrawnDown, DrawnDrift, DrawnDrop, DrawnElection, DrawnFault, DrawnFlakyLink, DrawnGroup, DrawnGroupCrash,
        DrawnGroupPause, DrawnLossyLink, DrawnMove, DrawnPartition, DrawnProducer, DrawnProducerCrash,
        DrawnProducerPause, DrawnReassignment, DrawnRestart, DrawnRoll, DrawnShift, DrawnSlowDisk, DrawnSlowLink,
        DrawnSplit, DrawnThrottle, DrawnVoterAway, DurationRange, ElectLeader, Event, EventKind, Expect,
        ExpectedVerdict, FIRST_CONTROLLER_ID, FeatureLevel, Fetching, FileDamage, FlakyLink, GroupAssignor, GroupCrash,
        GroupMembership, GroupOnly, GroupPause, GroupProtocol, Heal, HoldRequests, InputShape, Isolation, Limit,
        LimitFiles, ListAppend, Loaded, LossyLink, MAX_FILE_BYTES, MessageDelay, MessagePoint, MoveReplicas, NOT_BUILT,
        NamedMark, NemesisRule, Network, NoArguments, NodeChange, NodeDown, NodeFault, NodeOnly, Omitted, Partition,
        PartitionBridge, PartitionGauge, PartitionGroups, PartitionName, PartitionOneWay, PartitionOnly, Pool,
        Predicate, Produce, ProducerCrash, ProducerOnly, ProducerPause, Proportion, Rate, Reassign, Reconfigure,
        RefuseRequests, Repeat, RequestFault, Requests, RollingRestart, Run, Scenario, ShapeInput, ShareConsume,
        SignedDuration, SignedRange, SimDuration, SkipTime, SlowDisk, SlowLink, Step, Subject, Subscription, TARGETS,
        Target, Targets, Throttle, Topic, TopicOnly, Transactional, Transfer, Transform, Trigger, WordKind, Workload,
        broker_id, check, check_supported, config_keys, find, list_catalog, nearest_name, new_template, parse,
        parse_bytes, parse_seed,
    };
}

/// The schedule of random faults.
pub mod nemesis {
    pub use scenarios_runner::faults::nemesis::{Origin, Schedule, ScheduledStep, resolve};
}

/// Historic bugs of Kafka, which test the testbed.
pub mod planted_bugs {
    pub use scenarios_runner::planted_bugs::{PLANTED_BUGS, PlantedBug, known};
}

/// The history of the clients.
pub mod recorder {
    pub use scenarios_runner::history::{
        Meaning, Recorder, START, Sending, digest, isolation, moment, outcome, polls_of, read_of, value_bytes, value_id,
    };
}

/// The same run in another process.
pub mod rerun {
    pub use scenarios_campaign::engine::determinism::{
        Compared, OtherRun, checkpoints_text, first_difference, in_another_process, read_checkpoints, with_checkpoints,
    };
}

/// One scenario, one seed, one verdict.
pub mod run {
    pub use scenarios_runner::phases::{Options, Phase, Status};
    pub use scenarios_spec::{run, run_traced};
}

/// A scenario that is drawn from a seed.
pub mod swarm {
    pub use scenarios_campaign::sources::swarm::{NAME, draw};
}

/// Workloads on a real cluster.
pub mod torture {
    pub use scenarios_runner::torture::{Kind, Plan, Progress, Recording, Watch, run};
}

/// The commit that reports name.
pub mod version {
    pub use scenarios_program::version::set_commit;
}

/// The clients of a run.
pub mod workload {
    pub use scenarios_runner::workloads::{
        Clock, CustomClient, LONGEST_READ, ProducerIds, Scene, SendAs, Session, read_to_end,
    };
}
