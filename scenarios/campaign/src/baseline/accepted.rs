//! The file of `--accept`: the failures that a team tolerates, one in each line.

use broker_types::lean::LeanSet;
use reports::kinds::KNOWN;

/// The checks that are not in the checker's registry, and the verdicts that can be unexpected.
const OTHER_NAMES: &[&str] = &[
    reports::NO_DEADLOCK,
    reports::NO_EXCEPTION,
    reports::NO_NODE_FAILURE,
    reports::AT_MOST,
    reports::OWN_CHECK,
    "accepts-requests",
    "assertions",
    "command",
    "copies-committed",
    "copies-complete",
    "copies-once",
    "expected-by",
    "no-panic",
    "results-complete",
    "results-once",
    "same-result",
    "inconclusive",
    "pass",
];

/// Each kind or check, with the only scenario in which it is tolerated.
#[derive(Clone, Default, Debug)]
pub struct Accepted(LeanSet<(Option<String>, String)>);

pub(super) fn check_of(kind: &str) -> &str {
    kind.split([':', ',']).next().unwrap_or(kind)
}

impl Accepted {
    /// # Errors
    /// The first line that names no check and no known bug.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut all = LeanSet::new();
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let parts = line.split_once(" / ").filter(|(scenario, _)| !scenario.contains(' '));
            let (scenario, kind) =
                parts.map_or((None, line.as_str()), |(scenario, kind)| (Some(scenario.to_owned()), kind));

            let (bug, check) = (kind.trim_start_matches(KNOWN), check_of(kind));
            if scenarios_apache::known_bugs().any(|(name, _)| name == bug) {
                all.insert((scenario, format!("{KNOWN}{bug}")));
            } else if checker::CheckInfo::find(check).is_some() || OTHER_NAMES.contains(&check) {
                all.insert((scenario, kind.to_owned()));
            } else {
                return Err(format!(
                    "line {number}: `{kind:.80}` is neither a check nor a known bug; a comment needs a line of its own"
                ));
            }
        }
        Ok(Accepted(all))
    }

    pub(super) fn has(&self, scenario: &str, kind: &str) -> bool {
        self.0.iter().any(|(only, own)| {
            let is_named = own == kind || own == check_of(kind) || reports::stored::without_names(own) == kind;
            is_named && only.as_ref().is_none_or(|only| only == scenario)
        })
    }

    pub(super) fn identity(&self) -> String {
        if self.0.is_empty() { String::new() } else { format!("{self:?}") }
    }
}
