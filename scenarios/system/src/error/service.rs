//! Why one service cannot run.

use crate::limits::MAX_NAME;
use std::io;
use std::path::PathBuf;

/// Each message follows the name of the service.
#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    // In a system file.
    #[error("expected a name of at most {MAX_NAME} small letters, digits, `-` and `_`, with a letter first")]
    InvalidName,
    #[error("the simulation uses that name itself; choose another one")]
    ReservedName,
    #[error("unknown service `{service}` in `after`; expected one of {}", known.join(", "))]
    UnknownDependency { service: String, known: Vec<String> },
    #[error("missing field `command`, or `image`")]
    MissingCommand,
    #[error("`command` must be a text in quotes, or a list of them")]
    InvalidCommand,
    #[error("`{key}` is empty, or has a zero byte")]
    InvalidLine { key: &'static str },
    #[error("`environment` must be a table: {{ PGHOST = \"db\" }}")]
    InvalidEnvironment,
    #[error("`environment` has an invalid name")]
    InvalidVariableName,
    #[error("trial sets {0} itself; remove it from `environment`")]
    ReservedVariable(String),
    #[error("the value of {0} must be a text in quotes")]
    InvalidVariableValue(String),

    // In a Compose file.
    /// The remedy works for every key.
    #[error("a run cannot simulate `{0:.80}`; if the service works without it, remove it in a second --compose file")]
    UnsupportedKey(String),
    #[error("a run cannot simulate `volumes_from`; name the volume under `volumes` in both services")]
    VolumesFrom,
    #[error("a run cannot simulate `post_start`; move the hook into the command, or into a service")]
    PostStart,
    #[error("it has neither `image` nor `build`")]
    MissingImage,
    #[error("`{key}` must be a time such as 10s or 1m30s")]
    InvalidDuration { key: &'static str },
    #[error("`stop_grace_period` can be at most 10m")]
    LongStopTime,
    #[error("`network_mode` cannot share another container's network; connect by name")]
    SharedNetwork,
    #[error("it uses the `ipv4_address` {0}, which no simulated host has; connect by name")]
    FixedAddress(String),
    #[error("an entry of `extra_hosts` is invalid; expected NAME=ADDRESS")]
    InvalidExtraHost,
    #[error("it {}", .0.need())]
    MissingServer(Box<crate::missing_server::MissingServer>),

    // Its mounts.
    #[error("a mount has no absolute path in the container")]
    RelativeMount,
    #[error("it mounts a volume at /")]
    MountAtRoot,
    #[error("it mounts {}, but a run has no engine and no other program of your machine", .0.display())]
    MountsSocket(PathBuf),
    #[error("it mounts {} of the engine's host, which a run does not have", .0.display())]
    MountsSystemFolder(PathBuf),
    #[error("the volume `{0}` is not defined")]
    UndefinedVolume(String),
    #[error(
        "a run cannot simulate the driver or the `driver_opts` of the volume `{0}`; make it a plain volume or a \
         `tmpfs` in a second --compose file"
    )]
    VolumeDriver(String),
    #[error("the option `{0:.40}` of `tmpfs` has an invalid number")]
    InvalidTmpfsOption(String),
    #[error("its `tmpfs` has a `mode` that is not an octal number")]
    InvalidTmpfsMode,
    /// `key` is `configs` or `secrets`.
    #[error("`{name}` in `{key}` {cause}")]
    Grant { key: &'static str, name: String, cause: GrantError },

    // Its image.
    #[error("`image` is not the name of an image")]
    InvalidImageName,
    #[error("image {image}: {cause}")]
    ImageNotFound { image: String, cause: String },
    #[error("its image is no longer in the cache: {0}")]
    ImageEvicted(io::Error),
    /// The image lacks a user or a group, or a path in it cannot be resolved.
    #[error("{0}")]
    ImageContent(String),
    #[error("neither it nor its image has a command")]
    NoCommandInImage,
    #[error("a service waits until it is healthy, but it has no `healthcheck`")]
    MissingHealthCheck,
    #[error("unknown stop signal `{0:.20}`; give its number in `stop_signal`")]
    UnknownSignal(String),
    #[error("its command or a variable has a zero byte")]
    ZeroByte,
}

/// Each message follows the name of a config or a secret that the service is granted.
#[derive(Debug, thiserror::Error)]
pub enum GrantError {
    #[error("is not defined")]
    Undefined,
    #[error("needs the variable {0}; set it")]
    UnsetVariable(String),
    #[error("is external; give it a `file` in a second --compose file")]
    External,
    #[error("has a `mode` that is not an octal number")]
    InvalidMode,
    #[error("has an invalid `uid` or `gid`")]
    InvalidOwner,
}
