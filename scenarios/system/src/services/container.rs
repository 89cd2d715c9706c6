//! A service that runs from an image: what its file says, and what the image adds.

use super::mount::{Kind, Mount};
use crate::error::ServiceError;
use broker_types::lean::LeanMap;
use scenarios_host::images::{Content, Image, Library, Stored, User, is_reference};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Docker's, for an image without one.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Docker's default for the interval and for the timeout of a health check.
const HEALTH_TIME: Duration = Duration::from_secs(30);
/// No run lasts longer, and this limit keeps sums of times from overflowing.
const LONGEST_HEALTH_TIME: Duration = Duration::from_secs(12 * 3600);
/// A run only waits for the first success, so a longer interval would only delay it.
const LONGEST_INTERVAL: Duration = Duration::from_secs(1);
/// The signals with which images ask to be stopped.
const SIGNALS: [(&str, u8); 8] =
    [("HUP", 1), ("INT", 2), ("QUIT", 3), ("KILL", 9), ("USR1", 10), ("USR2", 12), ("TERM", 15), ("WINCH", 28)];

/// `None` and empty values stand for those of the image.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Container {
    /// The name of its image, and other names that are tried after that.
    pub images: Vec<String>,
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    pub user: Option<String>,
    /// More groups of the user.
    pub groups: Vec<String>,
    pub privileges: Privileges,
    pub folder: Option<String>,
    pub stop_signal: Option<String>,
    /// The time from the stop signal to SIGKILL, in place of the time that a step allows.
    pub stop_time: Option<Duration>,
    pub hostname: Option<String>,
    pub has_init: bool,
    /// Whether standard input stays open.
    pub has_input: bool,
    /// Whether the service is also restarted after exit code 0.
    pub restarts_always: bool,
    /// Whether only its mounts can be written.
    pub is_read_only: bool,
    pub mounts: Vec<Mount>,
    /// Only a service that others wait for has one.
    pub health: Option<Health>,
    /// A service of a Compose file gets no variables of ours, and finds no other service on its loopback interface.
    pub is_of_compose: bool,
    /// `network_mode: host`
    pub is_on_host: bool,
    /// Whether the Compose file shows that the service needs Kafka. Such a service does not start before the runs.
    pub needs_kafka: bool,
    pub resolved: Option<Resolved>,
}

/// How root's rights differ from Docker's default.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Privileges {
    /// Capabilities, as bit masks.
    pub added: u64,
    pub dropped: u64,
    /// `no-new-privileges`
    pub are_final: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Health {
    /// As in a Compose file.
    pub test: Vec<String>,
    pub interval: Duration,
    pub timeout: Duration,
    pub start_period: Duration,
    pub retries: u32,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Resolved {
    pub image: Stored,
    user: User,
    pub stop_signal: u8,
}

impl Health {
    /// The time after which Docker calls a container unhealthy.
    pub(crate) fn patience(&self) -> Duration {
        self.start_period.saturating_add(self.interval.saturating_mul(self.retries))
    }

    fn complete(&mut self, image: &Image) -> Result<(), ServiceError> {
        let own = image.config.healthcheck.clone().unwrap_or_default();
        let times = [
            (&mut self.interval, own.interval, HEALTH_TIME),
            (&mut self.timeout, own.timeout, HEALTH_TIME),
            (&mut self.start_period, own.start_period, Duration::ZERO),
        ];
        for (time, of_image, default) in times {
            let first = [*time, Duration::from_nanos(of_image)].into_iter().find(|time| !time.is_zero());
            *time = first.unwrap_or(default).min(LONGEST_HEALTH_TIME);
        }
        self.retries = [self.retries, own.retries].into_iter().find(|retries| *retries > 0).unwrap_or(3);

        let test = if self.test.is_empty() { own.test.unwrap_or_default() } else { self.test.clone() };
        self.test = match test.split_first() {
            Some((kind, command @ [_, ..])) if kind == "CMD" => command.to_vec(),
            Some((kind, line @ [_, ..])) if kind == "CMD-SHELL" => [&["/bin/sh".into(), "-c".into()], line].concat(),
            _ => return Err(ServiceError::MissingHealthCheck),
        };
        Ok(())
    }
}

fn signal_number(given: &str) -> Result<u8, ServiceError> {
    let name = given.to_ascii_uppercase();
    let named = SIGNALS.iter().find(|(known, _)| *known == name.trim_start_matches("SIG")).map(|(_, number)| *number);
    let unknown = || ServiceError::UnknownSignal(given.to_owned());
    named.or(given.parse().ok()).filter(|number| (1..=64).contains(number)).ok_or_else(unknown)
}

impl Container {
    pub(crate) fn of_image(name: &str) -> Result<Self, ServiceError> {
        if !is_reference(name) {
            return Err(ServiceError::InvalidImageName);
        }
        Ok(Container { images: vec![name.to_owned()], ..Container::default() })
    }

    pub fn find(&self, library: &Library) -> Result<Arc<Image>, ServiceError> {
        let other = |why| self.images[1..].iter().find_map(|name| library.find(name).ok()).ok_or(why);
        library
            .find(&self.images[0])
            .or_else(other)
            .map_err(|cause| ServiceError::ImageNotFound { image: self.images[0].clone(), cause })
    }

    /// Completes itself from its image. Returns the command and all variables.
    pub fn resolve(
        &mut self,
        image: &Image,
        name: &String,
        own: &[(String, String)],
    ) -> Result<(Vec<String>, LeanMap<String, String>), ServiceError> {
        let config = image.config.clone();
        // An entry point of the service also drops the command of the image.
        let arguments = self.command.clone().or(if self.entrypoint.is_some() { None } else { config.cmd });
        let command =
            [self.entrypoint.clone().or(config.entrypoint), arguments].map(Option::unwrap_or_default).concat();
        if command.is_empty() {
            return Err(ServiceError::NoCommandInImage);
        }

        let mut user =
            image.user(&self.user.clone().or(config.user).unwrap_or_default()).map_err(ServiceError::ImageContent)?;
        for group in &self.groups {
            user.groups.push(image.group(group).map_err(ServiceError::ImageContent)?);
        }
        let hostname = self.hostname.as_ref().unwrap_or(name);
        let defaults = [("PATH", PATH), ("HOME", user.home.as_str()), ("HOSTNAME", hostname.as_str())];
        let of_image = config.env.iter().flatten().filter_map(|entry| entry.split_once('='));
        let variables = defaults.into_iter().chain(of_image).map(|(name, value)| (name.to_owned(), value.to_owned()));
        let variables: LeanMap<_, _> = variables.chain(own.iter().cloned()).collect();

        self.folder = Some(
            image
                .resolve(&self.folder.clone().or(config.working_dir).unwrap_or_default())
                .map_err(ServiceError::ImageContent)?,
        );
        self.mounts.iter_mut().try_for_each(|mount| mount.resolve(image))?;
        for path in config.volumes.unwrap_or_default().into_keys() {
            let mut volume = Mount::new(path, Kind::volume(None, true));
            volume.resolve(image)?;
            if self.mounts.iter().all(|mount| mount.target != volume.target) {
                self.mounts.push(volume);
            }
        }
        self.health.iter_mut().try_for_each(|health| health.complete(image))?;
        let signal = self.stop_signal.clone().or(config.stop_signal).filter(|name| !name.is_empty());
        let stop_signal = signal_number(signal.as_deref().unwrap_or("TERM"))?;
        self.resolved = Some(Resolved { image: image.stored.clone(), user, stop_signal });
        Ok((command, variables))
    }

    /// How its guest starts. `is_new` says that it replaces the container of the last start.
    pub fn start(&self, is_new: bool) -> sim_guest::Container {
        let user = self.resolved.as_ref().map(|resolved| resolved.user.clone()).unwrap_or_default();
        sim_guest::Container {
            user: user.id,
            group: user.group,
            groups: user.groups,
            has_init: self.has_init,
            has_input: self.has_input,
            added_capabilities: self.privileges.added,
            dropped_capabilities: self.privileges.dropped,
            has_no_new_privileges: self.privileges.are_final,
            keeps_only: is_new.then(|| self.durable_mounts().map(|mount| mount.target.clone()).collect()),
            health_check: self.health.as_ref().map(|health| sim_guest::HealthCheck {
                command: health.test.clone(),
                interval: health.interval.min(LONGEST_INTERVAL),
                timeout: health.timeout,
            }),
        }
    }

    /// The volumes and the bind mounts.
    pub(crate) fn durable_mounts(&self) -> impl Iterator<Item = &Mount> {
        self.mounts.iter().filter(|mount| mount.is_durable())
    }

    /// The mounts of its guest, the outer ones first. `own_folder` is ours, and stays writable in any case.
    pub(crate) fn guest_mounts(&self, own_folder: &Path) -> Vec<sim_guest::Mount> {
        let on_disk = |path: &Path| sim_guest::Mount::new(path, sim_guest::Storage::Disk);
        let of_file = self.mounts.iter().filter(|mount| mount.target != own_folder);
        let mut all: Vec<_> = of_file.filter_map(Mount::for_guest).collect();
        if self.is_read_only {
            all.extend([sim_guest::Mount { is_read_only: true, ..on_disk("/".as_ref()) }, on_disk(own_folder)]);
        }
        all.sort_by(|first, second| first.path.cmp(&second.path));
        all
    }

    /// The container without what depends on this machine.
    pub(crate) fn portable(&self) -> Container {
        let mut portable = Container { resolved: None, ..self.clone() };
        for mount in &mut portable.mounts {
            mount.shared_as = mount.shared_as.take().map(|_| PathBuf::new());
            if let Kind::Volume { content: content @ Content::OtherImage(..), .. } = &mut mount.kind {
                *content = Content::Image;
            }
        }
        portable
    }
}
