//! `getsockopt` and `setsockopt`.

use super::addresses::{Room, put_part};
use super::options::{Key, Value, find};
use super::sockets::{Peer, Protocol, State};
use crate::kernel::prelude::*;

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
                let Credentials { user, group, .. } = self.credentials_of(pid);
                let [uid, gid] = if pid == 0 { [u32::MAX; 2] } else { [user.effective, group.effective] };
                bytes_of(&ucred { pid, uid, gid }).to_vec()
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
