//! A capture file of the simulated network, which Wireshark can read.
//!
//! The simulated network has connections, but no packets. Each write becomes one or more TCP segments, without a handshake.

use crate::logs::WriteErrors;
use broker_types::lean::LeanMap;
use sim::{ConnectionId, HostId, Sent};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

/// The largest payload of a segment.
const SEGMENT: usize = 60_000;
/// Ports of clients. Wireshark must not take them for well-known ones.
const FIRST_PORT: u64 = 20_000;

pub(crate) struct Capture {
    path: PathBuf,
    file: BufWriter<File>,
    /// How many bytes each side of a connection has sent: the one that opened it, then the other.
    sent: LeanMap<ConnectionId, [u64; 2]>,
    /// The first error. Nothing is written after it.
    failed: Option<io::Error>,
    errors: WriteErrors,
}

/// The address of a host: 10.0.0.1 for the first.
pub(crate) fn address(host: HostId) -> [u8; 4] {
    let [_, a, b, c] = host.0.wrapping_add(1).to_be_bytes();
    [10, a, b, c]
}

impl Capture {
    pub(crate) fn create(path: &Path, errors: WriteErrors) -> io::Result<Self> {
        let mut file = BufWriter::new(File::create(path)?);
        // pcap 2.4 with nanoseconds; packets begin with their IP header.
        file.write_all(&0xa1b2_3c4d_u32.to_le_bytes())?;
        file.write_all(&[2, 0, 4, 0])?;
        file.write_all(&[0; 8])?;
        file.write_all(&u32::from(u16::MAX).to_le_bytes())?;
        file.write_all(&101_u32.to_le_bytes())?;
        Ok(Capture { path: path.to_owned(), file, sent: LeanMap::new(), failed: None, errors })
    }

    pub(crate) fn add(&mut self, sent: &Sent<'_>) {
        if self.failed.is_none() {
            self.failed = self.write(sent).err();
        }
    }

    fn write(&mut self, sent: &Sent<'_>) -> io::Result<()> {
        let offsets = self.sent.entry(sent.connection).or_default();
        let side = usize::from(!sent.by_initiator);
        let client = u16::try_from(FIRST_PORT + sent.connection.0 % 40_000).unwrap_or(u16::MAX);
        let (from_port, to_port) = if sent.by_initiator { (client, sent.port) } else { (sent.port, client) };
        let nanos = sent.at.0;
        let bytes = sent.bytes.concat();
        for payload in bytes.chunks(SEGMENT) {
            let length = 40 + payload.len();
            let seconds = u32::try_from(nanos / 1_000_000_000).unwrap_or(u32::MAX);
            for field in [seconds, (nanos % 1_000_000_000) as u32, length as u32, length as u32] {
                self.file.write_all(&field.to_le_bytes())?;
            }
            // IP: version and header length, total length, no fragments, time to live, TCP. Wireshark does not expect checksums.
            self.file.write_all(&[0x45, 0])?;
            self.file.write_all(&(length as u16).to_be_bytes())?;
            self.file.write_all(&[0, 0, 0x40, 0, 64, 6, 0, 0])?;
            self.file.write_all(&address(sent.from))?;
            self.file.write_all(&address(sent.to))?;
            // TCP: ports, sequence and acknowledgement numbers, header length, PSH and ACK, window.
            self.file.write_all(&from_port.to_be_bytes())?;
            self.file.write_all(&to_port.to_be_bytes())?;
            self.file.write_all(&(offsets[side] as u32).wrapping_add(1).to_be_bytes())?;
            self.file.write_all(&(offsets[1 - side] as u32).wrapping_add(1).to_be_bytes())?;
            self.file.write_all(&[0x50, 0x18, 0xff, 0xff, 0, 0, 0, 0])?;
            self.file.write_all(payload)?;
            offsets[side] += payload.len() as u64;
        }
        Ok(())
    }

    pub(crate) fn close(&mut self, connection: ConnectionId) {
        self.sent.remove(&connection);
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        let result = self.failed.take().map_or_else(|| self.file.flush(), Err);
        if let Err(error) = result {
            self.errors.add(&self.path, error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use sim::SimTime;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_full_disk_is_reported_with_the_name_of_the_file() {
        let errors = WriteErrors::default();
        drop(Capture::create("/dev/full".as_ref(), errors.clone()).unwrap());
        assert_eq!(errors.take(), ["cannot write /dev/full: No space left on device (os error 28)"]);
    }

    #[test]
    fn segments_continue_where_the_last_one_ended() {
        let path = tempfile::NamedTempFile::new().unwrap();
        let mut capture = Capture::create(path.path(), WriteErrors::default()).unwrap();
        let bytes = [Bytes::from(vec![7; SEGMENT]), Bytes::from_static(b"rest")];
        for by_initiator in [true, false, true] {
            let (from, to) = if by_initiator { (HostId(0), HostId(1)) } else { (HostId(1), HostId(0)) };
            let (at, connection) = (SimTime::from_secs(3), ConnectionId(5));
            capture.add(&Sent { at, connection, from, to, port: 9092, by_initiator, offset: 0, bytes: &bytes });
        }
        drop(capture);
        let file = std::fs::read(path.path()).unwrap();
        let (mut rest, mut segments) = (&file[24..], Vec::new());
        while let Some((header, after)) = rest.split_at_checked(16) {
            let length = u32::from_le_bytes(header[8..12].try_into().unwrap()) as usize;
            let number = |at: usize| u32::from_be_bytes(after[at..at + 4].try_into().unwrap());
            segments.push((after[15], number(24), number(28), length - 40));
            rest = &after[length..];
        }
        // The sender's address, its sequence number, the acknowledged one, and the payload.
        let expected = [
            (1, 1, 1, SEGMENT),
            (1, 60_001, 1, 4),
            (2, 1, 60_005, SEGMENT),
            (2, 60_001, 60_005, 4),
            (1, 60_005, 60_005, SEGMENT),
            (1, 120_005, 60_005, 4),
        ];
        assert_eq!(segments, expected);
    }
}
