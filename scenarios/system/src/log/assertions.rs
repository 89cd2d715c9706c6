//! Assertions inside the application, in the local output format of the Antithesis SDKs: one JSON object in each line.

use broker_types::lean::LeanMap;
use checker::cite;
use checker::{CheckResult, SimTime};
use reports::guests::ASSERTION;
use scenarios_program::secrets;
use scenarios_runner::phases::Judged;
use serde::Deserialize;
use serde_json::Value;

/// The variable that names the file for them.
pub const ASSERTIONS: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
/// Of all lines of a run.
pub const MAX_ASSERTION_BYTES: usize = 64 << 20;
const MAX_IDS: usize = 10_000;
/// The most characters of an id, and of details.
const SHOWN: usize = 500;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Always,
    Sometimes,
    Reachability,
}

#[derive(Deserialize)]
struct Assertion {
    id: String,
    assert_type: Kind,
    /// False if the line only declares that the assertion exists.
    hit: bool,
    must_hit: bool,
    condition: bool,
    #[serde(default)]
    location: Value,
    /// Read separately, so that nothing in them can change a verdict.
    #[serde(skip)]
    details: Value,
}

/// SDKs also write their version, events and hints for a search.
#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Assertion>,
}

#[derive(Default)]
struct Tally {
    must_hold: bool,
    held: u64,
    /// The first one: its time, the index of its instance, and the evidence.
    failure: Option<(SimTime, usize, Vec<String>)>,
}

#[derive(Default)]
pub struct Assertions {
    by_id: LeanMap<String, Tally>,
    /// The unfinished line of each open file of each instance.
    open: LeanMap<(usize, u32), Vec<u8>>,
    bytes: usize,
    /// Why some were not judged.
    gap: Option<String>,
}

/// Secrets go first, because the cut could leave a part of one.
fn shown(text: &str) -> String {
    format!("{:.SHOWN$}", secrets::known().hide_all(text))
}

impl Assertions {
    pub fn write(&mut self, writer: (usize, u32), at: SimTime, bytes: &[u8]) {
        self.bytes += bytes.len();
        if self.bytes > MAX_ASSERTION_BYTES {
            return self.miss(format!("they have more than {} MiB", MAX_ASSERTION_BYTES >> 20));
        }
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let mut line = self.open.remove(&writer).unwrap_or_default();
            line.extend_from_slice(part);
            if !line.ends_with(b"\n") {
                self.open.insert(writer, line);
            } else if let Err(error) = self.read(writer.0, at, &line) {
                self.miss(format!("a line is invalid: {}", shown(&error.to_string())));
            }
        }
    }

    /// The process of an instance has ended. A kill may have cut its last line, which is then not an error.
    pub fn close(&mut self, instance: usize, at: SimTime) {
        for (_, line) in self.open.extract_if(|writer, _| writer.0 == instance).collect::<Vec<_>>() {
            let _ = self.read(instance, at, &line);
        }
    }

    fn miss(&mut self, why: String) {
        self.gap.get_or_insert(why);
    }

    fn read(&mut self, instance: usize, at: SimTime, line: &[u8]) -> serde_json::Result<()> {
        let text = super::lenient_json::repaired(String::from_utf8_lossy(line).trim_start_matches('\u{feff}'));
        let mut lines = serde_json::Deserializer::from_str(&text).into_iter::<Line>();
        let mut start = 0;
        while let Some(line) = lines.next() {
            if let Some(mut assertion) = line?.antithesis_assert {
                let whole: Value = serde_json::from_str(&text[start..lines.byte_offset()]).unwrap_or_default();
                assertion.details = whole["antithesis_assert"]["details"].clone();
                self.add(instance, at, &assertion);
            }
            start = lines.byte_offset();
        }
        Ok(())
    }

    fn add(&mut self, instance: usize, at: SimTime, assertion: &Assertion) {
        let id = shown(&assertion.id);
        if self.by_id.len() >= MAX_IDS && !self.by_id.contains_key(&id) {
            return self.miss(format!("there are more than {MAX_IDS} different ones"));
        }
        let tally = self.by_id.entry(id).or_default();
        tally.must_hold |= assertion.must_hit;

        match (assertion.assert_type, assertion.condition, assertion.must_hit) {
            _ if !assertion.hit => {}
            (Kind::Always, false, _) | (Kind::Reachability, _, false) => {
                _ = tally.failure.get_or_insert_with(|| (at, instance, assertion.evidence()));
            }
            (Kind::Sometimes, false, _) => {}
            _ => tally.held += 1,
        }
    }

    /// `who` names an instance.
    pub fn judge(&self, who: &dyn Fn(usize) -> String, out: &mut Judged) {
        let mut check = CheckResult::new("assertions");
        for (id, tally) in &self.by_id {
            let id = broker_types::OneLine(id).to_string();
            // One that has failed is listed as a failure, and not again as never reached.
            let judged = tally.held + u64::from(tally.failure.is_some());
            check.opportunity(judged);
            out.marks.extend(tally.must_hold.then(|| (format!("{ASSERTION}{id}"), judged)));
            if let Some((at, instance, details)) = &tally.failure {
                let mut evidence = vec![format!("an assertion of {} failed: {id}", who(*instance))];
                evidence.extend_from_slice(details);
                let evidence = cite::proof(|| [evidence, vec![cite::grouped_as(&id)]].concat());
                check.violate("The assertions of the application hold.", evidence, Some(at.0));
            }
        }
        out.checks.extend((!self.by_id.is_empty()).then_some(check));
        if let Some(why) = &self.gap {
            let reason = format!("not all assertions were checked, because {why}");
            out.requirements.add(checker::RequirementKind::Application.missing("all-assertions", &reason));
        }
    }
}

impl Assertion {
    fn evidence(&self) -> Vec<String> {
        let place = self.location["file"].as_str().zip(self.location["begin_line"].as_u64());
        let details = Some(self.details.to_string()).filter(|text| text != "null" && text != "{}");
        let place = place.map(|(file, line)| format!("at {}:{line}", shown(file)));
        place.into_iter().chain(details.map(|text| format!("details: {}", shown(&text)))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(id: &str, kind: &str, [hit, must_hit, condition]: [bool; 3]) -> String {
        let fields = serde_json::json!({ "id": id, "assert_type": kind, "hit": hit, "must_hit": must_hit, "condition": condition });
        format!("{{\"antithesis_assert\":{fields}}}\n")
    }

    fn judged(writes: &[(u32, &str)]) -> Judged {
        let (mut all, mut judged) = (Assertions::default(), Judged::default());
        writes.iter().for_each(|(writer, text)| all.write((0, *writer), SimTime(1), text.as_bytes()));
        all.close(0, SimTime(2));
        all.judge(&|_| "it".to_owned(), &mut judged);
        judged
    }

    #[test]
    fn only_a_false_always_and_a_reached_unreachable_fail() {
        let text = [
            line("declared", "always", [false, true, false]),
            line("false", "always", [true, false, false]),
            line("never", "sometimes", [true, true, false]),
            line("reached", "reachability", [true, true, true]),
            line("unreachable", "reachability", [true, false, false]),
        ];
        let judged = judged(&[(1, "{\"antithesis_sdk\":{}}\n\n"), (1, text.concat().trim_end())]);
        assert_eq!(
            judged.checks[0].violations.iter().filter_map(reports::group_of).collect::<Vec<_>>(),
            ["false", "unreachable"]
        );
        assert_eq!(judged.marks.iter().map(|(_, held)| *held).collect::<Vec<_>>(), [0, 0, 1]);
        assert!(judged.requirements.is_empty());
    }

    #[test]
    fn writers_do_not_mix_and_what_cannot_be_read_is_a_gap() {
        let text = line("a", "always", [true; 3]);
        assert!(judged(&[(1, &text[..9]), (2, &text), (1, &text[9..]), (2, &text[..9])]).requirements.is_empty());
        let many: String = (0..=MAX_IDS).map(|id| line(&id.to_string(), "always", [true; 3])).collect();
        for bad in ["no\n".to_owned(), text.replace("always", "often"), " ".repeat(MAX_ASSERTION_BYTES + 1), many] {
            assert_eq!(judged(&[(1, &bad)]).requirements.gaps().len(), 1);
        }
    }

    #[test]
    fn details_never_change_a_verdict() {
        let deep = "[".repeat(500) + &"]".repeat(500);
        let long = format!("\"{}\"", "x".repeat(2 << 20));
        for details in [r#"{"note":"ok \ud83d"}"#, "[NaN,-Infinity]", "1e999", &deep, &long] {
            for holds in [false, true] {
                let fields = format!(r#""assert_type":"always","hit":true,"must_hit":true,"condition":{holds}"#);
                let result = judged(&[(
                    0,
                    &format!("{{\"antithesis_assert\":{{\"details\":{details},\"id\":\"a\",{fields}}}}}\n"),
                )]);
                assert_eq!(
                    (result.requirements.gaps().len(), result.checks[0].violations.is_empty()),
                    (0, holds),
                    "{details:.40}"
                );
            }
        }
    }
}
