//! Turns one service of a Compose file into a container.

use super::values::{duration, is_true, items, pairs, ports, text, texts, words};
use super::{Project, Service};
use crate::services::container::{Container, Health};
use crate::services::member::Member;
use crate::simulated::beside;
use scenarios_host::images::Bind;
use serde_json::Value;
use std::path::{Path, PathBuf};

/// The keys that are read here or in `super`, whatever their values are.
const READ: &str = "image build command entrypoint environment env_file user working_dir hostname container_name init \
    stop_signal depends_on links ports expose volumes secrets configs profiles scale platform";
const RESOLVED: &str = "use the output of `docker compose config`";

/// How long a service waits for another one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Started,
    Healthy,
    Completed,
}

pub(super) fn dependencies(service: &Value) -> Vec<(String, Condition)> {
    let condition = |entry: &Value| match entry["condition"].as_str() {
        Some("service_healthy") => Condition::Healthy,
        Some("service_completed_successfully") => Condition::Completed,
        _ => Condition::Started,
    };
    let long =
        service["depends_on"].as_object().into_iter().flatten().map(|(name, entry)| (name.clone(), condition(entry)));
    let links = texts(&service["links"]).into_iter().filter_map(|link| link.split(':').next().map(str::to_owned));
    long.chain(texts(&service["depends_on"]).into_iter().chain(links).map(|name| (name, Condition::Started))).collect()
}

/// The names under which other services reach a service.
pub(super) fn names(Service { name, keys, .. }: &Service) -> Vec<String> {
    let networks = keys["networks"].as_object().into_iter().flat_map(|networks| networks.values());
    let others = ["container_name", "hostname"].into_iter().filter_map(|key| text(&keys[key]));
    let all = [name.clone()].into_iter().chain(others).chain(networks.flat_map(|network| texts(&network["aliases"])));
    let is_name = |name: &String| name.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char));
    all.filter(is_name).map(|name| name.to_ascii_lowercase()).collect()
}

pub(super) fn replicas(service: &Value) -> Result<u32, String> {
    let given = text(&service["deploy"]["replicas"]).or(text(&service["scale"]));
    given.map_or(Ok(1), |count| count.parse().or(Err("its number of replicas is invalid".to_owned())))
}

/// Refuses a key whose effect the service probably needs, and that a run cannot give it.
pub(super) fn check(service: &Value) -> Result<(), String> {
    let mode = text(&service["network_mode"]).unwrap_or_default();
    let why = match () {
        () if !service.is_object() => "expected a table with `image` or `build`".to_owned(),
        () if !service["extends"].is_null() => format!("`extends` is not supported; {RESOLVED}"),
        () if !service["volumes_from"].is_null() => {
            "`volumes_from` is not supported, because each host has its own disk".into()
        }
        () if !service["devices"].is_null() => "`devices` is not supported".to_owned(),
        () if mode.contains(':') => {
            "`network_mode` cannot share another container's network; connect by name".to_owned()
        }
        () => return Ok(()),
    };
    Err(why)
}

/// A volume or a bind mount, as an entry of a service's `volumes` describes it.
pub(super) struct Mount {
    /// Empty for an anonymous volume.
    pub(super) source: String,
    target: String,
    pub(super) is_bind: bool,
    pub(super) is_read_only: bool,
}

pub(super) fn mounts(service: &Value) -> Vec<Mount> {
    let mount = |entry: &Value| {
        let Some(short) = entry.as_str() else {
            let [source, target] = ["source", "target"].map(|key| text(&entry[key]).unwrap_or_default());
            let is_read_only = is_true(&entry["read_only"]);
            return Mount { source, target, is_bind: entry["type"] == "bind", is_read_only };
        };
        let (source, rest) = short.split_once(':').filter(|(_, rest)| rest.starts_with('/')).unwrap_or(("", short));
        let (target, options) = rest.split_once(':').unwrap_or((rest, ""));
        let is_read_only = options.split(',').any(|option| option == "ro");
        Mount {
            source: source.into(),
            target: target.into(),
            is_bind: source.starts_with(['.', '/', '~']),
            is_read_only,
        }
    };
    items(&service["volumes"]).iter().map(mount).collect()
}

impl Project<'_> {
    /// The path without links. It is relative if it is in the folder of the file, so that a replay can move it.
    pub(super) fn source(&self, given: &str) -> PathBuf {
        let home = given.strip_prefix('~').zip(self.variables.values.get("HOME"));
        let path = beside(&self.folder, home.map_or(given.to_owned(), |(rest, home)| format!("{home}{rest}")));
        let path = path.canonicalize().unwrap_or(path);
        let climb = |(levels, base): (usize, &Path)| {
            Some(PathBuf::from_iter(std::iter::repeat_n("..", levels)).join(path.strip_prefix(base).ok()?))
        };
        let relative = if given.starts_with(['/', '~']) { 1 } else { usize::MAX };
        self.folder.ancestors().enumerate().take(relative).find_map(climb).unwrap_or(path.clone())
    }

    fn add_mounts(&self, service: &Value, container: &mut Container) -> Result<(), String> {
        for Mount { source, target, is_bind, .. } in mounts(service) {
            if !target.starts_with('/') {
                return Err("an entry of `volumes` has no absolute path in the container".to_owned());
            } else if source.ends_with("docker.sock") {
                return Err("it mounts the socket of Docker, and a run has no engine".to_owned());
            } else if is_bind {
                container.binds.push(Bind { source: self.source(&source), target: target.into() });
            } else {
                container.volumes.push(target.into());
            }
        }

        for (key, folder) in [("secrets", "/run/secrets"), ("configs", "/")] {
            for entry in items(&service[key]) {
                let name = text(entry).or(text(&entry["source"])).unwrap_or_default();
                let file = text(&self.document[key][&name]["file"]);
                let file =
                    file.ok_or_else(|| format!("`{name}` in `{key}` has no `file`; put its content into one"))?;
                let target = Path::new(folder).join(text(&entry["target"]).unwrap_or(name));
                container.binds.push(Bind { source: self.source(&file), target });
            }
        }
        Ok(())
    }

    /// The member of a service, without its name, its role and its dependencies. `is_awaited`: others need its health
    /// check.
    pub(super) fn member(&self, service: &Service, is_awaited: bool) -> Result<Member, String> {
        let keys = &service.keys;
        check(keys)?;
        let built = |separator: char| format!("{}{separator}{}", self.name, service.name.to_ascii_lowercase());
        let mut container = match text(&keys["image"]) {
            Some(image) => Container::of_image(&image)?,
            None if keys["build"].is_null() => return Err("it has neither `image` nor `build`".to_owned()),
            // Podman and the first Compose join the names with an underscore.
            None => Container { images: vec![built('-'), built('_')], ..Container::of_image(&built('-'))? },
        };
        self.add_mounts(keys, &mut container)?;
        let container = Container {
            entrypoint: words(keys, "entrypoint")?,
            command: words(keys, "command")?,
            user: text(&keys["user"]),
            folder: text(&keys["working_dir"]),
            stop_signal: text(&keys["stop_signal"]),
            hostname: text(&keys["hostname"]).filter(|name| names(service).contains(&name.to_ascii_lowercase())),
            has_init: is_true(&keys["init"]),
            restarts_always: keys["restart"] == "always" || keys["restart"] == "unless-stopped",
            health: is_awaited.then(|| health(&keys["healthcheck"])).transpose()?,
            is_of_compose: true,
            is_on_host: keys["network_mode"] == "host",
            ..container
        };

        let environment = pairs(&keys["environment"]).into_iter().filter_map(|(name, value)| Some((name, value?)));
        Ok(Member {
            environment: environment.collect(),
            published: ports(keys)?,
            aliases: names(service),
            container: Some(container),
            ..Member::default()
        })
    }

    /// The keys of a service that have no effect on a run.
    pub(super) fn ignored_keys(&self, service: &Value, is_awaited: bool) -> Vec<String> {
        let has_effect = |key: &str, value: &Value| match key {
            "healthcheck" => is_awaited,
            "restart" => text(value).is_some_and(|policy| !["no", "false"].contains(&policy.as_str())),
            "network_mode" => value == "host" || value == "bridge",
            "networks" => self.document["networks"].as_object().is_none_or(|networks| networks.len() < 2),
            "extra_hosts" => {
                value.to_string().contains(crate::simulated::host_names::HOST_NAME) && pairs(value).len() == 1
            }
            _ => key == "deploy" || key.starts_with("x-") || READ.split(' ').any(|read| read == key),
        };
        let keys = service.as_object().into_iter().flatten().filter(|(key, value)| !has_effect(key, value));
        let of_deploy = pairs(&service["deploy"]).into_iter().filter(|(key, _)| key != "replicas");
        keys.map(|(key, _)| key.clone()).chain(of_deploy.map(|(key, _)| format!("deploy.{key}"))).collect()
    }
}

fn health(table: &Value) -> Result<Health, String> {
    let retries = text(&table["retries"]).map_or(Ok(0), |count| count.parse());
    Ok(Health {
        test: match &table["test"] {
            _ if is_true(&table["disable"]) => vec!["NONE".to_owned()],
            Value::String(line) => vec!["CMD-SHELL".to_owned(), line.clone()],
            list => texts(list),
        },
        interval: duration(table, "interval")?,
        timeout: duration(table, "timeout")?,
        start_period: duration(table, "start_period")?,
        retries: retries.or(Err("`retries` must be a number"))?,
    })
}
