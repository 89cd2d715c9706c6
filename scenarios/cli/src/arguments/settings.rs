//! `--config` can be repeated, although its released field holds only one file.

use super::SettingArgs;
use clap::{ArgMatches, Args, Command, Error, FromArgMatches};
use std::path::PathBuf;

/// The files of `--config` after the first. It adds no flag, and only reads the values of that one.
#[derive(Debug, Clone, Default)]
pub(super) struct LaterConfigs(Vec<PathBuf>);

impl FromArgMatches for LaterConfigs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        Ok(LaterConfigs(matches.get_many::<PathBuf>("config").into_iter().flatten().skip(1).cloned().collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        if matches.contains_id("config") {
            *self = Self::from_arg_matches(matches)?;
        }
        Ok(())
    }
}

impl Args for LaterConfigs {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl SettingArgs {
    /// All files of `--config`, in their order.
    pub(crate) fn configs(&self) -> impl Iterator<Item = &PathBuf> {
        self.config.iter().chain(&self.later_configs.0)
    }
}
