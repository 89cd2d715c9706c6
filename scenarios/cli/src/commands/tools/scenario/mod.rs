//! `trial scenario`.

mod list;

use crate::arguments::{Common, Format, ScenarioCommand};
use crate::commands::{INVALID_FILE, NOTHING_SELECTED, color};
use crate::inputs::settings::Settings;
use list::list;
use scenarios_campaign::sources::swarm;
use std::io::Write;
use std::process::ExitCode;

pub(crate) fn scenario(command: &ScenarioCommand, common: &Common) -> ExitCode {
    match command {
        ScenarioCommand::List => list(None, &[], common),
        ScenarioCommand::Select { folder, tags } => list(folder.as_deref(), tags, common),
        ScenarioCommand::Show { name, seed } if name == swarm::NAME => {
            out!("{}", swarm::load(swarm::draw(seed.unwrap_or_else(crate::commands::runs::run::random_seed))).text);
            ExitCode::SUCCESS
        }
        ScenarioCommand::Show { seed: Some(_), .. } => {
            eprintln!("trial: only the file of `swarm` depends on a seed; omit --seed");
            ExitCode::from(crate::commands::USAGE)
        }
        ScenarioCommand::Show { name, .. } => match scenarios_file::find(name) {
            Some(loaded) => {
                out!("{}", loaded.text);
                ExitCode::SUCCESS
            }
            None => {
                let hint = scenarios_file::nearest_name(name)
                    .map(|near| format!("; did you mean `{near}`?"))
                    .unwrap_or_default();
                eprintln!("trial: unknown scenario `{name}`{hint}");
                ExitCode::from(NOTHING_SELECTED)
            }
        },
        ScenarioCommand::New { name } => {
            out!("{}", scenarios_file::new_template(name));
            ExitCode::SUCCESS
        }
        ScenarioCommand::Check { files, settings } => {
            let settings = match Settings::read(settings) {
                Ok(settings) => settings,
                Err(code) => return code,
            };
            let (mut code, mut valid) = (ExitCode::SUCCESS, Vec::new());
            for path in files {
                match scenarios_file::check(path) {
                    Ok(mut loaded) => {
                        if let Err(refused) = settings.apply(&loaded.file, &mut loaded.scenario, None) {
                            code = refused;
                        } else if common.format == Format::Json {
                            valid.push(path.to_string_lossy());
                        } else if !common.quiet {
                            outln!("{}: ok, scenario {}", path.display(), loaded.scenario.name);
                        }
                    }
                    Err(errors) => {
                        eprint!("{}", errors.render(color(common)));
                        code = ExitCode::from(INVALID_FILE);
                    }
                }
            }
            if common.format == Format::Json {
                outln!("{:#}", serde_json::json!({ "valid": valid }));
            }
            code
        }
        ScenarioCommand::Schema => {
            outln!("{:#}", scenarios_file::schema());
            ExitCode::SUCCESS
        }
    }
}
