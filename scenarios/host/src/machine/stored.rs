//! Reads the dependencies that earlier releases have stored.

use super::dependencies::UNKNOWN;
use super::{Dependencies, Dependency};

/// The number of digits in the full hash of an installed file.
const FULL_HASH: usize = 16;

impl Dependencies {
    /// Marks what the shards of releases up to 0.6.0 cannot compare. They truncated the hashes of the user's files, so
    /// these can only show a conflict. The names in a folder included the results of the shard, so these can only show
    /// equality.
    pub fn mark_short_hashes(&mut self) {
        let versions = |wanted: &Dependency| self.0.iter().filter(|(dependency, _)| dependency == wanted).count();
        let is_comparable = |(dependency, version): &(Dependency, String)| match dependency {
            Dependency::Contents(_) => version.split(' ').next().is_some_and(|hash| hash.len() == FULL_HASH),
            Dependency::Names(_) => versions(dependency) == 1,
            Dependency::Input
            | Dependency::WorkingFolder
            | Dependency::Modified(_)
            | Dependency::Status(_)
            | Dependency::Variable(_)
            | Dependency::Invocation
            | Dependency::Unrecorded => true,
        };
        let unknown = self.0.iter().filter(|entry| !is_comparable(entry));
        let unknown = Vec::from_iter(unknown.map(|(dependency, _)| (dependency.clone(), UNKNOWN.to_owned())));
        let is_unknown = |dependency: &Dependency| unknown.iter().any(|(other, _)| other == dependency);
        self.0.retain(|(dependency, _)| !(matches!(dependency, Dependency::Names(_)) && is_unknown(dependency)));
        self.0.extend(unknown);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(entries: &str) -> Dependencies {
        let mut dependencies: Dependencies = serde_json::from_str(entries).unwrap();
        dependencies.mark_short_hashes();
        dependencies
    }

    #[test]
    fn short_hashes_can_show_a_conflict_but_no_equality() {
        assert_eq!(stored(r#"[[{"contents":"/usr/bin/kcat"},"99ea21d933830a25 68160"]]"#).first_unknown(), None);
        assert_eq!(stored(r#"[["unrecorded","unknown"]]"#).first_unknown(), Some(&Dependency::Unrecorded));
        assert_eq!(stored(r#"[[{"contents":"app"},"99ea 7"]]"#).first_unknown().unwrap().to_string(), "app");
        assert!(stored(r#"[[{"contents":"app"},"99ea 7"],[{"contents":"app"},"0a52 7"]]"#).first_conflict().is_some());

        assert_eq!(stored(r#"[[{"names":"."},"99ea21d933830a25"]]"#).first_unknown(), None);
        let listed = stored(r#"[[{"names":"."},"99ea21d933830a25"],[{"names":"."},"0a52f8f180ff258e"]]"#);
        assert!(listed.first_conflict().is_none() && listed.first_unknown().is_some());
    }
}
