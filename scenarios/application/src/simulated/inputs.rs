//! What a run of an application depended on, and the same application as a replay shows it.

use crate::outside::guests::{Application, Role, in_shell};
use broker_types::lean::LeanSet;
use reports::guests::Inputs;
use scenarios_machine::{Place, Places, Record, Text, variables};
use std::collections::BTreeMap;
use std::path::PathBuf;

impl Application {
    /// `read` are the files of its own guests.
    pub(super) fn inputs(&self, read: &LeanSet<PathBuf>) -> Inputs {
        let files = self.machine.published_files();
        let file = |path: &PathBuf| (path.display().to_string(), files.hash(path).unwrap_or("unreadable".to_owned()));
        let environment = self
            .environment
            .iter()
            .map(|(name, value)| (name.display().to_string(), variables::published_hash(name, value)));
        Inputs {
            command: self.command.clone(),
            check: self.options.check.clone(),
            folder: self.folder.to_string_lossy().into_owned(),
            environment: environment.collect(),
            files: read.iter().chain(&self.system).map(file).collect(),
            cpu_features: sim_guest::cpu_features().into_iter().map(str::to_owned).collect(),
        }
    }

    /// Those of this process, and those of its system.
    pub fn places(&self) -> BTreeMap<Place, Text> {
        let (mut places, folder) =
            (Place::of_this_process(), self.members.iter().find_map(|member| member.folder.as_ref()));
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
