//! Ports that must be known before a node starts, or stay the same when it restarts.

use std::net::Ipv4Addr;
use tokio::net::TcpSocket;

/// A socket that is bound but does not listen. A node can listen on its port, and the kernel assigns it to nobody else.
pub struct Reserved(TcpSocket);

impl Reserved {
    /// Reserves `port`, or any port for 0. `None` if it is in use.
    pub fn new(port: u16) -> Option<Reserved> {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::UNSPECIFIED, port).into()).ok()?;
        // Only after the bind, so that two tests cannot reserve the same port.
        socket.set_reuseaddr(true).unwrap();
        Some(Reserved(socket))
    }

    pub fn port(&self) -> u16 {
        self.0.local_addr().unwrap().port()
    }
}
