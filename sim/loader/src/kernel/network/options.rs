//! The options of sockets.

use super::addresses::{Room, put_part};
use super::sockets::{Peer, Protocol, State};
use crate::kernel::prelude::*;

/// The level and the name of an option.
type Key = (u32, u32);

/// What an option takes.
#[derive(Clone, Copy)]
pub(crate) enum Value {
    Flag,
    /// The first value, and the least and the greatest one.
    Number(u64, u64, u64),
    Buffer,
    Timeout,
    Linger,
}

const ANY: Value = Value::Number(0, 0, u32::MAX as u64);

macro_rules! options {
    ($($level:ident $name:ident $value:expr,)*) => { &[$((($level, $name), stringify!($name), $value)),*] };
}

/// The options that have their effect.
pub(crate) const SIMULATED: &[(Key, &str, Value)] = options! {
    SOL_SOCKET SO_KEEPALIVE Value::Flag,
    SOL_SOCKET SO_LINGER Value::Linger,
    SOL_SOCKET SO_PASSCRED Value::Flag,
    SOL_SOCKET SO_RCVBUF Value::Buffer,
    SOL_SOCKET SO_RCVTIMEO Value::Timeout,
    SOL_SOCKET SO_REUSEADDR Value::Flag,
    SOL_SOCKET SO_REUSEPORT Value::Flag,
    SOL_SOCKET SO_SNDBUF Value::Buffer,
    SOL_SOCKET SO_SNDTIMEO Value::Timeout,
    SOL_IP IP_PKTINFO Value::Flag,
    SOL_TCP TCP_KEEPCNT Value::Number(9, 1, 127),
    SOL_TCP TCP_KEEPIDLE Value::Number(7200, 1, 32_767),
    SOL_TCP TCP_KEEPINTVL Value::Number(75, 1, 32_767),
    SOL_TCP TCP_USER_TIMEOUT Value::Number(0, 0, i32::MAX as u64),
};

/// The options that are only kept.
pub(crate) const HINTS: &[(Key, &str, Value)] = options! {
    SOL_SOCKET SO_BROADCAST Value::Flag,
    SOL_SOCKET SO_DONTROUTE Value::Flag,
    SOL_SOCKET SO_OOBINLINE Value::Flag,
    SOL_SOCKET SO_PRIORITY ANY,
    SOL_IP IP_BIND_ADDRESS_NO_PORT Value::Flag,
    SOL_IP IP_MTU_DISCOVER ANY,
    SOL_IP IP_MULTICAST_ALL Value::Number(1, 0, 1),
    SOL_IP IP_MULTICAST_LOOP Value::Number(1, 0, 1),
    SOL_IP IP_MULTICAST_TTL Value::Number(1, 0, 255),
    SOL_IP IP_RECVERR Value::Flag,
    SOL_IP IP_TOS ANY,
    SOL_IP IP_TTL Value::Number(64, 1, 255),
    SOL_TCP TCP_CORK Value::Flag,
    SOL_TCP TCP_DEFER_ACCEPT ANY,
    SOL_TCP TCP_FASTOPEN ANY,
    SOL_TCP TCP_LINGER2 ANY,
    SOL_TCP TCP_MAXSEG Value::Number(1448, 0, 32_767),
    SOL_TCP TCP_NODELAY Value::Flag,
    SOL_TCP TCP_NOTSENT_LOWAT ANY,
    SOL_TCP TCP_QUICKACK Value::Flag,
    SOL_TCP TCP_SYNCNT Value::Number(6, 1, 127),
};

fn find(key: Key) -> Option<Value> {
    SIMULATED.iter().chain(HINTS).find(|(known, ..)| *known == key).map(|(.., value)| *value)
}

#[derive(Clone, Default)]
pub(crate) struct Options {
    /// Timeouts are nanoseconds.
    values: BTreeMap<Key, u64>,
    /// A close resets the connection.
    pub(crate) aborts: bool,
}

impl Options {
    fn get(&self, key: Key) -> u64 {
        self.values.get(&key).copied().unwrap_or_else(|| match find(key) {
            Some(Value::Number(first, ..)) => first,
            Some(Value::Buffer) => WINDOW,
            _ => 0,
        })
    }

    pub(crate) fn is_on(&self, level: u32, name: u32) -> bool {
        self.values.get(&(level, name)) == Some(&1)
    }

    /// The size of a buffer, if the program has chosen one.
    pub(crate) fn buffer(&self, name: u32) -> Option<u64> {
        self.values.get(&(SOL_SOCKET, name)).copied()
    }

    /// The deadline by `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub(crate) fn deadline(&self, name: u32) -> u64 {
        self.values
            .get(&(SOL_SOCKET, name))
            .filter(|timeout| **timeout > 0)
            .map_or(NEVER, |timeout| clock::now() + timeout)
    }
}

impl Kernel {
    fn kind_of_option(&mut self, protocol: Protocol, (level, name): Key) -> Answer<Value> {
        require(level == SOL_SOCKET || protocol.family() != AF_UNIX, EOPNOTSUPP)?;
        require(level != SOL_IPV6 && (level != SOL_TCP || protocol == Protocol::Tcp), ENOPROTOOPT)?;
        match find((level, name)) {
            Some(kind) => Ok(kind),
            // Java probes this one at its start.
            None if (level, name) == (SOL_SOCKET, SO_INCOMING_NAPI_ID) => {
                self.absent("SO_INCOMING_NAPI_ID", ENOPROTOOPT)
            }
            None => self
                .unsupported(format_args!("setsockopt or getsockopt with option {name} of level {level}"), ENOPROTOOPT),
        }
    }

    pub(crate) fn set_option(&mut self, fd: Fd, key: Key, from: Ptr<u8>, length: i32) -> Answer<()> {
        let (id, socket) = self.socket_of(fd)?;
        let (protocol, bytes) = (socket.protocol, from.bytes(u64::try_from(length).or(Err(EINVAL))?.min(16))?);
        let number = match bytes[..] {
            [byte] if key.0 == SOL_IP => Ok(byte.into()),
            _ => from_bytes::<u32>(&bytes).map(u64::from),
        };
        let value = match self.kind_of_option(protocol, key)? {
            Value::Flag => number?.min(1),
            Value::Number(_, least, greatest) => require((least..=greatest).contains(&number?), EINVAL).and(number)?,
            // Linux doubles the size, for its own headers.
            Value::Buffer => (2 * number?.min(WINDOW)).max(if key.1 == SO_SNDBUF { 4608 } else { 2304 }),
            Value::Timeout => from_bytes::<timeval>(&bytes)?.nanoseconds().or(Err(EDOM))?,
            Value::Linger => {
                let linger { l_onoff, l_linger } = from_bytes(&bytes)?;
                self.objects.socket(id).options.aborts = l_onoff != 0 && l_linger == 0 && protocol == Protocol::Tcp;
                from_bytes(&bytes)?
            }
        };

        self.objects.socket(id).options.values.insert(key, value);
        self.send_timeouts(id);
        Ok(())
    }

    /// The world decides when one of its connections times out.
    pub(crate) fn send_timeouts(&mut self, id: Id) {
        let socket = self.objects.socket(id);
        if socket.state == State::Open && matches!(socket.peer, Peer::World { .. }) {
            let [idle, interval, probes, unacknowledged] = [TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT, TCP_USER_TIMEOUT]
                .map(|name| socket.options.get((SOL_TCP, name)) as u32);
            let idle = when(socket.options.is_on(SOL_SOCKET, SO_KEEPALIVE), idle);
            self.link.send(&ToWorld::Timeouts { id, idle, interval, probes, unacknowledged });
        }
    }

    pub(crate) fn get_option(&mut self, fd: Fd, key: Key, (to, length): Room) -> Answer<()> {
        let (_, socket) = self.socket_of(fd)?;
        let (protocol, value, number) =
            (socket.protocol, socket.options.get(key), |number: u32| bytes_of(&number).to_vec());
        let bytes = match key {
            (SOL_SOCKET, SO_DOMAIN) => number(protocol.family()),
            (SOL_SOCKET, SO_TYPE) => number(protocol.arguments().1),
            (SOL_SOCKET, SO_PROTOCOL) => number(protocol.arguments().2),
            (SOL_SOCKET, SO_ERROR) => number(socket.error.take().map_or(0, |error| error.0.into())),
            (SOL_SOCKET, SO_ACCEPTCONN) => number((socket.state == State::Listening).into()),
            (SOL_SOCKET, SO_RCVLOWAT | SO_SNDLOWAT) => number(1),
            (SOL_SOCKET, SO_PEERCRED) => {
                let pid = when(protocol.family() == AF_UNIX, socket.peer_process);
                let user = if pid == 0 { u32::MAX } else { USER };
                bytes_of(&ucred { pid, uid: user, gid: user }).to_vec()
            }
            (SOL_IP, IP_OPTIONS) if protocol.family() == AF_INET => Vec::new(),
            _ => match self.kind_of_option(protocol, key)? {
                Value::Timeout => bytes_of(&timeval::of(value)).to_vec(),
                Value::Linger => bytes_of(&value).to_vec(),
                _ => number(value as u32),
            },
        };
        length.write(put_part(&bytes, to, length.read()?)? as i32)
    }
}
