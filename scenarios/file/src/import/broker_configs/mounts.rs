//! Finds what gives a service of a Compose file other settings than its variables: a mounted file, or a command of its own.

use super::images::{Image, Maker};
use super::node::{DESCRIPTION, Gap};
use super::{Properties, suggestions};
use serde_json::Value;
use std::path::Path;

/// A file with one of these names is taken for the settings of a node, wherever it is mounted.
const FILES: [&str; 4] = ["server.properties", "kafka.properties", "broker.properties", "controller.properties"];
/// The start scripts of the images, which turn variables into settings.
const START_SCRIPTS: [&str; 3] = ["/etc/kafka/docker/run", "/etc/confluent/docker/run", "/scripts/kafka/run.sh"];

struct Mount<'a> {
    source: &'a str,
    target: &'a str,
}

impl Mount<'_> {
    fn can_have_settings(&self, folders: &[&str]) -> bool {
        let is_file = [self.source, self.target].iter().any(|path| FILES.iter().any(|file| path.ends_with(file)));
        // A named volume above the folder begins empty, and holds the node's data. A folder of the host can hold anything.
        let is_of_host = self.source.contains(['/', '\\', '$']) || self.source.starts_with(['.', '~']);
        let target = Path::new(self.target);
        let covers = |folder: &Path| folder == target || is_of_host && folder.starts_with(target);
        is_file || folders.iter().map(Path::new).any(covers)
    }
}

/// Reads `SOURCE:TARGET:MODE`, or the long form. A source can contain colons, as `C:\kafka` and `${DIR:-/srv}` do.
fn mount(entry: &Value) -> Option<Mount<'_>> {
    let Some(text) = entry.as_str() else {
        return Some(Mount { source: entry["source"].as_str().unwrap_or_default(), target: entry["target"].as_str()? });
    };
    let colon = text.rfind(":/")?;
    Some(Mount { source: &text[..colon], target: text[colon + 1..].split(':').next()? })
}

pub(super) fn command_of(service: &Value) -> String {
    let parts = ["entrypoint", "command"].map(|key| &service[key]).into_iter().filter(|part| !part.is_null());
    parts.map(Value::to_string).collect()
}

/// `variables` are the keys that the service's variables are meant for.
pub(super) fn gap(service: &Value, image: &Image, variables: &Properties) -> Option<Gap> {
    let command = command_of(service);
    let only_starts = START_SCRIPTS.iter().any(|script| command.contains(script))
        && !["--override", ".properties"].iter().any(|word| command.contains(word));
    if !command.is_empty() && !only_starts {
        let cause = "A node of your Compose file has its own command, which can replace its variables".to_owned();
        return Some(Gap { cause, missing_file: DESCRIPTION, hides_all: true });
    }

    let mut folders = image.settings_folders();
    folders.extend(variables.get("mounted.conf.dir").map(String::as_str));
    let entries = ["volumes", "configs", "secrets"].into_iter().filter_map(|key| service[key].as_array()).flatten();
    let mounted = entries.filter_map(mount).find(|mount| mount.can_have_settings(&folders));
    let what = match mounted {
        Some(mount) => suggestions::shortened(mount.target),
        None if !service["volumes_from"].is_null() => "the volumes of another container".to_owned(),
        None => return unknown_image(image),
    };

    // Apache's image appends the variables to a mounted file. Bitnami's image reads none of them then.
    let hides_all = image.maker != Maker::Apache;
    let effect = if hides_all { "replace its variables" } else { "set more keys" };
    let cause = format!("A node of your Compose file mounts {what}, which can {effect}");
    Some(Gap { cause, missing_file: "the mounted file", hides_all })
}

fn unknown_image(image: &Image) -> Option<Gap> {
    let cause = "An image is unknown. All KAFKA_* variables count here, but the image can set more keys".to_owned();
    (image.maker == Maker::Unknown).then_some(Gap { cause, missing_file: DESCRIPTION, hides_all: false })
}
