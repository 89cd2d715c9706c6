//! What clients did while they made no progress. The causes of waits rest on this record, not on guesses from timers.

use super::spans::{BACKOFF, Span};
use crate::account::{Activity, Delay, Target};
use broker_types::lean::LeanMap;
use std::time::Duration;

/// A run keeps this many delays. The causes of later waits can be unknown.
const MOST_DELAYS: usize = 20_000;
/// Shorter delays are part of normal work.
const SHORTEST: Duration = Duration::from_millis(200);

/// The client behind a member id.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) group: String,
    pub(super) client: String,
    last_heard: Duration,
    /// The long pauses between its accepted requests.
    silences: Vec<Span>,
}

impl Member {
    /// Since when the member had been silent at this moment.
    pub(super) fn silent_since(&self, at: Duration) -> Option<Duration> {
        let mut silences = self.silences.iter().copied().chain([(self.last_heard, Duration::MAX)]);
        silences.find(|(from, to)| *from + BACKOFF < at && at < *to).map(|(from, _)| from)
    }

    fn heard(&mut self, (from, to): Span) {
        if self.last_heard + BACKOFF < from {
            self.silences.push((self.last_heard, from));
        }
        self.last_heard = self.last_heard.max(to);
    }
}

#[derive(Clone, Debug, Default)]
pub struct ClientLog {
    delays: Vec<Delay>,
    /// The last delay of each sort, which the next one can extend.
    open: LeanMap<(String, Activity, Target), Delay>,
    pub(super) members: LeanMap<String, Member>,
    /// How many records each consumer has processed, and in what time.
    pub(super) work: LeanMap<String, (u64, Duration)>,
}

impl ClientLog {
    pub fn add(&mut self, delay: Delay) {
        // A series of attempts includes the backoff between them.
        let gap = match delay.activity {
            Activity::Retrying { .. } | Activity::Connecting { .. } => BACKOFF,
            Activity::Unanswered { .. } => Duration::ZERO,
            _ => Duration::from_millis(50),
        };
        let key = (delay.client.clone(), delay.activity.clone(), delay.target.clone());
        if let Some(last) = self.open.get_mut(&key).filter(|last| delay.from <= last.to + gap) {
            last.from = last.from.min(delay.from);
            last.to = last.to.max(delay.to);
        } else if let Some(last) = self.open.insert(key, delay) {
            self.keep(last);
        }
    }

    fn keep(&mut self, delay: Delay) {
        if delay.from + SHORTEST <= delay.to && self.delays.len() < MOST_DELAYS {
            self.delays.push(delay);
        }
    }

    /// Notes that a coordinator has accepted a request of this member, which was in progress for `span`.
    pub fn member_heard(&mut self, group: &str, member: &str, client: &str, span: (Duration, Duration)) {
        if let Some(known) = self.members.get_mut(member) {
            return known.heard(span);
        }
        let new =
            Member { group: group.to_owned(), client: client.to_owned(), last_heard: span.1, silences: Vec::new() };
        self.members.insert(member.to_owned(), new);
    }

    /// Notes that the newest member of a client has asked to leave its group.
    pub fn member_left(&mut self, group: &str, client: &str, span: (Duration, Duration)) {
        let own = self.members.values_mut().filter(|member| member.group == group && member.client == client);
        if let Some(newest) = own.max_by_key(|member| member.last_heard) {
            newest.heard(span);
        }
    }

    pub fn add_work(&mut self, client: &str, records: u64, time: Duration) {
        let work = self.work.entry(client.to_owned()).or_default();
        work.0 += records;
        work.1 += time;
    }

    /// Returns all delays in the order of their start.
    pub fn take_delays(&mut self) -> Vec<Delay> {
        for (_, delay) in std::mem::take(&mut self.open) {
            self.keep(delay);
        }
        self.delays.sort_by_key(|delay| delay.from);
        std::mem::take(&mut self.delays)
    }
}
