//! The machine of the recorded run, and what could not be made equal to it.

use crate::arguments::BrokerArgs;
use crate::inputs::run_folder::{Folder, Recorded, invalid, read_record};
use reports::listed;
use scenarios_apache::Apache;
use scenarios_application::simulated::Application;
use scenarios_file::{Installation, Software, Tuning};
use scenarios_host::machine::bundle::Bundle;
use scenarios_host::machine::variables::Changes;
use scenarios_host::machine::{Cpu, Differences, MACHINE, Machine, Place, Places, Record, Restored, variables};
use scenarios_program::{Error, Result};
use scenarios_spec::RunSpec;
use std::path::Path;
use std::sync::Arc;

enum Files {
    Restored(Arc<Restored>),
    Bundle(Arc<Bundle>),
}

pub(super) struct Past {
    record: Arc<Record>,
    files: Files,
    variables: Changes,
}

impl Past {
    /// Gives the application the recorded folders and variables. `None` if the run had no guests, or an older build wrote it.
    pub(super) fn restore(
        folder: Folder<'_>,
        recorded: &Recorded,
        application: Option<&mut Application>,
    ) -> Result<Option<Self>> {
        let record = match folder.bundle {
            Some(bundle) => bundle.record.clone(),
            None if folder.has(MACHINE) => Arc::new(read_record(folder.path)?),
            None => return Ok(None),
        };
        let own = application.as_deref().map_or_else(Place::of_this_process, |own| own.deployment.places());
        let (places, mut variables) = (Places::new(&record.places, &own), Changes::default());
        if let Some((application, inputs)) = application.zip(recorded.inputs()) {
            application.move_to(&record, inputs, &places);
            (application.deployment.environment, variables) =
                variables::restore(&record, &application.deployment.environment, &places, folder.bundle.is_some());
        }

        let search_path = std::env::var_os("PATH").unwrap_or_default();
        let files = match folder.bundle {
            Some(bundle) => Files::Bundle(bundle.clone()),
            None => Files::Restored(Restored::for_replay(record.clone(), places, folder.path, &search_path).into()),
        };
        Ok(Some(Past { record, files, variables }))
    }

    pub(super) fn machine(&self) -> Machine {
        match &self.files {
            Files::Restored(restored) => restored.clone().into(),
            Files::Bundle(bundle) => bundle.clone().into(),
        }
    }

    fn other_files(&self) -> Vec<Option<String>> {
        match &self.files {
            Files::Restored(restored) => {
                let Differences { changed, missing, not_in_path } = restored.differences();
                vec![
                    listed("files or folders that have changed", &changed),
                    listed("files that are missing", &missing),
                    listed("folders that PATH lacks", &not_in_path),
                ]
            }
            Files::Bundle(bundle) => {
                vec![listed(
                    "files that the bundle lacks, and that its sender can add with --with-file",
                    &bundle.left_out(),
                )]
            }
        }
    }

    /// What a user should read although the run is the same.
    pub(super) fn notes(&self) -> Vec<String> {
        let files =
            self.other_files().into_iter().flatten().map(|what| format!("the run is the same in spite of {what}"));
        let hidden = self.variables.changed.iter().chain(&self.variables.hidden);
        files
            .chain(listed("variables that were hidden, because the recorded run lacked their values", hidden))
            .collect()
    }

    /// Why the run can differ, in phrases.
    pub(super) fn causes(&self, spec: &RunSpec) -> Vec<String> {
        let (Changes { changed, unset, .. }, mut causes) = (&self.variables, self.other_files());
        let needed = variables::mentioned(&self.record, &self.machine(), changed.iter().chain(unset));
        causes.extend([
            listed("variables that have changed", changed),
            listed("variables that are no longer set", unset),
            listed("of those variables, the program's own files mention", needed),
            self.record.files.is_cut.then(|| "the recorded run looked at too many files to record them all".to_owned()),
        ]);
        if let Files::Bundle(bundle) = &self.files {
            causes.push(listed("paths that only this run looked for, and that the bundle lacks", &bundle.unknown()));
        }

        let java = match &spec.scenario.cluster.software {
            Software::Apache(kafka) => self.record.kafka["java"].as_str().zip(Some(kafka)),
            Software::BuiltIn { .. } | Software::Described(_) => None,
        };
        let (then, now) = (&self.record.cpu, Cpu::local());
        causes.extend([
            java.filter(|(was, kafka)| *was != kafka.java)
                .map(|(was, kafka)| format!("Java was {was}, and is {}", kafka.java)),
            (then.model != now.model)
                .then(|| format!("the CPU was {}, and is {}; a program can ask for it", then.model, now.model)),
            listed("CPU features that are missing", then.features.difference(&now.features)),
            listed("CPU features that are new", now.features.difference(&then.features)),
        ]);
        causes.into_iter().flatten().collect()
    }
}

/// The broker of a bundle. Its Apache Kafka runs only if the user has named its version.
pub(super) fn software_of_bundle(path: &Path, bundle: &Arc<Bundle>, typed: &BrokerArgs) -> Result<Software> {
    let Some(given) = &typed.kafka else { return Ok(Software::BuiltIn { derives_facts: typed.derive_facts }) };
    let packed: Option<Installation> =
        serde_json::from_value(bundle.record.kafka.clone()).map_err(|error| invalid(path, MACHINE, error))?;
    let packed = packed.ok_or_else(|| Error::usage("this bundle has no Apache Kafka; remove --kafka"))?;

    let flags = Tuning::from(typed.tuning.clone()).flags();
    if ![&packed.version, &packed.given].contains(&given) || !flags.is_empty() && flags != packed.tuning.flags() {
        return Err(Error::Usage(format!(
            "a bundle runs Apache Kafka as it was packed; give only --kafka {}",
            packed.version
        )));
    }
    let kafka = Apache(packed.into()).cold();
    Ok(Software::Apache(if typed.cold_jvm { kafka } else { kafka.warmed(&bundle.clone().into()) }.0))
}
