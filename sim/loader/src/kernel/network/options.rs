//! The options of sockets.

use crate::kernel::prelude::*;

/// The level and the name of an option.
pub(super) type Key = (u32, u32);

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

pub(super) fn find(key: Key) -> Option<Value> {
    SIMULATED.iter().chain(HINTS).find(|(known, ..)| *known == key).map(|(.., value)| *value)
}

#[derive(Clone, Default)]
pub(crate) struct Options {
    /// Timeouts are nanoseconds.
    pub(super) values: BTreeMap<Key, u64>,
    /// A close resets the connection.
    pub(crate) aborts: bool,
}

impl Options {
    pub(super) fn get(&self, key: Key) -> u64 {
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
