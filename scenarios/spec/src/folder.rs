//! The folder of a run.
//!
//! It has the timeline, which any later build can show, and the spec, with which the same build runs it again.

use super::filter;
use super::stored::{SPEC, StoredClients, StoredSpec};
use super::{ClientSpec, RunSpec};
use reports::{Fingerprint, RunReport, Seed};
use scenarios_application::simulated::COMMAND_OPTIONS;
use scenarios_application::{Finished, RECORDING};
use scenarios_file::Software;
use scenarios_host::machine::{MACHINE, Place, variables};
use scenarios_program::{secrets, shell};
use scenarios_runner::logs::{COMMAND_LOG, KAFKA_LOG};
use sim::trace::Checkpoint;
use std::fs::File;
use std::path::Path;

/// The scenario as it ran.
pub const SCENARIO: &str = "scenario.toml";
/// The name of the history in the folder of a run.
pub const HISTORY: &str = "history.jsonl";
/// The results as data.
pub const RESULTS: &str = "run.json";
/// The checkpoints of the trace. They show where another build starts to differ.
pub const CHECKPOINTS: &str = "checkpoints.txt";
/// The run as a page for a browser.
pub const PAGE: &str = "report.html";
/// The report for a terminal, with all details.
pub const TEXT: &str = "report.txt";
/// The whole run in the format of [`reports::stored`]. Folders of versions 1 and 2 do not have it.
pub const TIMELINE: &str = "timeline.jsonl.gz";

impl RunSpec {
    fn stored(&self, replay: Option<reports::Replay>) -> StoredSpec {
        // Each new field needs a decision here. The stored scenario has the effect of the ignored ones.
        let RunSpec {
            named: _,
            settings: _,
            crash_point: _,
            until: _,
            machine: _,
            scenario,
            seed,
            clients,
            bug,
            from_wire,
        } = self;
        StoredSpec {
            seed: Seed(*seed),
            bug: bug.map(|bug| bug.id().to_owned()),
            clients: match clients {
                ClientSpec::Workloads => StoredClients::Workloads,
                ClientSpec::Simulated(_) => StoredClients::Simulated,
                ClientSpec::RealTime(_) | ClientSpec::Recorded(_) => StoredClients::Recorded,
            },
            derives_facts: match scenario.cluster.software {
                Software::BuiltIn { derives_facts } => derives_facts,
                Software::Apache(_) | Software::Described(_) => false,
            },
            from_wire: *from_wire,
            replay,
            given: Some(self.scenario.cluster.given.clone()).filter(|given| *given != Default::default()),
        }
    }

    /// Writes only the scenario, which a run needs even if it never finishes.
    pub fn save_scenario(&self, out: &Path) -> std::io::Result<()> {
        let mut scenario = self.scenario.clone();
        scenario.run.duration.0 = scenario.run.duration.0.min(self.until.unwrap_or(std::time::Duration::MAX));
        std::fs::create_dir_all(out)?;
        std::fs::write(out.join(SCENARIO), secrets::known().to_references(scenario.to_toml().into_bytes()))
    }

    /// Writes what its guests saw, if it had any.
    fn save_machine(&self, run: &Finished, out: &Path) -> std::io::Result<()> {
        let kafka = match &self.scenario.cluster.software {
            Software::Apache(kafka) => Some(scenarios_apache::Apache(kafka.clone()).cold().0),
            Software::BuiltIn { .. } | Software::Described(_) => None,
        };
        let (places, variables) = match &self.clients {
            ClientSpec::Simulated(application) => {
                (application.deployment.places(), variables::record(&application.deployment.environment))
            }
            _ if kafka.is_some() => (Place::of_this_process(), Default::default()),
            _ => return Ok(()),
        };

        let mut record = run.machine.record();
        (record.places, record.variables, record.kafka) = (places, variables, serde_json::to_value(kafka)?);
        std::fs::write(out.join(MACHINE), record.encode()?)
    }

    /// What follows the folder in `trial replay`, without passwords: all that a replay must be told, and not only read.
    #[must_use]
    pub fn replay_arguments(&self) -> String {
        // The folder has these two.
        let is_typed = |flag: &String| flag != "--cold-jvm" && flag != "--derive-facts";
        let flags = self.scenario.cluster.software.flags().into_iter().filter(is_typed);
        let mut arguments: String = flags.map(|flag| format!(" {}", shell::quote(&flag))).collect();
        if let ClientSpec::Simulated(application) = &self.clients {
            arguments += &application.options.typed(&application.command);
        }
        arguments
    }

    /// Writes the files of a run. From then on, the report of a run in real time names the command that replays them.
    pub fn save(&self, run: &mut Finished, out: &Path) -> std::io::Result<()> {
        let before = format!("{} replay", shell::program());
        if run.recording.is_some() {
            run.report.reproduce = format!("{before} {}", shell::quote_path(out));
        }
        let needs_project = matches!(self.clients, ClientSpec::Simulated(_));
        run.report.notes.replay = Some(reports::Replay { before, after: self.replay_arguments(), needs_project });

        // What repeats it.
        self.save_scenario(out)?;
        let stored = self.stored(run.report.notes.replay.clone());
        std::fs::write(out.join(SPEC), serde_json::to_string_pretty(&stored)? + "\n")?;
        std::fs::write(out.join(CHECKPOINTS), checkpoints_text(&run.checkpoints))?;
        self.save_machine(run, out)?;
        if let Some(recording) = &run.recording {
            std::fs::write(out.join(RECORDING), recording.encode())?;
        }
        if let ClientSpec::Simulated(application) = &self.clients {
            std::fs::write(out.join(COMMAND_OPTIONS), application.options.without_secrets().encode())?;
            let services =
                application.deployment.members.iter().filter(|_member| application.deployment.file.is_some());
            save_output(&run.log, services.map(|member| &member.name), out)?;
        } else if let Some(guests) = &run.report.run.guests {
            save_output(&run.log, &guests.hosts, out)?;
        }

        // What shows it.
        filter::report(&mut run.report);
        let report = &run.report;
        std::fs::write(out.join(RESULTS), format!("{:#}\n", reports::run_json(report)))?;
        reports::stored::write(report, &mut File::create(out.join(TIMELINE))?)?;
        if let Some(file) = &run.log_file {
            filter::copy_log(file.path(), &out.join(COMMAND_LOG))?;
        }
        if let Some(kafka) = &report.run.kafka {
            std::fs::write(out.join(KAFKA_LOG), kafka.text(|node| report.run.node_name(node)))?;
        }
        filter::folder(out, &[HISTORY, "all.log"])?;
        save_page(report, out)
    }
}

/// Writes what all simulated programs have printed, and a file with the lines of each of the `services`.
fn save_output<'a>(log: &[u8], services: impl IntoIterator<Item = &'a String>, out: &Path) -> std::io::Result<()> {
    std::fs::write(out.join(COMMAND_LOG), log)?;
    for name in services {
        let prefix = format!("{name}: ");
        let own = log.split_inclusive(|byte| *byte == b'\n').filter_map(|line| line.strip_prefix(prefix.as_bytes()));
        std::fs::write(out.join(format!("service-{name}.log")), Vec::from_iter(own).concat())?;
    }
    Ok(())
}

/// Writes the report for a browser and for a terminal.
pub fn save_page(report: &RunReport, out: &Path) -> std::io::Result<()> {
    std::fs::write(out.join(PAGE), reports::page(report)?)?;
    std::fs::write(out.join(TEXT), reports::terminal::render(report, false, true))
}

/// One checkpoint per line: events, simulated time in nanoseconds, hash. The last line is the end of the run.
#[must_use]
pub fn checkpoints_text(checkpoints: &[Checkpoint]) -> String {
    let line = |point: &Checkpoint| format!("{} {} {}\n", point.events, point.at.0, Fingerprint(point.hash));
    checkpoints.iter().map(line).collect()
}
