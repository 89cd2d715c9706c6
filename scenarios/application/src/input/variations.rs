//! The input as the comparison sees it, and as its experiments vary it.

use super::goal::{Goal, GoalInput};
use super::requests::DEFAULT_TIME;
use super::result_check::Reference;
use reports::Waiver;
use scenarios_results::{Baseline, Inputs, Outcome, Pace, Row, Variation};
use std::sync::Arc;
use std::time::Duration;

/// A later run differs in the day, the hour, the minute and the second.
const LATER_DATE: Duration = Duration::from_secs(25 * 3600 + 61);
/// If the input has its own times, only the application starts later.
const LATE_START: Duration = Duration::from_secs(61);

impl Goal {
    pub fn inputs(&self) -> Inputs {
        let row = |key: Option<&[u8]>, parts: &mut dyn Iterator<Item = (String, &[u8])>| {
            let mut row = Row::default();
            key.into_iter().for_each(|key| row.set_key(key));
            parts.for_each(|(name, value)| row.add(&name, value));
            row
        };
        match &self.input {
            Some(GoalInput::Records(feed)) => {
                let of_record = |index: usize| {
                    let headers = feed.details.get(index).into_iter().flat_map(|details| &details.headers);
                    let headers = headers
                        .filter_map(|(name, value)| Some((format!("~{}", name.escape_ascii()), value.as_deref()?)));
                    let value = feed.value(index).map(|value| ("value".to_owned(), &value[..]));
                    row(feed.key(index).map(|key| &key[..]), &mut value.into_iter().chain(headers))
                };
                Inputs::of_records((0..feed.records.len()).map(of_record).collect())
            }
            Some(GoalInput::Requests(requests)) => {
                let rows = requests.all.iter().map(|request| {
                    let path = request.path.split(['/', '?', '&', '=']).enumerate();
                    let path = path.map(|(index, part)| (format!("path.{index}"), part.as_bytes()));
                    let headers = request.headers.iter().map(|(name, value)| (format!("~{name}"), value.as_bytes()));
                    let others = [("body", &request.body), ("method", &request.method)]
                        .map(|(name, text)| (name.to_owned(), text.as_bytes()));
                    row(None, &mut others.into_iter().chain(path).chain(headers))
                });
                Inputs::of_requests(rows.collect())
            }
            None => Inputs::of_records(Vec::new()),
        }
    }

    /// Makes this the goal of an experiment. Returns by how much its date is later.
    pub fn vary(&mut self, variation: &Variation) -> Duration {
        self.variation = variation.clone();
        let count = self.input_count() as u32;
        match (&mut self.input, &variation.pace) {
            (Some(GoalInput::Records(feed)), Pace::Other) => match feed.interval {
                None => feed.interval = Some(DEFAULT_TIME / count.max(1)),
                Some(_) => feed.burst = feed.burst.is_none().then_some(count.div_ceil(2)),
            },
            (Some(GoalInput::Records(feed)), Pace::Schedule(_)) => feed.interval = Some(Duration::ZERO),
            (Some(GoalInput::Requests(_)), Pace::Other) => {
                self.variation.pace =
                    Pace::Schedule((0..count as usize).map(|input| (input, Duration::ZERO)).collect());
            }
            (None, _) | (_, Pace::AsGiven | Pace::Only(_) | Pace::Schedule(_)) => {}
        }
        if variation.is_later && !self.has_own_times() { LATER_DATE } else { Duration::ZERO }
    }

    fn has_own_times(&self) -> bool {
        self.needs_unchanged_input() || self.feed().is_some_and(|feed| feed.newest_timestamp().is_some())
    }

    pub(crate) fn late_start(&self) -> Duration {
        if self.variation.is_later && self.has_own_times() { LATE_START } else { Duration::ZERO }
    }

    /// The inputs that the application gets, in their order. Each has its time, unless it is there before the start.
    pub(crate) fn arrivals(&self) -> Vec<(usize, Option<Duration>)> {
        let mut inputs = match &self.variation.pace {
            Pace::AsGiven | Pace::Other => Vec::from_iter(0..self.input_count()),
            Pace::Only(inputs) => inputs.clone(),
            Pace::Schedule(schedule) => return schedule.iter().map(|(input, at)| (*input, Some(*at))).collect(),
        };
        inputs.retain(|input| Some(*input) != self.withheld);
        let time = |position: usize| match self.input.as_ref()? {
            GoalInput::Records(feed) => feed.arrival(position),
            GoalInput::Requests(requests) => Some(requests.interval * position as u32),
        };
        inputs.into_iter().enumerate().map(|(position, input)| (input, time(position))).collect()
    }

    /// Whether this is the experiment without input.
    pub(crate) fn is_idle(&self) -> bool {
        self.variation.pace == Pace::Only(Vec::new())
    }

    /// Learns again from the states that a recording has kept.
    pub(crate) fn learn_from_recording(&mut self, waivers: &[Waiver]) {
        let Some((comparison, reference)) =
            self.comparison().and_then(|check| Some((check, check.reference.as_ref()?)))
        else {
            return;
        };
        let states = reference.recorded();
        let experiment = Arc::new(move |variation: &Variation| {
            let state = states.as_ref()?[usize::from(variation.is_later)].clone();
            Ok(Arc::new(Outcome { state, ..Outcome::default() }))
        });
        let baseline = Baseline::learn(self.inputs(), comparison.settings(true, waivers), &*experiment).map(Arc::new);
        self.comparison_mut()
            .into_iter()
            .zip([baseline])
            .for_each(|(check, baseline)| check.reference = Some(Reference::Learned(baseline, experiment.clone())));
    }
}
