//! Checks whether runs are reproducible.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "checks that these functions and types are simulated"
)]

use crate::config::Config;
use crate::run::run;
use crate::trace::{CHECKPOINT_EVERY, Checkpoint, Event, TraceRecord};
use std::collections::HashMap;
use std::fmt;
use std::time::{Duration, SystemTime};

/// The first difference between the traces of two runs that should be equal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Divergence {
    /// The number of events in which the traces agree, according to their checkpoints.
    pub agree_on: u64,
    /// The first difference is in an event before this one.
    pub differ_before: u64,
    /// The first event that differs, from both traces. `None` if one of the traces has already discarded it.
    pub first: Option<(Option<Event>, Option<Event>)>,
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the runs agree on {} events and differ before event {}", self.agree_on, self.differ_before)?;
        if let Some((left, right)) = &self.first {
            write!(f, ": {left:?} against {right:?}")?;
        }
        Ok(())
    }
}

/// Finds the first checkpoint that differs between two lists. Returns the number of events of the previous checkpoint
/// and of this one. Returns `None` if one list is a prefix of the other.
#[must_use]
pub(crate) fn first_differing_checkpoint(left: &[Checkpoint], right: &[Checkpoint]) -> Option<(u64, u64)> {
    let index = left.iter().zip(right).position(|(l, r)| l != r)?;
    Some((index as u64 * CHECKPOINT_EVERY, left[index].events))
}

/// Compares two traces. Returns `None` if they are equal.
#[must_use]
pub fn compare(left: &TraceRecord, right: &TraceRecord) -> Option<Divergence> {
    if left.fingerprint == right.fingerprint && left.events == right.events {
        return None;
    }
    let common = left.checkpoints.len().min(right.checkpoints.len()) as u64 * CHECKPOINT_EVERY;
    let (agree_on, differ_before) = first_differing_checkpoint(&left.checkpoints, &right.checkpoints)
        .unwrap_or((common, left.events.max(right.events)));
    let kept = left.first_kept() <= agree_on && right.first_kept() <= agree_on;
    let first = kept.then(|| {
        let mut events = (left.iter().skip_while(|e| e.seq < agree_on), right.iter().skip_while(|e| e.seq < agree_on));
        loop {
            let pair = (events.0.next(), events.1.next());
            if pair.0 != pair.1 || pair.0.is_none() {
                break pair;
            }
        }
    });
    Some(Divergence { agree_on, differ_before, first })
}

/// The result of checking one precondition of reproducible runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Canary {
    /// The precondition.
    pub name: &'static str,
    /// Whether it holds.
    pub ok: bool,
    /// The observed values.
    pub detail: String,
}

/// Checks whether the executor really replaces the system's clock and random numbers in this build. Otherwise, runs
/// would work but would not be reproducible.
#[must_use]
pub fn canaries() -> Vec<Canary> {
    let [first, second, other] = [7, 7, 8].map(|seed| {
        run(seed, Config::default(), |world| async move {
            let year =
                SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |t| 1970 + t.as_secs() / 31_557_600);
            let before = world.now();
            world.sleep(Duration::from_secs(3600)).await;
            let mut bytes = [0; 8];
            let drawn = getrandom::fill(&mut bytes).map(|()| u64::from_le_bytes(bytes));
            let order: HashMap<u32, ()> = (0..64).map(|n| (n, ())).collect();
            let order: Vec<u32> = order.into_keys().collect();
            (year, world.now() - before, drawn.ok(), order)
        })
        .finished()
    });
    let (Some(first), Some(second), Some(other)) = (first, second, other) else {
        return vec![Canary { name: "a world runs", ok: false, detail: "the run did not finish".to_owned() }];
    };
    let canary = |name, ok, detail| Canary { name, ok, detail };
    vec![
        canary("wall clocks are simulated", first.0 == 2022 || first.0 == 2021, format!("the year is {}", first.0)),
        canary("time is simulated", first.1 >= Duration::from_secs(3600), format!("an hour took {:?}", first.1)),
        canary(
            "random numbers of the system come from the seed",
            first.2.is_some() && first.2 == second.2 && first.2 != other.2,
            format!("{:x?} and {:x?} with one seed, {:x?} with another", first.2, second.2, other.2),
        ),
        canary(
            "the order of hash maps depends on the seed only",
            first.3 == second.3 && first.3 != other.3,
            format!("{:?} and {:?} with one seed", &first.3[..4], &second.3[..4]),
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::HostId;
    use crate::time::SimTime;
    use crate::trace::Trace;

    fn trace_with(odd_one: Option<u64>) -> TraceRecord {
        let trace = Trace::new(1 << 20);
        for n in 0..5_000 {
            let payload = if odd_one == Some(n) { b"b" } else { b"a" };
            trace.record_at(SimTime(n), HostId(0), 300, payload);
        }
        trace.take()
    }

    #[test]
    fn the_first_differing_event_is_found_by_its_checkpoint() {
        let (one, two) = (trace_with(None), trace_with(Some(3_000)));
        assert_eq!(compare(&one, &trace_with(None)), None);
        let found = compare(&one, &two).unwrap();
        assert_eq!((found.agree_on, found.differ_before), (2_048, 3_072));
        let (left, right) = found.first.unwrap();
        assert_eq!((left.unwrap().seq, right.unwrap().payload), (3_000, b"b".to_vec()));
    }

    #[test]
    fn the_executor_replaces_clock_and_random_numbers() {
        for canary in canaries() {
            assert!(canary.ok, "{}: {}", canary.name, canary.detail);
        }
    }
}
