//! Limits on connections, queued requests, and the bytes of large requests.
//!
//! Broker listeners share one set of limits and controller listeners another, as in Kafka. Clients that exhaust theirs do not
//! affect the quorum.
//!
//! - `max.connections`: further connections wait in the kernel's queue until another one closes. The inter-broker listener is
//!   exempt if there are others. (Kafka then also closes the connection that was idle the longest.)
//! - `max.connections.per.ip`: further connections are closed at once.
//! - `queued.max.requests`: requests that are decoded but not processed by a driver yet. Beyond it, connections do not decode
//!   their next request. Requests that wait for records, replicas or the controller do not count, so long polls do not
//!   block others.
//! - `queued.max.request.bytes`: the announced sizes of frames larger than [`SMALL`], from when that many bytes have arrived
//!   until a driver has processed the request. Beyond it, such frames are not read further. As in Kafka, the last admitted frame
//!   may exceed the limit, and an admitted frame can always complete. Small frames are always read; a connection holds at
//!   most `SMALL` bytes for them.

use crate::config::Settings;
use broker_core::metadata::TopicConfigs;
use broker_types::lean::LeanMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// Frames up to this size do not count against `queued.max.request.bytes`.
pub(crate) const SMALL: usize = 64 << 10;

/// The limits of one kind of listener, and their current use.
pub(crate) struct Admission {
    open: Mutex<Open>,
    /// Notified when a connection closes.
    left: Notify,
    /// `queued.max.requests` minus those in use.
    requests: Arc<Semaphore>,
    /// `queued.max.request.bytes`; `None` for no limit.
    max_bytes: Option<u64>,
    /// The bytes of the admitted large frames.
    bytes: Mutex<u64>,
    /// Notified when `bytes` decreases.
    drained: Notify,
}

#[derive(Default)]
struct Open {
    max_connections: i64,
    max_connections_per_ip: i64,
    /// What the limit of open files leaves for connections.
    descriptors: Option<i64>,
    connections: i64,
    /// Only addresses with a connection.
    by_address: LeanMap<IpAddr, i64>,
}

impl Open {
    fn has_room(&self) -> bool {
        self.connections < self.max_connections && self.descriptors.is_none_or(|most| self.connections < most)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("never held across a panic")
}

impl Admission {
    pub(crate) fn new(settings: &Settings) -> Arc<Self> {
        let requests = usize::try_from(settings.queued_max_requests).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
        Arc::new(Admission {
            open: Mutex::new(Open {
                max_connections: settings.max_connections,
                max_connections_per_ip: settings.max_connections_per_ip,
                ..Open::default()
            }),
            left: Notify::new(),
            requests: Arc::new(Semaphore::new(requests)),
            max_bytes: u64::try_from(settings.queued_max_request_bytes).ok().filter(|bytes| *bytes > 0),
            bytes: Mutex::new(0),
            drained: Notify::new(),
        })
    }

    /// Keeps connections from taking the descriptors that files need.
    pub(crate) fn leave_files(&self, open_files: Option<u32>) {
        lock(&self.open).descriptors = open_files.map(crate::disks::max_connections);
    }

    /// Takes over the limits of connections from this broker's settings. Open connections stay.
    pub(crate) fn configure(&self, configs: TopicConfigs<'_>) {
        let mut open = lock(&self.open);
        let had_room = open.has_room();
        open.max_connections = configs.number("max.connections");
        open.max_connections_per_ip = configs.number("max.connections.per.ip");
        if !had_room {
            self.left.notify_waiters();
        }
    }

    /// Waits until one more connection may be accepted.
    pub(crate) async fn room(&self) {
        loop {
            // Register before checking the limit, so that no notification is lost. All listeners are notified and check again.
            let mut left = std::pin::pin!(self.left.notified());
            left.as_mut().enable();
            if lock(&self.open).has_room() {
                return;
            }
            left.await;
        }
    }

    /// Admits a connection from `address`; `None` if that address has too many.
    pub(crate) fn admit(self: &Arc<Self>, address: IpAddr) -> Option<Place> {
        let mut open = lock(&self.open);
        let here = open.by_address.get(&address).copied().unwrap_or(0);
        if here >= open.max_connections_per_ip {
            return None;
        }
        open.connections += 1;
        open.by_address.insert(address, here + 1);
        Some(Place { admission: self.clone(), address })
    }

    /// Waits until one more request may be decoded.
    pub(crate) async fn turn(&self) -> Turn {
        let permit = match self.requests.clone().try_acquire_owned() {
            Ok(permit) => Some(permit),
            Err(_) => self.requests.clone().acquire_owned().await.ok(),
        };
        Turn { _permit: permit }
    }

    /// Waits until a frame of `len` bytes may be read on.
    pub(crate) async fn bytes(self: &Arc<Self>, len: usize) -> Charge {
        let len = len as u64;
        let Some(max) = self.max_bytes else { return Charge { admission: None, len } };
        loop {
            let mut drained = std::pin::pin!(self.drained.notified());
            drained.as_mut().enable();
            {
                let mut bytes = lock(&self.bytes);
                if *bytes < max {
                    *bytes += len;
                    return Charge { admission: Some(self.clone()), len };
                }
            }
            drained.await;
        }
    }
}

/// An admitted connection. Dropping it frees its place.
pub(crate) struct Place {
    admission: Arc<Admission>,
    address: IpAddr,
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut open = lock(&self.admission.open);
        open.connections -= 1;
        if let Some(here) = open.by_address.get_mut(&self.address) {
            *here -= 1;
            if *here == 0 {
                open.by_address.remove(&self.address);
            }
        }
        drop(open);
        self.admission.left.notify_waiters();
    }
}

/// A request's permit to be decoded. Dropping it lets the next request in.
pub(crate) struct Turn {
    _permit: Option<OwnedSemaphorePermit>,
}

/// The bytes of an admitted large frame. Dropping it frees them.
pub(crate) struct Charge {
    admission: Option<Arc<Admission>>,
    len: u64,
}

impl Drop for Charge {
    fn drop(&mut self) {
        if let Some(admission) = &self.admission {
            *lock(&admission.bytes) -= self.len;
            admission.drained.notify_waiters();
        }
    }
}

/// What a request holds until a driver has processed it.
pub(crate) struct Hold {
    pub(crate) _turn: Turn,
    pub(crate) _charge: Option<Charge>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::Future;
    use std::task::{Context, Poll, Waker};

    fn now<T>(work: impl Future<Output = T>) -> Option<T> {
        match std::pin::pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(value) => Some(value),
            Poll::Pending => None,
        }
    }

    fn admission(change: impl FnOnce(&mut Settings)) -> Arc<Admission> {
        let mut settings = Settings::default();
        change(&mut settings);
        Admission::new(&settings)
    }

    #[test]
    fn an_address_gets_as_many_places_as_it_may_and_gives_them_back() {
        let admission = admission(|settings| settings.max_connections_per_ip = 2);
        let [one, other] = [IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2])];
        let first = admission.admit(one).unwrap();
        let _second = admission.admit(one).unwrap();
        assert!(admission.admit(one).is_none());
        assert!(admission.admit(other).is_some());
        drop(first);
        assert!(admission.admit(one).is_some());
        assert_eq!(lock(&admission.open).by_address.len(), 1);
    }

    #[test]
    fn the_broker_has_room_again_when_a_connection_closes() {
        let admission = admission(|settings| settings.max_connections = 1);
        assert!(now(admission.room()).is_some());
        let place = admission.admit(IpAddr::from([10, 0, 0, 1])).unwrap();
        let mut waiting = Box::pin(admission.room());
        assert!(now(waiting.as_mut()).is_none());
        drop(place);
        assert!(now(waiting).is_some());
    }

    #[test]
    fn requests_take_turns() {
        let admission = admission(|settings| settings.queued_max_requests = 1);
        let turn = now(admission.turn()).unwrap();
        assert!(now(admission.turn()).is_none());
        drop(turn);
        assert!(now(admission.turn()).is_some());
    }

    #[test]
    fn large_frames_come_in_while_the_limit_is_not_reached_and_the_last_may_exceed_it() {
        let admission = admission(|settings| settings.queued_max_request_bytes = 100);
        let first = now(admission.bytes(99)).unwrap();
        let second = now(admission.bytes(1000)).unwrap();
        let mut third = Box::pin(admission.bytes(1));
        assert!(now(third.as_mut()).is_none());
        drop(first);
        assert!(now(third.as_mut()).is_none(), "1000 are still in");
        drop(second);
        assert!(now(third).is_some());
        assert_eq!(*lock(&admission.bytes), 0);
    }
}
