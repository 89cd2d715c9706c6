//! Why a file does not give a deployment. No error quotes the value of a variable, because it can be a password.

mod compose;
mod service;

pub use compose::{JobError, Unresolved};
pub use service::{GrantError, ServiceError};

use crate::limits::MAX_ADDRESSES;
use broker_types::OneLine;
use reports::text::list;
use scenarios_file::{BrokerSystem, MAX_INSTANCES};
use scenarios_program::Error;
use std::io;
use std::path::PathBuf;

/// Each message follows the name of the file that the user has given.
#[derive(Debug, thiserror::Error)]
pub enum SystemError {
    // Any file.
    #[error("{0}")]
    Unreadable(io::Error),
    #[error("service `{service}`: {cause}")]
    Service { service: String, cause: ServiceError },
    #[error("`{key}` {cycle}")]
    Order { key: &'static str, cycle: Cycle },
    #[error("entry {number} of `{key}`: {cause}")]
    Address { key: &'static str, number: usize, cause: AddressError },

    // A system file.
    #[error("line {line}: {message}")]
    Syntax { line: usize, message: String },
    #[error("it has {0} instances in tables such as [service.db]; expected 1 to {MAX_INSTANCES}")]
    InstanceCount(u64),
    #[error("a service and an instance of another one are both called `{0}`")]
    NameClash(String),
    #[error("[check]: {0}")]
    Check(ServiceError),
    #[error("[flags]: `{0}` must be a text in quotes, a whole number, or a list of them")]
    FlagValue(String),
    #[error("`kafka.addresses` has more than {MAX_ADDRESSES} entries")]
    TooManyAddresses,

    // The files of a Compose project, and Compose itself.
    #[error("expected a file")]
    NoComposeFile,
    #[error("{}: {cause}", path.display())]
    ComposeFile { path: PathBuf, cause: io::Error },
    #[error(
        "{0}, and Compose is missing; install Docker Compose, which needs no engine for this, or pass the file that \
         `docker compose config --no-path-resolution` prints on a machine that has it"
    )]
    ComposeMissing(Unresolved),
    #[error("`{program} config` cannot start: {cause}")]
    ComposeCannotStart { program: String, cause: io::Error },
    #[error("`{program} config` says: {message}")]
    ComposeRefuses { program: String, message: String },
    #[error("`{program}` printed no JSON")]
    ComposePrintsNoJson { program: String },
    #[error("the output of Compose cannot be used, because {0}; use Docker Compose 5 or later")]
    ComposeOutput(Unresolved),

    // The services of a Compose project.
    #[error("service `{service}`: {cause}. --without {service} leaves the service out")]
    ComposeService { service: String, cause: ServiceError },
    #[error(
        "no service is a Kafka broker. If one has an image of its own, give it the variable \
         KAFKA_ADVERTISED_LISTENERS with its name; otherwise add `kafka: {{ image: apache/kafka }}`"
    )]
    NoBroker,
    #[error("it has no service to run besides Kafka; add your application as `-- COMMAND`")]
    NoApplication,
    #[error("it has {0} containers, and a run takes {MAX_INSTANCES}; select some with --service")]
    TooManyContainers(u64),
    #[error("two services would both run on the host `{0}`; rename one")]
    HostClash(String),
    #[error(
        "service `{service}`: its topics are unknown, because {cause}; remove that part in a second --compose file, \
         and pass the topics with --topic"
    )]
    BrokerTopics { service: String, cause: JobError },
    #[error(
        "service `{service}`: the effect of this job is unknown, because {cause}. Leave it out with \
         --without {service} and pass its topics with --topic, or run it from its image by naming it and your other \
         services with --service"
    )]
    Job { service: String, cause: JobError },
    #[error("unknown service `{service}`; expected one of {}", known.join(", "))]
    UnknownChoice { service: String, known: Vec<String> },
    #[error("--without cannot leave out `{service}`, because the cluster replaces that broker")]
    BrokerLeftOut { service: String },
    #[error("both --service and --without name `{service}`")]
    SelectedAndLeftOut { service: String },

    // Images.
    #[error("--images has no use, because no service has an `image`")]
    UnusedImages,
    #[error("--images {0}")]
    ImageArchive(String),
    #[error("{0}")]
    ImageCache(String),
    /// `others` are the further services with such an error, so that the user learns of all missing images at once.
    #[error("service `{service}`: {cause}{}", also_failing(others))]
    Image { service: String, cause: ServiceError, others: Vec<String> },

    // A described broker.
    #[error("[check] and [flags] are for an application, and trial has its own clients here")]
    ApplicationTables,
    #[error("`x-trial`: {0}")]
    BrokerKeys(serde_json::Error),
    #[error(
        "expected 1 to {} addresses in `brokers`, under [kafka] or `x-trial`: brokers = [\"node:9092\"]",
        BrokerSystem::MAX_BROKERS
    )]
    BrokerCount,
    #[error("a client of the simulation can have the name `{0}`; rename that service")]
    NameOfClient(String),
    #[error("`replication-factor` is larger than the number of `brokers`")]
    ReplicationFactor,
    /// This machine cannot simulate programs.
    #[error("{0}")]
    NoGuests(String),
    #[error("cannot keep the result of the setup: {0}")]
    SetupNotKept(io::Error),
    /// A path of the deployment is not UTF-8.
    #[error("{0}")]
    Encoding(serde_json::Error),
    /// `failure` has several lines. `log` is the file with the whole output.
    #[error("{failure}\nThe whole output {}", place_of(log))]
    FirstRun { failure: String, log: io::Result<PathBuf> },
}

/// Services of which each waits for the next. The last one is the first again.
#[derive(PartialEq, Eq, Debug, thiserror::Error)]
#[error("has a circle, so these never start: {}", .0.join(" waits for "))]
pub struct Cycle(pub(crate) Vec<String>);

/// What is wrong with the address of a broker.
#[derive(Debug, thiserror::Error)]
pub enum AddressError {
    #[error("expected one host and its port, without a protocol: \"kafka:29092\"")]
    Invalid,
    #[error("`{0}` has that address already")]
    OfService(String),
    #[error("expected one of the hosts {}", .0.join(", "))]
    UnknownHost(Vec<String>),
    #[error("its host is listed already; one address of each host is enough")]
    Repeated,
}

fn also_failing(services: &[String]) -> String {
    if services.is_empty() {
        String::new()
    } else {
        format!(". These services cannot start either: {}", list(services))
    }
}

fn place_of(log: &io::Result<PathBuf>) -> String {
    match log {
        Ok(file) => format!("is in {}", file.display()),
        Err(error) => format!("cannot be saved: {error}"),
    }
}

impl SystemError {
    /// The error of the command, which decides its exit code. `file` is the file as the user has named it.
    pub fn for_file(self, file: &str) -> Error {
        use SystemError::*;

        let kind = match &self {
            // The lines of a first run are escaped already.
            FirstRun { .. } => return Error::InvalidFile(format!("{}: {self}", OneLine(file))),
            UnknownChoice { .. } | BrokerLeftOut { .. } | SelectedAndLeftOut { .. } | UnusedImages | NoGuests(_) => {
                Error::Usage
            }
            ComposeCannotStart { .. } | ImageCache(_) | SetupNotKept(_) => Error::Machine,
            Unreadable(_)
            | Service { .. }
            | Order { .. }
            | Address { .. }
            | Syntax { .. }
            | InstanceCount(_)
            | NameClash(_)
            | Check(_)
            | FlagValue(_)
            | TooManyAddresses
            | NoComposeFile
            | ComposeFile { .. }
            | ComposeMissing(_)
            | ComposeRefuses { .. }
            | ComposePrintsNoJson { .. }
            | ComposeOutput(_)
            | ComposeService { .. }
            | NoBroker
            | NoApplication
            | TooManyContainers(_)
            | HostClash(_)
            | BrokerTopics { .. }
            | Job { .. }
            | ImageArchive(_)
            | Image { .. }
            | ApplicationTables
            | BrokerKeys(_)
            | BrokerCount
            | NameOfClient(_)
            | ReplicationFactor
            | Encoding(_) => Error::InvalidFile,
        };
        kind(OneLine(&format!("{file}: {self}")).to_string())
    }
}
