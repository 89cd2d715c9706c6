//! What descriptors refer to, and when it is ready.

use super::by_id::ById;
use super::state::{Id, Timer};
use super::tree::Source;
use crate::abi::{Errno, POLLERR, POLLHUP, POLLIN, POLLNVAL, POLLOUT, POLLRDHUP};
use crate::protocol::WINDOW;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddrV4};

pub(super) const PIPE_SIZE: u64 = 64 << 10;
/// A write of at most this size to a pipe is not split.
pub(super) const PIPE_ATOM: u64 = 4096;
pub(super) const EDGE_TRIGGERED: u32 = 1 << 31;

/// An open file description.
pub(super) struct Object {
    pub(super) kind: Kind,
    /// The access mode and the status flags.
    pub(super) flags: u64,
    /// Its descriptors in all processes.
    pub(super) users: u32,
    /// Counts the events that trigger an edge.
    pub(super) changes: u64,
    /// The epoll of each watch for it.
    pub(super) epolls: Vec<Id>,
}

pub(super) enum Kind {
    File(File),
    /// `entries` is read at the first listing: names and their `d_type`.
    Folder {
        path: Vec<u8>,
        entries: Option<Vec<(Vec<u8>, u8)>>,
        position: usize,
    },
    Null,
    Zero,
    Random,
    /// Standard output and standard error.
    Output,
    Stream(Box<Stream>),
    Event {
        count: u64,
        is_semaphore: bool,
    },
    Timer {
        clock: u64,
        timer: Option<Timer>,
        count: u64,
    },
    Epoll(Vec<Watch>),
}

pub(super) struct File {
    pub(super) source: Source,
    pub(super) path: Vec<u8>,
    pub(super) position: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Watch {
    pub(super) descriptor: i32,
    pub(super) object: Id,
    pub(super) events: u32,
    pub(super) data: u64,
    /// The object's changes at the last report.
    pub(super) seen: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    PipeReader,
    PipeWriter,
    Unix,
    Tcp,
    /// It can be connected, which resolvers do to find their own address. Nothing that it sends arrives.
    Udp,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Fresh,
    Connecting,
    Open,
    Listening,
    Broken,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Peer {
    None,
    Local(Id),
    /// A connection of the world, with the stream's own id. `unsent` is in the send buffer; `consumed` is not yet reported.
    World {
        unsent: u64,
        consumed: u64,
    },
}

/// An end of a pipe, or a socket.
#[derive(Clone)]
pub(super) struct Stream {
    pub(super) family: Family,
    pub(super) state: State,
    pub(super) peer: Peer,
    pub(super) input: VecDeque<u8>,
    /// Connections that are not accepted yet.
    pub(super) backlog: VecDeque<Id>,
    /// No more input will come.
    pub(super) has_ended: bool,
    /// It may not write any more.
    pub(super) is_shut: bool,
    pub(super) error: Option<Errno>,
    pub(super) local: SocketAddrV4,
    pub(super) remote: SocketAddrV4,
    /// By level and name.
    pub(super) options: BTreeMap<(i32, i32), Vec<u8>>,
}

impl Stream {
    pub(super) fn new(family: Family, state: State) -> Box<Self> {
        let nowhere = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);
        Box::new(Stream {
            family,
            state,
            peer: Peer::None,
            input: VecDeque::new(),
            backlog: VecDeque::new(),
            has_ended: false,
            is_shut: false,
            error: None,
            local: nowhere,
            remote: nowhere,
            options: BTreeMap::new(),
        })
    }
}

#[derive(Default)]
pub(super) struct Objects {
    all: ById<Object>,
    last_id: Id,
    pub(super) last_port: u16,
    /// Those that may have become ready since the scheduler last looked.
    changed: Vec<Id>,
}

impl Objects {
    /// The object has no descriptor yet. The world chooses the ids of incoming connections.
    pub(super) fn add(&mut self, id: Option<Id>, kind: Kind, flags: u64) -> Id {
        self.last_id += 1;
        let id = id.unwrap_or(self.last_id);
        self.all.insert(id, Object { kind, flags, users: 0, changes: 0, epolls: Vec::new() });
        id
    }

    pub(super) fn all_mut(&mut self) -> impl Iterator<Item = &mut Object> {
        self.all.values_mut()
    }

    pub(super) fn remove(&mut self, id: Id) -> Object {
        let object = self.all.remove(id).expect("the object was removed before");
        for epoll in &object.epolls {
            if let Kind::Epoll(watches) = &mut self.get(*epoll).kind {
                watches.retain(|watch| watch.object != id);
            }
        }
        if let Kind::Epoll(watches) = &object.kind {
            watches.iter().for_each(|watch| self.get(watch.object).epolls.retain(|epoll| *epoll != id));
        }
        self.changed.push(id);
        object
    }

    pub(super) fn get(&mut self, id: Id) -> &mut Object {
        self.all.get_mut(id).expect("a descriptor has no object")
    }

    pub(super) fn timers(&self) -> Vec<Id> {
        self.all.iter().filter(|(_, object)| matches!(object.kind, Kind::Timer { .. })).map(|(id, _)| *id).collect()
    }

    pub(super) fn streams(&self) -> impl Iterator<Item = (Id, &Stream)> {
        self.all.iter().filter_map(
            |(id, object)| if let Kind::Stream(stream) = &object.kind { Some((*id, &**stream)) } else { None },
        )
    }

    pub(super) fn find_stream(&mut self, id: Id) -> Option<&mut Stream> {
        if let Kind::Stream(stream) = &mut self.all.get_mut(id)?.kind { Some(stream) } else { None }
    }

    pub(super) fn stream(&mut self, id: Id) -> &mut Stream {
        self.find_stream(id).expect("the object is not a stream")
    }

    pub(super) fn changed(&mut self, id: Id) {
        if let Some(object) = self.all.get_mut(id) {
            object.changes += 1;
            self.changed.push(id);
        }
    }

    /// Also returns the epolls that watch a changed object.
    pub(super) fn pop_changed(&mut self) -> Option<Id> {
        let id = self.changed.pop()?;
        self.changed.extend(self.all.get(id).iter().flat_map(|object| &object.epolls));
        Some(id)
    }

    /// The bytes that a stream takes without waiting.
    pub(super) fn room(&self, id: Id) -> u64 {
        let stream = |id| {
            if let Some(Object { kind: Kind::Stream(stream), .. }) = self.all.get(id) { Some(stream) } else { None }
        };
        let Some(own) = stream(id) else { return 0 };
        let size = if own.family == Family::PipeWriter { PIPE_SIZE } else { WINDOW };
        match own.peer {
            Peer::None => size,
            Peer::Local(peer) => size.saturating_sub(stream(peer).map_or(0, |peer| peer.input.len() as u64)),
            Peer::World { unsent, .. } => size.saturating_sub(unsent),
        }
    }

    /// The events of a watch that `epoll_wait` would report.
    pub(super) fn events_of(&self, watch: &Watch) -> u32 {
        let is_seen = watch.events & EDGE_TRIGGERED != 0 && watch.seen == Some(self.all[&watch.object].changes);
        if is_seen { 0 } else { self.readiness(watch.object) & watch.events }
    }

    pub(super) fn readiness(&self, id: Id) -> u32 {
        let when = |condition: bool, events: u32| if condition { events } else { 0 };
        let Some(object) = self.all.get(id) else { return POLLNVAL };
        let stream = match &object.kind {
            Kind::Stream(stream) => stream,
            Kind::Event { count, .. } => return POLLOUT | when(*count > 0, POLLIN),
            Kind::Timer { count, .. } => return when(*count > 0, POLLIN),
            Kind::Epoll(watches) => return when(watches.iter().any(|watch| self.events_of(watch) != 0), POLLIN),
            Kind::Output => return POLLOUT,
            _ => return POLLIN | POLLOUT,
        };
        let input = when(!stream.input.is_empty() || !stream.backlog.is_empty(), POLLIN);
        match (stream.family, stream.state) {
            (Family::PipeReader, _) => input | when(stream.has_ended, POLLHUP),
            (Family::PipeWriter, _) => {
                when(self.room(id) >= PIPE_ATOM, POLLOUT) | when(stream.peer == Peer::None, POLLERR)
            }
            (Family::Udp, _) => POLLOUT,
            (_, State::Fresh) => POLLOUT | POLLHUP,
            (_, State::Connecting | State::Listening) => input,
            (_, State::Open) => {
                let output = when(stream.is_shut || self.room(id) >= WINDOW / 3, POLLOUT);
                input | output | when(stream.has_ended, POLLIN | POLLRDHUP | when(stream.is_shut, POLLHUP))
            }
            (_, State::Broken) => POLLIN | POLLOUT | POLLHUP | POLLRDHUP | when(stream.error.is_some(), POLLERR),
        }
    }
}
