//! Tells the filter for secrets what a project declares as secret.

use super::Project;
use super::values::{pairs, text};
use super::variables::Variables;
use scenarios_program::secrets;
use std::path::Path;

/// Learns the secrets in the `.env` of a folder. Many programs load that file themselves.
#[allow(clippy::disallowed_methods, reason = "the command line reads a user's file before any simulation starts")]
pub fn learn_env_file(folder: &Path) {
    let path = folder.join(".env");
    // A virtualenv is often called `.env`, and some password managers put a pipe there.
    if path.is_file()
        && let Ok(file) = std::fs::File::open(path)
        && let Ok(text) = user_text::read_from(file, scenarios_file::MAX_FILE_BYTES as u64)
    {
        // Other programs accept lines that Compose refuses.
        let by_line = || text.lines().flat_map(|line| Variables::default().read_file(line)).flatten().collect();
        for (name, value) in Variables::default().read_file(&text).unwrap_or_else(|_| by_line()) {
            secrets::learn(&name, &value);
        }
    }
}

impl Project<'_> {
    /// Learns the top-level `secrets`, and the variables of all services. A service that does not run can share its
    /// password with one that does.
    pub(super) fn learn_secrets(&self) {
        for service in self.document["services"].as_object().into_iter().flat_map(|services| services.values()) {
            for (name, value) in pairs(&service["environment"]) {
                secrets::learn(&name, &value.unwrap_or_default());
            }
        }

        for (name, secret) in self.document["secrets"].as_object().into_iter().flatten() {
            if let Some(file) = text(&secret["file"]) {
                let path = crate::simulated::beside(&self.folder, self.source(&file));
                // A bundle lacks the file, and a key store is not text. Its path is a secret's in any case.
                let content = (self.read)(&path).ok().and_then(|bytes| user_text::decode(&bytes).ok());
                secrets::learn_file(name, &path, &content.unwrap_or_default());
            }
            if let Some(variable) = text(&secret["environment"])
                && let Some(value) = self.variables.values.get(&variable)
            {
                secrets::learn_declared(&variable, value);
            }
        }
    }
}
