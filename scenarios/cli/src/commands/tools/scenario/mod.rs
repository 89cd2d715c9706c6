//! `trial scenario`.

mod list;

use crate::arguments::values::parse_seed;
use crate::arguments::{Common, Format, SettingArgs};
use crate::commands::runs::run::random_seed;
use crate::inputs::selection;
use crate::inputs::settings::Settings;
use clap::Subcommand;
use scenarios_campaign::swarm;
use scenarios_program::{Error, Result};
use std::path::PathBuf;

#[derive(Subcommand, Debug, Clone)]
pub(crate) enum ScenarioCommand {
    /// Lists the built-in scenarios. Add -v to include regression tests.
    List {
        /// Lists only the scenarios in this catalog folder: `groups`, `disk`, ...
        folder: Option<String>,
        /// Lists only scenarios with one of these tags. Can be repeated.
        #[arg(long = "tag", value_name = "TAG", value_delimiter = ',')]
        tags: Vec<String>,
    },
    /// Prints a built-in or generated scenario as TOML.
    Show {
        /// A name from `trial scenario list`, or `swarm` to generate a scenario.
        name: String,
        /// With `swarm`, the seed to generate the scenario from. Default: a random seed.
        #[arg(long, value_parser = parse_seed)]
        seed: Option<u64>,
    },
    /// Prints a small commented scenario as a starting point.
    New {
        /// The name of the scenario.
        name: String,
    },
    /// Validates scenario files without running them.
    Check {
        /// The scenario files.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        settings: Box<SettingArgs>,
    },
    /// Prints the JSON schema of scenario files.
    Schema,
}

pub(crate) fn scenario(command: &ScenarioCommand, common: &Common) -> Result<()> {
    match command {
        ScenarioCommand::List { folder, tags } => list::list(folder.as_deref(), tags, common)?,
        ScenarioCommand::Show { name, seed } => out!("{}", text_of(name, *seed)?),
        ScenarioCommand::New { name } => out!("{}", scenarios_file::new_template(name)),
        ScenarioCommand::Check { files, settings } => check(files, &Settings::read(settings)?, common)?,
        ScenarioCommand::Schema => outln!("{:#}", scenarios_file::schema()),
    }
    Ok(())
}

fn text_of(name: &str, seed: Option<u64>) -> Result<String> {
    if name == swarm::NAME {
        return Ok(swarm::load(swarm::draw(seed.unwrap_or_else(random_seed))).text);
    }
    if seed.is_some() {
        return Err(Error::usage("only the file of `swarm` depends on a seed; omit --seed"));
    }
    scenarios_file::find(name).map(|loaded| loaded.text).ok_or_else(|| {
        let hint = scenarios_file::nearest_name(name).map(|near| format!("; did you mean `{near}`?"));
        Error::NothingSelected(format!("unknown scenario `{name}`{}", hint.unwrap_or_default()))
    })
}

/// Validates each file, also after an invalid one.
fn check(files: &[PathBuf], settings: &Settings, common: &Common) -> Result<()> {
    let mut valid = Vec::new();
    let mut errors = Vec::new();
    let mut files = Vec::from_iter(files);
    selection::remove_bases(&mut files);
    for path in files {
        let loaded = selection::load_file(
            settings.software.client_kind(),
            path,
            settings.description().as_deref(),
            common.is_colored(),
        );
        let applied = loaded.and_then(|mut loaded| {
            settings.apply(&loaded.file, &mut loaded.scenario, None).map(|()| loaded.scenario.name)
        });
        match applied {
            Ok(_) if common.format == Format::Json => valid.push(path.to_string_lossy()),
            Ok(_) if common.quiet => {}
            Ok(name) => outln!("{}: ok, scenario {name}", path.display()),
            Err(error) => errors.push(error),
        }
    }
    if common.format == Format::Json {
        outln!("{:#}", serde_json::json!({ "valid": valid }));
    }
    Error::if_any(errors)
}
