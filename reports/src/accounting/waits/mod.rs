//! The model of waits: who waited, for what, and which event or timer ended the wait.
//!
//! [`Cluster`] has the states of partitions and nodes over time. A [`Reason`] is one such state that stood in a client's way, with the
//! reasons for it, down to faults. The times of the account, its causes and its cures are all read from these.
//!
//! A reason lasts exactly as long as its [`Claim`] holds. A fault that need not stop anything, such as a slow link, is
//! named only as the cause of an observed delay.

mod clients;
mod cluster;
mod cures;
mod groups;
mod partitions;
mod quorum;
mod requests;
mod transactions;

pub(super) use cluster::Cluster;

use super::spans::{BACKOFF, Span, gaps, joined, length};
use crate::account::{Claim, Link, LinkKind, Why};
use std::time::Duration;

/// Events that are this close belong together.
const INSTANT: Duration = Duration::from_millis(100);
/// The graph has the longest causes of each link, up to this many.
const MOST_CAUSES: usize = 24;

/// A fact that held for some time, and its causes.
#[derive(Clone, PartialEq)]
pub(super) struct Reason {
    kind: LinkKind,
    span: Span,
    text: String,
    /// `None` for the wait itself, for a fault and for an unknown cause.
    claim: Option<Claim>,
    end: Option<End>,
    step: Option<usize>,
    because: Vec<Reason>,
}

/// The event with which a reason has ceased.
#[derive(Clone, PartialEq)]
struct End {
    text: String,
    timer: Option<Timer>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Timer {
    BrokerSession,
    ReplicaLag,
    Request,
    Tcp,
    MemberSession,
    Transaction,
}

impl Timer {
    fn key(self) -> &'static str {
        match self {
            Timer::BrokerSession => "broker.session.timeout.ms",
            Timer::ReplicaLag => "replica.lag.time.max.ms",
            Timer::Request => "request.timeout.ms",
            Timer::Tcp => "tcp-timeout",
            Timer::MemberSession => "session.timeout.ms",
            Timer::Transaction => "transaction.timeout.ms",
        }
    }

    fn ends(self, text: impl Into<String>) -> End {
        End { text: text.into(), timer: Some(self) }
    }
}

impl End {
    fn event(text: impl Into<String>) -> End {
        End { text: text.into(), timer: None }
    }
}

impl Reason {
    fn new(claim: Claim, span: Span, because: Vec<Reason>) -> Self {
        let plain = Reason::plain(claim.kind(), span, claim.to_string());
        Reason { claim: Some(claim), because, ..plain }
    }

    fn plain(kind: LinkKind, span: Span, text: String) -> Self {
        Reason { kind, span, text, claim: None, end: None, step: None, because: Vec::new() }
    }

    /// A wait whose causes are still to be found.
    fn wait(span: Span, text: String) -> Self {
        Reason::plain(LinkKind::Wait, span, text)
    }

    fn unknown(span: Span) -> Self {
        Reason::plain(LinkKind::Unknown, span, "the cause is unknown".to_owned())
    }

    /// Asks each source in turn for the times of `span` that the earlier sources have left open.
    fn first_of(span: Span, sources: &[&dyn Fn(Span) -> Vec<Reason>]) -> Vec<Reason> {
        let mut all = Reason::wait(span, String::new());
        sources.iter().for_each(|source| all.explain_rest(source));
        all.because
    }

    /// Marks a symptom, such as a slow response, as unexplained if nothing was found behind it.
    fn or_unknown(mut self) -> Self {
        if !self.because.iter().any(Reason::is_shown) {
            self.because.push(Reason::unknown(self.span));
        }
        self
    }

    fn is_shown(&self) -> bool {
        self.kind == LinkKind::Fault || length(self.span) >= INSTANT
    }

    fn is_explained(&self) -> bool {
        self.kind != LinkKind::Unknown && (self.because.is_empty() || self.because.iter().any(Reason::is_explained))
    }

    /// The times that no cause covers, if they are longer than `shortest`.
    fn open_times(&self, shortest: Duration) -> Vec<Span> {
        let causes = self.because.iter().filter(|cause| cause.is_shown());
        let mut open = gaps(causes.map(|cause| cause.span).collect(), self.span);
        open.retain(|span| length(*span) > shortest || *span == self.span);
        open
    }

    /// Looks for further causes, but only where none is known yet.
    fn explain_rest(&mut self, find: &dyn Fn(Span) -> Vec<Reason>) {
        let found: Vec<Reason> = self.open_times(BACKOFF / 3).into_iter().flat_map(find).collect();
        self.because.extend(found);
    }

    /// Takes the end of the last cause, if nothing else has ended about then. Otherwise it is open which of them was decisive.
    fn end_with_last_cause(&mut self) {
        let last = self.because.iter().filter(|cause| cause.span.1 + BACKOFF >= self.span.1);
        // A client needs a last retry to notice that end.
        let last = last.filter(|cause| cause.end.is_some() || length(cause.span) > BACKOFF);
        let Some(end) = last.clone().max_by_key(|cause| cause.span.1).and_then(|cause| cause.end.clone()) else {
            return;
        };
        if last.filter_map(|cause| cause.end.as_ref()).all(|other| other.timer == end.timer) {
            self.end = Some(end);
        }
    }

    fn finished(mut self) -> Self {
        // A shorter gap can be a client's backoff.
        self.because.extend(self.open_times(BACKOFF).into_iter().map(Reason::unknown));
        self.end_with_last_cause();
        self
    }

    /// One reason for each stretch of time that `causes` cover.
    fn grouped(claim: &Claim, causes: &[Reason]) -> Vec<Reason> {
        let stretches = joined(causes.iter().map(|cause| cause.span).collect()).into_iter().map(|span| {
            let own = causes.iter().filter(|cause| span.0 <= cause.span.0 && cause.span.1 <= span.1);
            let mut reason = Reason::new(claim.clone(), span, own.cloned().collect());
            reason.end_with_last_cause();
            reason
        });
        stretches.collect()
    }

    fn timer(&self) -> Option<Timer> {
        self.end.as_ref()?.timer
    }

    /// The times of its direct causes of this kind.
    pub(super) fn times_of(&self, kind: LinkKind) -> Vec<Span> {
        joined(self.because.iter().filter(|cause| cause.kind == kind).map(|cause| cause.span).collect())
    }

    pub(super) fn graph(&self) -> Why {
        let mut why = Why::new(self.link());
        self.add_causes(&mut why, 0);
        why
    }

    fn add_causes(&self, why: &mut Why, position: usize) {
        let mut causes: Vec<&Reason> = self.because.iter().collect();
        causes.retain(|cause| cause.is_shown());
        causes.sort_by_key(|cause| std::cmp::Reverse(length(cause.span)));
        causes.truncate(MOST_CAUSES);
        causes.sort_by_key(|cause| (cause.span.0, cause.kind as u8));
        causes.dedup();

        for cause in causes {
            let own = why.add(position, cause.link());
            cause.add_causes(why, own);
        }
    }

    fn link(&self) -> Link {
        Link {
            kind: self.kind,
            text: self.text.clone(),
            claim: self.claim.clone(),
            from_ms: self.span.0.as_millis() as u64,
            to_ms: self.span.1.as_millis() as u64,
            end: self.end.as_ref().map(|end| end.text.clone()),
            timer: self.timer().map(|timer| timer.key().to_owned()),
            step: self.step,
        }
    }
}
