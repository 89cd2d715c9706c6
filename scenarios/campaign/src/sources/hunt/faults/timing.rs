//! When a drawn fault fires, and how long it lasts. A run without faults shows both.

use super::durations::{BROKER_SESSION, LONGEST_TIMEOUT, SHORT};
use super::services::System;
use crate::steps;
use crate::swarm::Dice;
use broker_types::ErrorCode;
use broker_wire::ApiKey::{self, *};
use scenarios_application::Profile;
use scenarios_file::{Action, Event, EventKind, InputShape, Scenario, SimDuration, Step, Trigger};
use std::time::Duration;

pub(crate) const WRITES: [ApiKey; 1] = [Produce];
pub(crate) const COMMITS: [ApiKey; 4] = [ShareAcknowledge, OffsetCommit, TxnOffsetCommit, EndTxn];
pub(crate) const WORK: [ApiKey; 5] = [Produce, ShareAcknowledge, OffsetCommit, TxnOffsetCommit, EndTxn];
/// These belong to the opening of a connection.
const HANDSHAKE: [ApiKey; 3] = [ApiVersions, SaslHandshake, SaslAuthenticate];

/// Steps that belong together.
pub(crate) type Episode = Vec<Step>;

/// An application under one kind of traffic, and which faults it may get.
pub(crate) struct Subject {
    pub(crate) profile: Profile,
    pub(crate) system: System,
    /// It has only the cluster and the topics.
    pub(crate) scenario: Scenario,
    /// The shapes of the input under which a correct application has the same result.
    pub(crate) shapes: Vec<InputShape>,
    /// The steps that add partitions while the input arrives. Empty if a correct application need not survive that.
    pub(crate) growth: Episode,
    /// The seed of the hunt.
    pub(crate) campaign: u64,
    pub(crate) may_restart: bool,
    pub(crate) is_simulated: bool,
    /// Of a fault of the cluster.
    pub(crate) longest: Duration,
}

impl Subject {
    pub(crate) fn uses(&self, api: ApiKey) -> bool {
        self.profile.requests.contains_key(&api)
    }

    /// Whether Kafka can return this error of the API for each of the application's requests.
    pub(crate) fn can_get(&self, api: ApiKey, error: ErrorCode) -> bool {
        !self.profile.impossible_errors.contains(&(api, error))
    }

    /// No application with librdkafka could pass otherwise: docs/findings/librdkafka-never-fetches.md.
    pub(crate) fn spares_offset_fetch(&self) -> bool {
        self.profile.has_librdkafka && self.uses(OffsetFetch)
    }

    /// Those at which faults aim. SyncGroup comes just before OffsetFetch.
    pub(crate) fn apis(&self) -> Vec<ApiKey> {
        let is_spared = |api: &ApiKey| matches!(api, OffsetFetch | SyncGroup) && self.spares_offset_fetch();
        self.profile.requests.keys().copied().filter(|api| !HANDSHAKE.contains(api) && !is_spared(api)).collect()
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Moment {
    /// With its number among those of its API.
    Request(ApiKey, u64),
    Response(ApiKey, u64),
    Time(Duration),
}

impl Moment {
    pub(crate) fn step(self, action: Action) -> Step {
        let on = |kind, api, nth| Trigger::On(Event { api: steps::api(api), ..steps::event(kind, nth) });
        let trigger = match self {
            Moment::Request(api, nth) => on(EventKind::Request, api, nth),
            Moment::Response(api, nth) => on(EventKind::Response, api, nth),
            Moment::Time(at) => Trigger::At(SimDuration(at)),
        };
        Step { trigger, action, required: true }
    }

    /// Whether `event-node` is a broker.
    pub(crate) fn has_node(self) -> bool {
        !matches!(self, Moment::Time(_))
    }
}

pub(crate) struct Draw<'a> {
    pub(crate) dice: Dice,
    pub(crate) subject: &'a Subject,
    /// How often earlier runs have gone through all episodes.
    pub(crate) pass: u64,
}

impl<'a> Draw<'a> {
    pub(crate) fn new(seed: u64, part: &str, subject: &'a Subject) -> Self {
        Draw { dice: Dice::new(seed, part), subject, pass: 0 }
    }

    /// Each pass takes the next item, so none is repeated before all have been drawn.
    pub(crate) fn in_turn<T: Copy>(&self, items: &[T]) -> Option<T> {
        let first = Dice::new(self.subject.campaign, "first item").between(0, u32::MAX.into());
        Some(items[(first + self.pass).checked_rem(items.len() as u64)? as usize])
    }

    /// One of these APIs that the application uses, and the number of one of its requests.
    pub(crate) fn request(&mut self, apis: &[ApiKey]) -> Option<(ApiKey, u64)> {
        let requests = &self.subject.profile.requests;
        let (api, count) = self.dice.pick(apis.iter().filter_map(|api| Some((*api, *requests.get(api)?))))?;
        Some((api, self.dice.between(1, count.min(100_000))))
    }

    /// A time with unfinished work. It can lie between two steps of the application that no request separates.
    pub(crate) fn time(&mut self) -> Option<Duration> {
        let Profile { spans, zero, .. } = &self.subject.profile;
        let micros =
            |time: Duration| time.saturating_sub(*zero).min(self.subject.scenario.run.duration.0).as_micros() as u64;
        let lengths: Vec<u64> = spans.iter().map(|(from, to)| micros(*to) - micros(*from)).collect();

        let (from, to) = spans[self.dice.weighted(&lengths)?];
        Some(Duration::from_micros(self.dice.between(micros(from), micros(to))))
    }

    /// Any request, any response, or a time. `None` if the application sends nothing.
    pub(crate) fn moment(&mut self) -> Option<Moment> {
        let any = self.request(&self.subject.apis())?;
        let (api, nth) = if self.dice.percent(60) { self.request(&WORK).unwrap_or(any) } else { any };
        let time = self.time().map_or(Moment::Request(api, nth), Moment::Time);

        // Other requests of the start, such as the first heartbeat, are in flight together with OffsetFetch.
        let is_of_start = self.subject.profile.first_requests.get(&api).is_some_and(|count| nth <= *count);
        if is_of_start && self.subject.spares_offset_fetch() {
            return Some(time);
        }
        Some(self.dice.of([Moment::Request(api, nth), Moment::Request(api, nth), Moment::Response(api, nth), time]))
    }

    /// A step at a request of these APIs. Without any, it comes at another moment.
    pub(crate) fn before(&mut self, apis: &[ApiKey], action: Action) -> Option<Episode> {
        let aimed = self.request(apis).map(|(api, nth)| Moment::Request(api, nth));
        Some(vec![aimed.or_else(|| self.moment())?.step(action)])
    }

    /// The same at a response. Without any, it comes at a time.
    pub(crate) fn after(&mut self, apis: &[ApiKey], action: Action) -> Option<Episode> {
        match self.request(apis) {
            Some((api, nth)) => Some(vec![Moment::Response(api, nth).step(action)]),
            None => self.during_work(action),
        }
    }

    pub(crate) fn during_work(&mut self, action: Action) -> Option<Episode> {
        Some(vec![self.time().map(Moment::Time).or_else(|| self.moment())?.step(action)])
    }

    /// A little less or a little more than a timeout of the application or the cluster.
    pub(crate) fn length(&mut self) -> Duration {
        let own = self.subject.profile.timeouts.iter().copied();
        let usable = SHORT / 10..=LONGEST_TIMEOUT.min(self.subject.longest);
        let timeouts = own.chain([SHORT, BROKER_SESSION]).filter(|time| usable.contains(time));

        let (least, most) = self.dice.of([(40, 90), (110, 130)]);
        let millis =
            self.dice.pick(timeouts).unwrap_or(SHORT).as_millis() as u64 * self.dice.between(least, most) / 100;
        Duration::from_millis(millis).min(self.subject.longest)
    }
}
