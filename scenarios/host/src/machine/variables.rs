//! The environment of a recorded run.

use super::record::{Variable, Variables, WITHHELD, is_ordinary};
use super::{Place, Places, Record, Text};
use scenarios_program::secrets;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::Path;

/// Their values are recorded. None has a secret, and only `HOME` and `PATH` choose code, which [`super::Restored`]
/// limits.
const HARMLESS: &str = "CI HOME HOSTNAME LANG LANGUAGE LC_ADDRESS LC_ALL LC_COLLATE LC_CTYPE LC_IDENTIFICATION LC_MEASUREMENT \
    LC_MESSAGES LC_MONETARY LC_NAME LC_NUMERIC LC_PAPER LC_TELEPHONE LC_TIME LOGNAME NO_COLOR PATH PYTHONDONTWRITEBYTECODE \
    PYTHONFAULTHANDLER PYTHONHASHSEED PYTHONUNBUFFERED PYTHONUTF8 TMPDIR TZ USER";
const MAX_SEARCHED_BYTES: u64 = 1 << 20;

pub type Environment = Vec<(OsString, OsString)>;

/// The names of the variables that a replay could not make equal, and of those that it has left out.
#[derive(Default)]
pub struct Changes {
    pub changed: Vec<String>,
    pub unset: Vec<String>,
    pub hidden: Vec<String>,
}

/// The hash that a folder may have of a variable.
pub fn published_hash(name: &OsStr, value: &OsStr) -> String {
    let text = value.to_string_lossy();
    let is_secret = secrets::is_secret(&name.to_string_lossy(), &text) || secrets::known().are_in(text.as_bytes());
    if is_secret { WITHHELD.to_owned() } else { hash(value) }
}

/// Any value can be a password, so its hash is too short to identify it.
fn hash(value: &OsStr) -> String {
    format!("{:04x}", xxhash_rust::xxh3::xxh3_64(value.as_encoded_bytes()) & 0xffff)
}

fn is_harmless(name: &OsStr) -> bool {
    HARMLESS.split(' ').any(|known| name == known)
}

impl Variable {
    /// The recorded value, if `own` is that, or differs only in the folders of this machine.
    pub fn recognize(&self, own: &OsStr, places: &Places) -> Option<OsString> {
        let spellings = places.spellings(&own.to_string_lossy()).into_iter().map(OsString::from);
        let mut all = std::iter::once(own.to_owned()).chain(spellings);
        all.find(|value| value.len() == self.length as usize && (self.hash == WITHHELD || hash(value) == self.hash))
    }
}

pub fn record(environment: &Environment) -> Variables {
    let recorded = |(name, value): &(OsString, OsString)| {
        let hash = published_hash(name, value);
        let kept = (is_harmless(name) && hash != WITHHELD).then(|| Text::of(value));
        (Text::of(name), Variable { hash, length: value.len() as u32, value: kept })
    };
    environment.iter().map(recorded).collect()
}

/// The value that the folder of a run may give to a variable. Anyone can have written that folder.
pub(crate) fn harmless_value<'a>(record: &'a Record, name: &str) -> Option<&'a OsStr> {
    let value = record.variables.get(OsStr::new(name))?.value.as_ref()?;
    let is_allowed = match name {
        "HOME" => is_ordinary(value.path()) && record.places.get(&Place::Home) == Some(value),
        "PATH" => std::env::split_paths(&value.0).all(|entry| is_ordinary(&Path::new("/").join(entry))),
        _ => is_harmless(name.as_ref()),
    };
    is_allowed.then_some(&value.0)
}

/// A name that no program reads, with the length of `name` and near it in their order.
fn unused_name(name: &Text, is_used: impl Fn(&OsStr) -> bool) -> Option<OsString> {
    let name = name.to_string();
    let stem = &name[..name.floor_char_boundary(name.len().saturating_sub(2))];
    let ends = "QJZ".chars().flat_map(|first| ('a'..='z').map(move |last| (first, last)));
    ends.map(|(first, last)| OsString::from(format!("{stem}{first}{last}"))).find(|name| !is_used(name))
}

/// The environment of a replay. Only a bundle `is_trusted` with any value, because its programs run anyway.
pub fn restore(record: &Record, own: &Environment, places: &Places, is_trusted: bool) -> (Environment, Changes) {
    let (mut own, pins) = (BTreeMap::from_iter(own.clone()), BTreeMap::from_iter(sim_guest::environment([])));
    let (mut all, mut changes) = (BTreeMap::new(), Changes::default());
    for (name, variable) in &record.variables {
        let (own, pin) = (own.remove(&name.0), pins.get(&name.0));
        let stored =
            variable.value.clone().filter(|_| is_trusted || harmless_value(record, &name.to_string()).is_some());
        let recognized = || own.iter().chain(pin).find_map(|value| variable.recognize(value, places));
        if let Some(value) = stored.map(|value| value.0).or_else(recognized) {
            all.insert(name.0.clone(), value);
            continue;
        }

        // Something of its size takes its place. Otherwise a garbage collector would run at other moments.
        if own.is_some() { &mut changes.changed } else { &mut changes.unset }.push(name.to_string());
        let filler = unused_name(name, |name| all.contains_key(name) || record.variables.contains_key(name));
        all.extend(filler.map(|name| (name, "x".repeat(variable.length as usize).into())));
    }
    changes.hidden = own.into_keys().map(|name| name.display().to_string()).collect();
    (all.into_iter().collect(), changes)
}

/// The names that stand in a script or a file of settings of the project. A CI server sets a hundred others that no program reads.
pub fn mentioned<'a>(
    record: &Record,
    files: &dyn sim_guest::RealFiles,
    names: impl IntoIterator<Item = &'a String>,
) -> Vec<&'a String> {
    let roots = || record.places.iter().filter(|(place, _)| **place != Place::Home).map(|(_, root)| root.path());
    let own = record
        .files
        .read()
        .filter(|path| roots().any(|root| path.starts_with(root)) && !super::secrets::is_of_library(path));

    let (mut rest, mut found) = (Vec::from_iter(names), Vec::new());
    for bytes in own.filter_map(|path| super::local::bytes_of(&*files.content(path).ok()?, MAX_SEARCHED_BYTES)) {
        let words =
            std::collections::BTreeSet::from_iter(bytes.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_'));
        found.extend(rest.extract_if(.., |name| words.contains(name.as_bytes())));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(text: &str) -> Environment {
        text.split(' ')
            .filter_map(|pair| pair.split_once('='))
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    }

    #[test]
    fn a_folder_restores_only_harmless_values_whatever_it_contains() {
        let mut stored = crate::machine::Machine::default().record();
        stored.variables = record(&environment("JOB=17 LD_PRELOAD=a.so MODE=fast TOKEN=hunter2 TZ=UTC"));
        assert!(!serde_json::to_string(&stored).unwrap().contains("hunter2"));
        stored.variables.get_mut(OsStr::new("LD_PRELOAD")).unwrap().value = Some(Text::of("a.so"));

        let (all, changes) = restore(&stored, &environment("JOB=4 MODE=fast NEW=1 TZ=CET"), &Places::default(), false);
        assert_eq!(all, environment("JQa=xx LD_PRELOQa=xxxx MODE=fast TOKQa=xxxxxxx TZ=UTC"));
        assert_eq!(
            [changes.changed, changes.unset, changes.hidden],
            [&["JOB"][..], &["LD_PRELOAD", "TOKEN"], &["NEW"]]
        );
    }
}
