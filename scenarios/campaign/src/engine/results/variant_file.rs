//! Saves the scenario of a variant where the command of its run expects it.

use crate::engine::Summary;
use crate::record::{Record, VariantFile};
use reports::Seed;
use scenarios_program::shell::quote_path;
use scenarios_program::{Error, Result};
use scenarios_spec::RunSpec;
use std::path::{Path, PathBuf};

impl VariantFile {
    pub(crate) fn of(spec: &RunSpec) -> Self {
        VariantFile { text: spec.scenario.to_toml(), command: spec.command_around_name() }
    }

    pub(crate) fn path(out: &Path, seed: Seed) -> PathBuf {
        out.join("variants").join(format!("{seed}.toml"))
    }
}

impl Record {
    /// Lets the command of a variant name its file in `out`.
    pub fn move_file(&mut self, out: &Path) {
        if let Some(VariantFile { command: (before, after), .. }) = &self.file {
            let file = VariantFile::path(out, self.seed);
            self.reproduce = format!("{before}{}{after}", quote_path(&file));
            if let Some(test) = &mut self.fix_test {
                test.scenario = quote_path(&file);
            }
        }
    }

    /// Writes the file of a variant if a report can name this run. `summary` has just got it.
    pub fn save_file(&self, summary: &Summary, out: &Path) -> Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        let is_worst = summary.totals.impacts.get(&self.scenario).is_some_and(|impacts| impacts.names_run(self.k));
        let is_slowest =
            summary.totals.scenarios.get(&self.scenario).is_some_and(|runs| runs.slowest_seed == self.seed.to_string());
        if self.problem.is_none() && self.slow.is_none() && !is_worst && !is_slowest {
            return Ok(());
        }

        let path = VariantFile::path(out, self.seed);
        let written = std::fs::create_dir_all(path.with_file_name("")).and_then(|()| std::fs::write(&path, &file.text));
        written.map_err(|error| Error::cannot_write(&path, error))
    }
}
