//! One object store that all hosts share, and its faults.
//!
//! A request takes effect after its latency, also if its process has ended by then. It does not use the simulated network, so a
//! partition of the hosts leaves the store reachable.

use crate::alarm::{Alarm, lock};
use crate::effects::{EffectCounters, FaultId};
use crate::process::HostId;
use crate::seed::{DurationRange, below};
use crate::timers::{Action, Timers};
use crate::trace::Trace;
use broker_env::Completer;
use broker_types::lean::LeanMap;
use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// The time of a request without a fault.
const LATENCY: DurationRange = DurationRange::millis(5, 40);

/// What goes wrong with the requests of one host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StoreFault {
    /// Each takes this much longer.
    Slow(DurationRange),
    /// They wait until the fault ends.
    Stall,
    /// They are refused.
    Outage,
    /// Puts and deletes work, but report a failure.
    FalseErrors,
    /// Puts report a failure, and land when the fault ends.
    LatePuts,
    /// Reads end early.
    Cut,
    /// One bit of each read is flipped.
    Rot,
    /// Reads find no object.
    Missing,
    /// They reach another store, which only this host has: a share that is not mounted, or a mistyped prefix.
    Elsewhere,
}

pub(crate) enum Request {
    /// Without bytes, it is a delete. Without a completer, it has had its answer.
    Write(String, Option<Bytes>, Option<Completer<()>>),
    Read(String, Range<u64>, Completer<Bytes>),
}

pub(crate) struct Store {
    alarm: Arc<Alarm>,
    events: Arc<Timers>,
    effects: Arc<Mutex<EffectCounters>>,
    trace: Trace,
    state: Mutex<State>,
}

struct State {
    objects: LeanMap<String, Bytes>,
    /// See [`StoreFault::Elsewhere`].
    elsewhere: LeanMap<HostId, LeanMap<String, Bytes>>,
    /// Each with the requests that wait for its end.
    faults: LeanMap<FaultId, (HostId, StoreFault, Vec<Request>)>,
    chance: ChaCha8Rng,
}

impl Store {
    pub(crate) fn new(
        alarm: Arc<Alarm>,
        events: Arc<Timers>,
        effects: Arc<Mutex<EffectCounters>>,
        trace: Trace,
        chance: ChaCha8Rng,
    ) -> Arc<Self> {
        let state =
            Mutex::new(State { objects: LeanMap::new(), elsewhere: LeanMap::new(), faults: LeanMap::new(), chance });
        Arc::new(Store { alarm, events, effects, trace, state })
    }

    pub(crate) fn objects(&self, prefix: &str) -> BTreeMap<String, Bytes> {
        let state = lock(&self.state);
        let named = state.objects.range(prefix.to_owned()..).take_while(|(name, _)| name.starts_with(prefix));
        named.map(|(name, bytes)| (name.clone(), bytes.clone())).collect()
    }

    pub(crate) fn install(&self, id: FaultId, host: HostId, fault: StoreFault) {
        lock(&self.state).faults.insert(id, (host, fault, Vec::new()));
    }

    pub(crate) fn remove(self: &Arc<Self>, id: FaultId) {
        let Some((host, _, held)) = lock(&self.state).faults.remove(&id) else { return };
        held.into_iter().for_each(|request| self.send(host, request));
    }

    pub(crate) fn send(self: &Arc<Self>, host: HostId, request: Request) {
        let mut state = lock(&self.state);
        let State { faults, chance, .. } = &mut *state;
        let mut latency = LATENCY.draw(chance);
        for (id, (of, fault, _)) in faults {
            if let (true, StoreFault::Slow(more)) = (*of == host, fault) {
                latency += more.draw(chance);
                lock(&self.effects).count(*id, "requests-slowed", 1);
            }
        }
        drop(state);
        let store = Arc::downgrade(self);
        let arrive = move || _ = store.upgrade().map(|store| store.serve(host, request));
        self.events.add((self.alarm.now() + latency).0, Action::Run(Box::new(arrive)));
    }

    fn serve(&self, host: HostId, request: Request) {
        if let Some(fault) = self.hit(host, StoreFault::Stall, "requests-stalled") {
            return self.hold(fault, request);
        }
        let refusal =
            self.hit(host, StoreFault::Outage, "requests-refused").map(|_| ErrorKind::PermissionDenied.into());
        match request {
            Request::Read(name, range, completer) => {
                completer.complete(refusal.map_or_else(|| self.read(host, &name, range), Err));
            }
            Request::Write(name, bytes, completer) => {
                let result = refusal.map_or_else(|| self.write(host, name, bytes), Err);
                if let Some(completer) = completer {
                    completer.complete(result);
                }
            }
        }
    }

    fn write(&self, host: HostId, name: String, bytes: Option<Bytes>) -> io::Result<()> {
        if let Some(fault) = bytes.as_ref().and_then(|_| self.hit(host, StoreFault::LatePuts, "puts-held")) {
            self.hold(fault, Request::Write(name, bytes, None));
            return Err(ErrorKind::TimedOut.into());
        }
        for part in [name.as_bytes(), bytes.as_deref().unwrap_or_default()] {
            self.trace.absorb(self.alarm.now(), part);
        }
        self.with_objects(host, |objects| match bytes {
            Some(bytes) => objects.insert(name, bytes),
            None => objects.remove(&name),
        });
        self.hit(host, StoreFault::FalseErrors, "answers-lost")
            .map_or(Ok(()), |_| Err(ErrorKind::ConnectionReset.into()))
    }

    fn read(&self, host: HostId, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let object = self.with_objects(host, |objects| objects.get(name).cloned());
        let object = object
            .filter(|_| self.hit(host, StoreFault::Missing, "objects-missed").is_none())
            .ok_or(ErrorKind::NotFound)?;
        // As S3 does.
        let range = Some(range.start as usize..object.len().min(range.end as usize)).filter(|range| !range.is_empty());
        let mut bytes = object.slice(range.ok_or(ErrorKind::InvalidInput)?);
        let draw = |end: usize| below(&mut lock(&self.state).chance, end as u64) as usize;
        if self.hit(host, StoreFault::Rot, "bits-flipped").is_some() {
            let mut changed = bytes.to_vec();
            changed[draw(bytes.len())] ^= 1 << draw(8);
            bytes = changed.into();
        }
        if self.hit(host, StoreFault::Cut, "reads-cut").is_some() {
            bytes.truncate(draw(bytes.len()));
        }
        Ok(bytes)
    }

    fn with_objects<T>(&self, host: HostId, act: impl FnOnce(&mut LeanMap<String, Bytes>) -> T) -> T {
        let is_elsewhere = self.hit(host, StoreFault::Elsewhere, "requests-misdirected").is_some();
        let state = &mut *lock(&self.state);
        act(if is_elsewhere { state.elsewhere.entry(host).or_default() } else { &mut state.objects })
    }

    /// Counts an effect, if the host has this fault.
    fn hit(&self, host: HostId, wanted: StoreFault, effect: &'static str) -> Option<FaultId> {
        let id = *lock(&self.state).faults.iter().find(|(_, (of, fault, _))| (*of, *fault) == (host, wanted))?.0;
        lock(&self.effects).count(id, effect, 1);
        Some(id)
    }

    fn hold(&self, fault: FaultId, request: Request) {
        lock(&self.state).faults.entry(fault).and_modify(|(.., held)| held.push(request));
    }
}
