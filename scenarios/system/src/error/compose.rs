//! Why a Compose project, or the topics that it creates, cannot be known. Each message is a clause.

use super::ServiceError;
use crate::Exit;
use crate::limits::MAX_PARTITIONS;
use sim_guest::{Failure, Notice};
use std::io;
use std::path::PathBuf;

/// Why only Compose can resolve the files of a project.
#[derive(Debug, thiserror::Error)]
pub enum Unresolved {
    #[error("only Compose can merge several files")]
    SeveralFiles,
    #[error("{0} overrides it")]
    Overridden(&'static str),
    #[error("{0}")]
    Unreadable(io::Error),
    /// The file does not have the form that `docker compose config` prints.
    #[error("{0}")]
    Form(String),
    #[error("it takes the variable {0} from the environment")]
    InheritedVariable(String),
}

/// Why the topics that a script creates are unknown.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    // Its simulation.
    #[error(transparent)]
    Mount(#[from] ServiceError),
    #[error("its simulation has stopped")]
    Stopped,
    #[error("{0}")]
    Refused(Notice),
    #[error("{0}")]
    NotSimulated(Failure),
    #[error("it needs a file of its image ({line:.200})")]
    NeedsFile { line: String },
    #[error("it writes {}", .0.display())]
    Writes(PathBuf),
    #[error("it keeps calling tools")]
    NeverEnds,
    #[error("it {} without a real cluster{}", exit.phrase(), in_parentheses(last_line.as_deref()))]
    Fails { exit: Exit, last_line: Option<String> },
    #[error("it was ended by a signal")]
    Signaled,

    // Its calls of Kafka's tools.
    #[error("it runs `{0:.60}`, which does more than create topics")]
    OtherProgram(String),
    #[error("it passes the unknown flag {0:.40} for a topic")]
    UnknownFlag(String),
    #[error("a setting of a topic has no value")]
    SettingWithoutValue,
    #[error("it gives {topic} a setting that a run lacks: {cause}")]
    UnsupportedSetting { topic: String, cause: String },
    #[error("`{0:.20}` is not a number of replicas, or of 1 to {MAX_PARTITIONS} partitions")]
    InvalidCount(String),
    #[error("an entry of KAFKA_CREATE_TOPICS is not NAME:PARTITIONS:REPLICAS")]
    InvalidTopicList,
    #[error("it creates a topic with the invalid name `{0:.60}`")]
    InvalidTopicName(String),
    #[error("it changes the topic {0:.60}, which no job creates")]
    UnknownTopic(String),
}

fn in_parentheses(line: Option<&str>) -> String {
    line.map(|line| format!(" ({line:.200})")).unwrap_or_default()
}
