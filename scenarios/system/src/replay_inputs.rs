//! What a run of an application depended on, and the same application as a replay shows it.

use super::{Application, Member, Role, in_shell};
use broker_types::lean::LeanSet;
use reports::guests::Inputs;
use scenarios_host::machine::{Place, Places, Record, Text, variables};
use scenarios_program::secrets;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The name of a container, and a hash of its command and its variables from which no secret can be guessed.
fn described(member: &Member) -> (String, String) {
    let variables = member.environment.iter().flat_map(|(name, value)| [name, value]);
    let text = member.command.iter().chain(variables).map(String::as_str).collect::<Vec<_>>().join("\0");
    let hidden = secrets::known().hide_all(&text).into_owned();
    (member.name.clone(), format!("{:04x}", xxhash_rust::xxh3::xxh3_64(hidden.as_bytes()) as u16))
}

impl Application {
    /// The files that describe it. No guest reads them, but a replay needs them.
    pub(super) fn descriptions(&self) -> Vec<PathBuf> {
        self.system.iter().cloned().collect()
    }

    /// `read` are the files of its own guests.
    pub(super) fn inputs(&self, read: &LeanSet<PathBuf>) -> Inputs {
        let files = self.machine.published_files();
        let file = |path: &PathBuf| (path.display().to_string(), files.hash(path).unwrap_or("unreadable".to_owned()));
        let environment = self
            .environment
            .iter()
            .map(|(name, value)| (name.display().to_string(), variables::published_hash(name, value)));
        Inputs {
            command: self.command.iter().map(|word| secrets::known().hide_in_command(word)).collect(),
            check: self.options.check.as_ref().map(|line| secrets::known().hide_in_command(line)),
            folder: self.folder.to_string_lossy().into_owned(),
            environment: environment.collect(),
            files: read.iter().chain(&self.descriptions()).map(file).collect(),
            images: self.members.iter().filter_map(Member::image).map(|(name, id)| (name.to_owned(), id)).collect(),
            containers: self.members.iter().filter(|member| member.container.is_some()).map(described).collect(),
            cpu_features: sim_guest::cpu_features().into_iter().map(str::to_owned).collect(),
        }
    }

    /// Those of this process, and those of its system.
    pub fn places(&self) -> BTreeMap<Place, Text> {
        let mut places = Place::of_this_process();
        let folder = self.members.iter().find_map(|member| member.folder.as_ref()).or(self.compose.folder.as_ref());
        if let Some((folder, file)) = folder.zip(self.system.as_ref()) {
            places.extend([(Place::SystemFolder, Text::of(folder)), (Place::SystemFile, Text::of(file))]);
        }
        places
    }

    /// Gives it the folders of a recorded run, also in what the user has typed.
    pub fn move_to(&mut self, record: &Record, recorded: &Inputs, places: &Places) {
        let place = |place| record.places.get(&place).map(|path| path.path().to_owned());
        self.folder = place(Place::WorkingFolder).map_or(self.folder.clone(), Into::into);
        self.system = self.system.take().map(|own| place(Place::SystemFile).unwrap_or(own));

        self.compose.folder = self.compose.folder.take().and(place(Place::SystemFolder));

        let words = self.command.iter_mut().zip(&recorded.command);
        for (typed, recorded) in words.chain(self.options.check.iter_mut().zip(&recorded.check)) {
            if places.spellings(typed).contains(recorded) {
                typed.clone_from(recorded);
            }
        }

        for member in &mut self.members {
            member.folder = member.folder.take().and(place(Place::SystemFolder));
            match (member.role, &self.options.check) {
                (Role::Command, _) => member.command.clone_from(&self.command),
                (Role::Check, Some(line)) => member.command = in_shell(line),
                _ => {}
            }
        }
    }
}
