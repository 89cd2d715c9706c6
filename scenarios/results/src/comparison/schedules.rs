//! The inputs that may have taken effect in a run, and the orders in which they may have done so.
//!
//! Each schedule is one that a correct application can get without faults. So a wrong guess here can leave a difference
//! unexplained, but it cannot excuse one.

use super::settings::Inputs;
use crate::outcome::{Attempt, Outcome};
use crate::state::Row;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(super) type Schedule = Vec<(usize, Duration)>;

/// The most sets of requests that are tried.
const MAX_SETS: usize = 8;
/// The pause between records of different partitions, so that the application gets them in turn, and the most of all
/// pauses.
const PAUSE: Duration = Duration::from_millis(200);
const MAX_PAUSES: Duration = Duration::from_secs(60);

/// The position of each input's first row.
pub(super) fn ranks(rows: &[&Row]) -> BTreeMap<usize, usize> {
    rows.iter().enumerate().rev().flat_map(|(rank, row)| row.inputs().map(move |input| (input, rank))).collect()
}

/// The records in the order of their last deliveries, except that those in `ranks` take turns in that order. Each
/// partition keeps its own order in any case.
pub(super) fn of_records(run: &Outcome, ranks: &BTreeMap<usize, usize>) -> Schedule {
    let mut slots = Vec::from_iter(run.receipts.iter().map(|(input, receipt)| (receipt.deliveries.last(), *input)));
    slots.sort_by_key(|(delivery, _)| delivery.map_or(usize::MAX, |delivery| delivery.rank));
    let mut ranked = Vec::from_iter(slots.iter().map(|(_, input)| *input).filter(|input| ranks.contains_key(input)));
    ranked.sort_by_key(|input| std::cmp::Reverse(ranks[input]));
    for (_, input) in slots.iter_mut().filter(|(_, input)| ranks.contains_key(input)) {
        *input = ranked.pop().unwrap_or(*input);
    }

    let partition = |input: &usize| (&run.receipts[input].topic, run.receipts[input].partition);
    let mut queues = BTreeMap::<_, Vec<usize>>::new();
    run.receipts.keys().rev().for_each(|input| queues.entry(partition(input)).or_default().push(*input));

    let start = slots.first().and_then(|(delivery, _)| Some(delivery.as_ref()?.at)).unwrap_or_default();
    let changes =
        slots.array_windows().filter(|[(_, first), (_, second)]| partition(first) != partition(second)).count();
    let pause = PAUSE.min(MAX_PAUSES / changes.max(1) as u32);
    let mut schedule = Schedule::new();
    for (delivery, input) in slots {
        let earliest =
            schedule.last().map(|(last, at)| if partition(last) == partition(&input) { *at } else { *at + pause });
        let at = delivery.map(|delivery| delivery.at.saturating_sub(start)).max(earliest).unwrap_or_default();
        schedule.extend(queues.get_mut(&partition(&input)).and_then(Vec::pop).map(|input| (input, at)));
    }
    schedule
}

/// The requests in the order of `ranks`, and otherwise of their responses. A request that was accepted before another
/// one was sent stays before it.
pub(super) fn of_requests(attempts: &[&Attempt], ranks: &BTreeMap<usize, usize>) -> Schedule {
    let sent_at = |index: usize| attempts[index].sent_at.unwrap_or_default();
    let effect_at =
        |index: usize| attempts[index].response.as_ref().map_or(sent_at(index), |_response| attempts[index].ended_at);
    let mut unsent = BTreeSet::from_iter((0..attempts.len()).map(|index| (sent_at(index), index)));
    let mut open = BTreeSet::from_iter(
        (0..attempts.len())
            .filter(|index| attempts[*index].is_accepted())
            .map(|index| (attempts[index].ended_at, index)),
    );
    let start = unsent.first().map(|(at, _)| *at).unwrap_or_default();

    let mut ready = BTreeSet::new();
    let mut schedule = Schedule::new();
    loop {
        while let Some(&(at, index)) = unsent.first()
            && open.first().is_none_or(|(end, _)| at <= *end)
        {
            unsent.pop_first();
            ready.insert((ranks.get(&attempts[index].input), effect_at(index), index));
        }
        let Some((_, at, index)) = ready.pop_first() else { return schedule };
        open.remove(&(attempts[index].ended_at, index));
        schedule.push((attempts[index].input, at.saturating_sub(start)));
    }
}

/// What is known about the effects of a run's requests.
pub(super) struct Evidence<'a> {
    pub(super) inputs: &'a Inputs,
    pub(super) without_faults: &'a Outcome,
    /// The inputs whose identifiers are in the results without faults, but not in those without input.
    pub(super) traceable: BTreeSet<usize>,
    /// The inputs whose identifiers are in the results of the run.
    pub(super) found: BTreeSet<usize>,
}

impl Evidence<'_> {
    /// The sets of requests that may have taken effect, the likeliest first, and whether those are all such sets.
    pub(super) fn sets<'a>(&self, run: &'a Outcome) -> (Vec<Vec<&'a Attempt>>, bool) {
        let usual =
            BTreeMap::from_iter(self.without_faults.attempts.iter().map(|attempt| (attempt.input, attempt.status())));
        let (mut certain, mut failed): (Vec<_>, Vec<_>) =
            run.attempts.iter().filter(|attempt| attempt.sent_at.is_some()).partition(|attempt| {
                attempt.is_accepted()
                    || attempt.response.is_some() && usual.get(&attempt.input) == Some(&attempt.status())
            });
        // A request without a response is likelier to have had an effect than one that was refused.
        failed.sort_by_key(|attempt| attempt.response.is_some());

        let mut counted = BTreeSet::from_iter(certain.iter().map(|attempt| attempt.input));
        let mut undecided = Vec::<Vec<&Attempt>>::new();
        for attempt in failed {
            let owner =
                self.inputs.identifiers.owner(attempt.input).filter(|(owner, _)| self.traceable.contains(owner));
            match owner.map(|(owner, is_shared)| (self.found.contains(&owner), is_shared)) {
                Some((false, _)) => {}
                Some((true, false)) if counted.insert(attempt.input) => certain.push(attempt),
                _ => {
                    let row = &self.inputs.rows[attempt.input];
                    match undecided.iter_mut().take(MAX_SETS).find(|equal| self.inputs.rows[equal[0].input] == *row) {
                        Some(equal) => equal.push(attempt),
                        None => undecided.push(vec![attempt]),
                    }
                }
            }
        }

        // Of equal requests, only the number matters.
        let mut counts = vec![vec![0; undecided.len()]];
        let mut next = 0;
        while next < counts.len() && counts.len() <= MAX_SETS {
            for index in (0..undecided.len())
                .filter(|index| counts[next][*index] < undecided[*index].len())
                .take(MAX_SETS)
                .collect::<Vec<_>>()
            {
                let mut more = counts[next].clone();
                more[index] += 1;
                counts.extend((!counts.contains(&more)).then_some(more));
            }
            next += 1;
        }
        let is_complete = counts.len() <= MAX_SETS;
        if !is_complete {
            counts.truncate(MAX_SETS - 1);
            counts.push(undecided.iter().map(Vec::len).collect());
        }
        let set = |counts: Vec<usize>| {
            let more = undecided.iter().zip(counts).flat_map(|(equal, count)| &equal[..count]);
            certain.iter().chain(more).copied().collect()
        };
        (counts.into_iter().map(set).collect(), is_complete)
    }
}
