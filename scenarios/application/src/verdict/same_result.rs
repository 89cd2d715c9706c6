//! `--expect same-result`: each key must end with the value that it has without faults.

use super::requirements::SAME_RESULT;
use crate::input::last_values::{Last, Reference, Results};
use crate::{Feed, Finished, Judged, SameResult, Seen};
use broker_types::lean::{LeanMap, LeanSet};
use checker::{CheckResult, Isolation, OpKind, RequirementKind, Verdict};
use reports::text::counted;

/// The most keys in the evidence.
const SHOWN: usize = 5;

impl SameResult {
    /// Adds the check, unless this run is one without faults, and returns the result. `doubt`: why the application may
    /// not be at fault.
    pub(super) fn judge(&self, feed: &Feed, seen: &Seen<'_>, doubt: Option<&str>, out: &mut Judged) -> Results {
        let (results, keyless) = results(feed, &self.outputs, seen);
        if let Some(reference) = &self.reference {
            compare(&results, reference, doubt, out);
        }
        out.lines.extend((keyless > 0).then(|| format!("Not compared: {} without a key.", counted(keyless, "record"))));
        results
    }
}

/// Compares two runs without faults.
pub(super) fn reference([first, second]: [Finished; 2]) -> Reference {
    if let Some(report) =
        [&first.report, &second.report].into_iter().find(|report| report.verdict_as_simulated() != Verdict::Pass)
    {
        let why = reports::failure(report).or(report.reasons.first().cloned()).unwrap_or_default();
        return Err(format!("a run without faults did not pass: {why}"));
    }
    match differences(&first.results, &second.results).first() {
        Some([key, one, other]) => Err(format!(
            "two runs without faults already differ: {key} ends with {one} in one, and with {other} in the other"
        )),
        None if first.results.is_empty() => {
            Err("without faults, the application wrote no record with a key".to_owned())
        }
        None => Ok(first.results),
    }
}

/// Each key that differs, with its two values.
fn differences(one: &Results, other: &Results) -> Vec<[String; 3]> {
    let ids: LeanSet<_> = one.keys().chain(other.keys()).collect();
    let differing = ids.into_iter().filter_map(|id| {
        let both = [one.get(id), other.get(id)];
        let last =
            both[0].or(both[1]).filter(|_| both[0].map(|last| last.value.0) != both[1].map(|last| last.value.0))?;
        let [one, other] = both.map(|last| last.map_or("no value".to_owned(), |last| format!("`{}`", last.value.1)));
        Some([format!("key `{}` of {}", last.key, id.0), one, other])
    });
    differing.collect::<LeanSet<_>>().into_iter().collect()
}

/// What a consumer with read_committed finds in the end. Also returns the number of records without a key.
fn results(feed: &Feed, outputs: &[String], seen: &Seen<'_>) -> (Results, u64) {
    // Kafka Streams has topics of its own, whose content depends on timing.
    let is_output = |name: &&String| match outputs {
        [] => **name != feed.input && !name.ends_with("-repartition") && !name.ends_with("-changelog"),
        outputs => outputs.contains(name),
    };

    let is_applications = |value| seen.payload(value).is_some_and(|payload| payload.instance.is_some());

    let (mut sent, mut last, mut keyless) = (LeanMap::new(), LeanMap::new(), LeanSet::new());
    for op in &seen.history.ops {
        match &op.kind {
            OpKind::Send(send) if is_applications(send.value) => _ = sent.insert(send.value, send.key),
            OpKind::Poll(poll) if poll.is_final && poll.isolation == Isolation::ReadCommitted => {
                let Some(topic) = seen.ctx.topics.get(&poll.partition.topic).filter(is_output) else { continue };
                for value in poll.records.iter().filter_map(|read| read.value) {
                    match sent.get(&value) {
                        Some(Some(key)) => _ = last.insert((topic, *key, poll.partition), value),
                        Some(None) => _ = keyless.insert(value),
                        None => {}
                    }
                }
            }
            _ => {}
        }
    }

    // If a key is in several partitions, the record that was sent last counts.
    let mut results = Results::new();
    for (value, (topic, key, _)) in last.into_iter().map(|(id, value)| (value, id)).collect::<LeanMap<_, _>>() {
        match seen.payload(value).and_then(|payload| payload.value) {
            Some(id) => results.insert((topic.clone(), key), Last { key: seen.text(key), value: (id, seen.text(id)) }),
            None => results.remove(&(topic.clone(), key)),
        };
    }
    (results, keyless.len() as u64)
}

/// `doubt`: why the application may not be at fault.
fn compare(results: &Results, reference: &Reference, doubt: Option<&str>, out: &mut Judged) {
    let expected = match reference {
        Ok(expected) => expected,
        Err(why) => {
            let reason = format!("the result cannot be compared, because {why}");
            return out.requirements.add(RequirementKind::Application.missing(SAME_RESULT, &reason));
        }
    };
    let (mut check, differences) = (CheckResult::new(SAME_RESULT), differences(results, expected));
    check.opportunity(expected.len() as u64);

    let mut lines = differences
        .iter()
        .take(SHOWN)
        .map(|[key, found, wanted]| format!("{key} ends with {found}, but with {wanted} without faults"));
    if let Some(first) = lines.next() {
        let doubt = doubt.map(|doubt| format!("; {doubt}")).unwrap_or_default();
        let first = format!("the result differs in {}: {first}{doubt}", counted(differences.len() as u64, "key"));
        check.violate(
            "Each key ends with the same value as without faults.",
            [first].into_iter().chain(lines).collect::<Vec<_>>(),
            None,
        );
    } else {
        out.lines.push(format!(
            "The result has {}, with the same last values as without faults.",
            counted(expected.len() as u64, "key")
        ));
    }
    out.checks.push(check);
}
