//! The command for a shell that repeats a run.

use super::{ClientSpec, RunSpec};
use scenarios_application::MAX_TIME_LIMIT;
use scenarios_application::real_time::Service;
use scenarios_file::SimDuration;
use scenarios_program::secrets;
use scenarios_program::shell::{program, quote, quote_path};

/// The command line of the build that has planted bugs. `cargo museum` is short for this and `bugs`.
pub const MUSEUM: &str = "cargo run --quiet -p scenarios --features planted-bugs --bin trial --";

/// A flag with its value, or nothing without one.
fn flag(name: &str, value: Option<impl ToString>) -> Vec<String> {
    value.map(|value| vec![name.to_owned(), value.to_string()]).unwrap_or_default()
}

fn quoted(words: &[Vec<String>]) -> String {
    words.iter().flatten().fold(String::new(), |line, word| format!("{line} {}", quote(word)))
}

impl RunSpec {
    pub fn command(&self) -> String {
        let (before, after) = self.command_around_name();
        format!("{before}{}{after}", quote_path(&self.named))
    }

    /// What comes before and after the scenario, for a run whose file can still move.
    pub fn command_around_name(&self) -> (String, String) {
        let (verb, after) = match &self.clients {
            ClientSpec::Workloads | ClientSpec::Simulated(_) => {
                ("run", format!(" --seed {}{}", reports::text::seed(self.seed), self.arguments_after_seed()))
            }
            ClientSpec::RealTime(service) => {
                ("serve", secrets::known().hide_in_command(&self.serve_arguments(service)))
            }
            ClientSpec::Recorded(_) => ("replay", String::new()),
        };
        (format!("{} {verb} ", if self.bug.is_some() { MUSEUM } else { program() }), after)
    }

    /// What follows the seed in the command.
    pub fn arguments_after_seed(&self) -> String {
        let flags = quoted(&[self.flags(), flag("--bug", self.bug.map(|bug| bug.id()))]);
        match &self.clients {
            ClientSpec::Simulated(application) => flags + &application.arguments(),
            _ => flags,
        }
    }

    /// The flags of `trial run`, apart from the seed, the bug and the application.
    pub fn flags(&self) -> Vec<String> {
        let until = flag("--until", self.until.map(|until| format!("{}ms", until.as_millis())));
        let from_wire = Vec::from_iter(self.from_wire.then(|| "--from-wire".to_owned()));
        let broker = self.scenario.cluster.software.flags();
        [until, self.settings.clone(), broker, flag("--crash-point", self.crash_point), from_wire].concat()
    }

    /// For a scenario file that has the topics, the settings and the seed.
    fn serve_arguments(&self, service: &Service) -> String {
        let words = service.command.iter().flat_map(|command| &command.words);
        quoted(&[
            flag("--port", Some(service.port)),
            service.copy_flags.clone(),
            flag("--check", service.check.as_ref()),
            flag("--restarts", Some(service.restarts).filter(|restarts| *restarts > 0)),
            flag("--time-limit", Some(SimDuration(service.time_limit.min(MAX_TIME_LIMIT)))),
            flag("--bug", self.bug.map(|bug| bug.id())),
            ["--".to_owned()].into_iter().chain(words.map(|word| word.to_string_lossy().into_owned())).collect(),
        ])
    }
}
