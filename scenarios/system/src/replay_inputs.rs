//! What a run of a deployment depended on, and the same deployment as a replay shows it.

use crate::{Deployment, Member};
use broker_types::lean::LeanSet;
use reports::guests::Inputs;
use scenarios_host::machine::{Place, Record, Text, variables};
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

impl Deployment {
    /// The files that describe it. No guest reads them, but a replay needs them.
    pub fn descriptions(&self) -> Vec<PathBuf> {
        self.file.iter().cloned().collect()
    }

    /// `read` are the files of its own guests.
    pub fn inputs(&self, read: &LeanSet<PathBuf>) -> Inputs {
        let files = self.machine.published_files();
        let file = |path: &PathBuf| (path.display().to_string(), files.hash(path).unwrap_or("unreadable".to_owned()));
        let environment = self
            .environment
            .iter()
            .map(|(name, value)| (name.display().to_string(), variables::published_hash(name, value)));
        Inputs {
            command: Vec::new(),
            check: None,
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
        if let Some((folder, file)) = folder.zip(self.file.as_ref()) {
            places.extend([(Place::SystemFolder, Text::of(folder)), (Place::SystemFile, Text::of(file))]);
        }
        places
    }

    /// Gives it the folders of a recorded run.
    pub fn move_to(&mut self, record: &Record) {
        let place = |place| record.places.get(&place).map(|path| path.path().to_owned());
        self.folder = place(Place::WorkingFolder).map_or(self.folder.clone(), Into::into);
        self.file = self.file.take().map(|own| place(Place::SystemFile).unwrap_or(own));

        self.compose.folder = self.compose.folder.take().and(place(Place::SystemFolder));
        for member in &mut self.members {
            member.folder = member.folder.take().and(place(Place::SystemFolder));
        }
    }
}
