//! An example of a violation of each check.
//!
//! The files in `examples/` are written by the tests: they change a legal run in one place, and record what the check reports.

/// The examples of the history, of observations and of the end state.
const FILES: [&str; 3] = [include_str!("black_box.snap"), include_str!("white_box.snap"), include_str!("the_end.snap")];

/// A run that breaks a guarantee.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Example {
    /// `the final reads skip an acknowledged record`
    pub what: &'static str,
    /// What the check reports, one fact per line.
    pub evidence: Vec<&'static str>,
}

/// The first example for a check.
#[must_use]
pub fn example(check: &str) -> Option<Example> {
    FILES.iter().find_map(|file| {
        let mut lines = file.lines().skip_while(|line| !line.starts_with(&format!("{check}: ")));
        let (_, what) = lines.next()?.split_once(": ")?;
        // The next line has the names of other checks that notice it.
        let evidence = lines.skip(1).map_while(|line| line.strip_prefix("    | ")).collect();
        Some(Example { what, evidence })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_check_has_an_example_with_evidence() {
        for check in crate::CHECKS {
            assert!(example(check.id).is_some_and(|example| !example.evidence.is_empty()), "{}", check.id);
        }
        assert_eq!(example("no-such-check"), None);
    }
}
