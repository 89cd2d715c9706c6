//! `sendmsg` and `recvmsg`, with their control messages.

use super::addresses::put_part;
use super::interfaces::index_of;
use super::messages::{Envelope, Received};
use crate::kernel::prelude::*;

const HEAD: usize = size_of::<cmsghdr>();
const MAX_CONTROL_BYTES: usize = 20_480;
/// The most descriptors in one message.
const MAX_RIGHTS: usize = 253;
const MSG_WAITFORONE: u32 = 0x1_0000;

fn buffers(header: &msghdr) -> Answer<Buffers> {
    require(header.msg_iovlen <= UIO_MAXIOV as usize, EMSGSIZE)?;
    Buffers::many(Ptr::new(header.msg_iov as u64), header.msg_iovlen as u64)
}

/// The control messages for a receiver.
struct Control {
    bytes: Vec<u8>,
    room: usize,
    is_cut: bool,
}

impl Control {
    /// The bytes of data that another message can have. `None` if not even its header fits.
    fn left(&self) -> Option<usize> {
        (self.room - self.bytes.len()).checked_sub(HEAD)
    }

    fn add(&mut self, level: u32, kind: u32, data: &[u8]) {
        self.is_cut |= self.left() < Some(data.len());
        let Some(data) = self.left().map(|left| &data[..left.min(data.len())]) else { return };
        self.bytes.extend(
            [
                bytes_of(&cmsghdr { cmsg_len: HEAD + data.len(), cmsg_level: level as i32, cmsg_type: kind as i32 }),
                data,
            ]
            .concat(),
        );
        self.bytes.resize(self.bytes.len().next_multiple_of(8).min(self.room), 0);
    }
}

impl Kernel {
    pub(crate) fn send_message(&mut self, fd: Fd, header: Ptr<msghdr>, flags: u32) -> Answer {
        let (is_unix, header) = (self.socket_of(fd)?.1.protocol.family() == AF_UNIX, header.read()?);
        require(header.msg_controllen <= MAX_CONTROL_BYTES, ENOBUFS)?;
        let control = memory::read(header.msg_control as u64, header.msg_controllen as u64)?;

        // Such a socket reports a pending error before it looks at the descriptors.
        let socket = self.socket_of(fd)?.1;
        if socket.protocol == super::addresses::Protocol::UnixPackets {
            socket.error.take().map_or(Ok(()), Err)?;
        }

        let (mut rest, mut rights) = (&control[..], Vec::new());
        while let Ok(cmsghdr { cmsg_len, cmsg_level, cmsg_type }) = from_bytes(rest) {
            let data = rest.get(HEAD..cmsg_len).ok_or(EINVAL)?;
            rest = rest.get(cmsg_len.next_multiple_of(8)..).unwrap_or_default();
            match (cmsg_level as u32, cmsg_type as u32) {
                (SOL_SOCKET, SCM_RIGHTS) if is_unix && self.call.done == 0 => {
                    for number in data.as_chunks().0 {
                        rights.push(self.descriptor(Fd(i32::from_le_bytes(*number)))?.object);
                    }
                }
                (SOL_SOCKET, SCM_CREDENTIALS) if is_unix => {
                    let Credentials { user, group, .. } = self.credentials();
                    let own = |ids: [u32; 2]| from_bytes(data) == Ok([self.process_id(), ids[0], ids[1]]);
                    require(own([user.real, group.real]) || own([user.effective, group.effective]), EPERM)?;
                }
                (SOL_SOCKET, SCM_RIGHTS | SCM_CREDENTIALS) | (SOL_IP, IP_TOS | IP_TTL | IP_PKTINFO) => {}
                (level, _) if is_unix => require(level != SOL_SOCKET, EINVAL)?,
                (level, kind) => {
                    return self
                        .unsupported(format_args!("sendmsg with control message {kind} of level {level}"), EINVAL);
                }
            }
        }
        require(rights.len() <= MAX_RIGHTS, EINVAL)?;

        let to = (!header.msg_name.is_null() && header.msg_namelen != 0)
            .then(|| (Ptr::new(header.msg_name as u64), header.msg_namelen as u32));
        self.send_buffers(fd, &buffers(&header)?, flags, Envelope { to, rights })
    }

    pub(crate) fn receive_message(&mut self, fd: Fd, place: Ptr<msghdr>, flags: u32) -> Answer {
        let (id, header) = (self.socket_of(fd)?.0, place.read()?);
        let (count, Received { message, is_cut }) = self.receive(id, &buffers(&header)?, flags)?;

        let Credentials { user, group, .. } = *self.credentials_of(message.sender);
        let room = if header.msg_control.is_null() { 0 } else { header.msg_controllen };
        let (mut control, socket) = (Control { bytes: Vec::new(), room, is_cut: false }, self.objects.socket(id));
        if socket.protocol.family() == AF_UNIX && socket.options.is_on(SOL_SOCKET, SO_PASSCRED) {
            control.add(
                SOL_SOCKET,
                SCM_CREDENTIALS,
                bytes_of(&ucred { pid: message.sender, uid: user.real, gid: group.real }),
            );
        }
        let to = *message.to.internet().ip();
        if !to.is_unspecified() && socket.options.is_on(SOL_IP, IP_PKTINFO) {
            let address = in_addr { s_addr: to.to_bits().to_be() };
            control.add(
                SOL_IP,
                IP_PKTINFO,
                bytes_of(&in_pktinfo { ipi_ifindex: index_of(to) as i32, ipi_spec_dst: address, ipi_addr: address }),
            );
        }
        self.hand_out(message.rights, &mut control, when(flags & MSG_CMSG_CLOEXEC != 0, O_CLOEXEC));

        let address = if header.msg_name.is_null() { Vec::new() } else { self.sender_address(id, &message.from) };
        put_part(&address, Ptr::new(header.msg_name as u64), header.msg_namelen.max(0))?;
        memory::write(if room == 0 { 0 } else { header.msg_control as u64 }, &control.bytes)?;
        place.update(|header| {
            (header.msg_namelen, header.msg_controllen) = (address.len() as i32, control.bytes.len());
            header.msg_flags = when(is_cut, MSG_TRUNC) | when(control.is_cut, MSG_CTRUNC) | flags & MSG_CMSG_CLOEXEC;
        })?;
        Ok(count)
    }

    /// Gives descriptors to the objects that the receiver has room for, and closes the others.
    fn hand_out(&mut self, rights: Vec<Id>, control: &mut Control, flags: u32) {
        let mut numbers = Vec::new();
        for right in rights {
            match self.free_descriptor(0).ok().filter(|_| control.left() >= Some(numbers.len() + size_of::<i32>())) {
                Some(number) => numbers.extend((self.attach(number, right, flags) as i32).to_le_bytes()),
                None => control.is_cut = true,
            }
            self.release(right);
        }
        if !numbers.is_empty() {
            control.add(SOL_SOCKET, SCM_RIGHTS, &numbers);
        }
    }

    /// `sendmmsg` and `recvmmsg`. Only the first message is waited for.
    pub(crate) fn transfer_messages(
        &mut self,
        fd: Fd,
        list: Ptr<mmsghdr>,
        count: u32,
        flags: u32,
        sends: bool,
    ) -> Answer {
        let (count, flags) = (count.min(UIO_MAXIOV).into(), flags & !MSG_WAITFORONE);
        for at in 0..count {
            let (header, flags) = (list.at(at).cast(), flags | when(at > 0, MSG_DONTWAIT));
            match if sends { self.send_message(fd, header, flags) } else { self.receive_message(fd, header, flags) } {
                Ok(length) => list.at(at).update(|entry| entry.msg_len = length as u32)?,
                Err(errno) => return require(at > 0, errno).map(|()| at),
            }
            self.call.done = 0;
        }
        Ok(count)
    }
}
