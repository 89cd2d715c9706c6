//! Which planted bugs the release check must find, and why it misses the others.

use Expectation::{Found, OutOfReach};
use broker_planted::Bug;

/// What a search of one record and two faults does with a planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Expectation {
    Found,
    /// The search cannot find the bug, for this reason.
    OutOfReach(&'static str),
}

const TIERED: Expectation = OutOfReach("needs tiered storage");

/// All planted bugs of `broker/core/src/partition/`, and A09, R16 and R28 of the controller.
pub const PLANTED_BUGS: &[(Bug, Expectation)] = &[
    (Bug::A09, Found),
    (Bug::C09, Found),
    (Bug::D08, TIERED),
    (Bug::D11, TIERED),
    (Bug::D18, TIERED),
    (Bug::R01, Found),
    (Bug::R03, Found),
    (Bug::R06, Found),
    (Bug::R10, Found),
    (Bug::R15, Found),
    (Bug::R16, Found),
    (Bug::R18, OutOfReach("only delays writes, until the fenced broker returns or the lag time ends")),
    (Bug::R23, Found),
    (Bug::R28, Found),
    (Bug::R29, Found),
    (Bug::R32, Found),
    (Bug::R34, Found),
    (Bug::R35, OutOfReach("only makes writes wait instead of fail, until a follower catches up")),
    (Bug::R36, Found),
    (Bug::R37, Found),
    (Bug::T21, OutOfReach("needs transactions")),
    (Bug::T33, Found),
    (Bug::Z01, Found),
    (Bug::Z02, Found),
    (Bug::Z07, Found),
    (Bug::Z08, Found),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test reads the source code")]
    fn every_planted_bug_of_a_replica_has_an_expectation() {
        let mut planted = Vec::new();
        for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../core/src/partition")).unwrap() {
            let source = std::fs::read_to_string(file.unwrap().path()).unwrap();
            planted.extend(Bug::ALL.iter().filter(|bug| source.contains(&format!("planted(Bug::{})", bug.id()))));
        }
        assert!(planted.contains(&Bug::R01), "the test no longer recognizes planted bugs");

        planted.retain(|bug| PLANTED_BUGS.iter().all(|(listed, _)| listed != bug));
        assert_eq!(planted, [], "add these bugs to PLANTED_BUGS");
    }
}
