//! The real process of a guest, and the link to it.

use crate::api::Failure;
use crate::inputs::Inputs;
use crate::protocol::{Question, Setup, ToGuest, ToWorld, Wire};
use std::io::{self, Read, Write};
use std::process::{Child, ChildStdin, ChildStdout};

/// The loader splits a long turn, so only a damaged frame is longer.
const MAX_FRAME_BYTES: usize = 64 << 20;
/// The first turn comes in parts of about this size, so that the loader never holds all of it.
const SETUP_PART_BYTES: usize = 256 << 10;

#[cfg(has_guests)]
mod real {

    use std::io::{self, Write};
    use std::os::fd::AsRawFd;
    use std::process::{Child, Command, Stdio};
    use std::sync::OnceLock;

    pub(super) static LOADER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/loader"));

    /// The loader as a file in memory, open for reading only: Linux does not start a file that is open for writing.
    fn loader() -> io::Result<&'static std::fs::File> {
        static FILE: OnceLock<Result<std::fs::File, String>> = OnceLock::new();
        let create = || {
            let mut file = crate::memory_file()?;
            file.write_all(LOADER)?;
            std::fs::File::open(format!("/proc/self/fd/{}", file.as_raw_fd()))
        };
        FILE.get_or_init(|| create().map_err(|error| error.to_string()))
            .as_ref()
            .map_err(|error| io::Error::other(error.clone()))
    }

    /// The link is two pipes, because a turn through a socket takes much more CPU time.
    pub(super) fn start(image: Option<&std::fs::File>) -> io::Result<Child> {
        let mut command = Command::new(format!("/proc/self/fd/{}", loader()?.as_raw_fd()));
        std::os::unix::process::CommandExt::arg0(&mut command, "simulated-guest");
        command.args(image.map(crate::path_of_open)).env_clear();
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    }
}

#[cfg(not(has_guests))]
mod real {
    pub(super) static LOADER: &[u8] = &[];

    pub(super) fn start(_: Option<&std::fs::File>) -> std::io::Result<std::process::Child> {
        Err(std::io::Error::other("they need Linux on x86-64"))
    }
}

/// A hash of the loader and of this machine's CPU. An image can be thawed only where it is the same.
#[must_use]
pub fn image_key() -> u64 {
    let cpu = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let flags = cpu.lines().find(|line| line.starts_with("flags")).unwrap_or_default();
    xxhash_rust::xxh3::xxh3_64(&[real::LOADER, flags.as_bytes()].concat())
}

/// Dropping it ends all processes of the guest.
pub(crate) struct Process {
    supervisor: Child,
    /// `None` once the guest has been stopped.
    link: Option<Link>,
    buffer: Vec<u8>,
    pub(crate) inputs: Inputs,
    /// Whether it has had its first turn.
    has_begun: bool,
    /// The loader opens the image through this descriptor.
    _image: Option<std::fs::File>,
}

struct Link {
    to_guest: ChildStdin,
    from_guest: io::BufReader<ChildStdout>,
}

fn if_open(link: &mut Option<Link>) -> io::Result<&mut Link> {
    link.as_mut().ok_or_else(|| io::ErrorKind::BrokenPipe.into())
}

impl Process {
    /// The loader loads an image that has bytes, and can save into an empty one.
    pub(crate) fn start(image: Option<std::fs::File>, inputs: Inputs) -> Result<Self, Failure> {
        let mut supervisor = real::start(image.as_ref()).map_err(|error| Failure::Machine(error.to_string()))?;
        let link = supervisor.stdin.take().zip(supervisor.stdout.take()).map(|(to_guest, from_guest)| Link {
            to_guest,
            from_guest: io::BufReader::with_capacity(1 << 16, from_guest),
        });
        Ok(Process { supervisor, link, buffer: Vec::new(), inputs, has_begun: false, _image: image })
    }

    /// Sends the world's first turn, or gives a detached guest its host. Returns the guest's next turn.
    pub(crate) fn set_up(&mut self, setup: impl IntoIterator<Item = Setup>) -> Result<Vec<ToWorld>, String> {
        let is_detached = std::mem::replace(&mut self.has_begun, true);
        let sent = if is_detached { self.send(&[ToGuest::Attach]) } else { Ok(()) };
        sent.and_then(|()| self.receive(&mut setup.into_iter().fuse())).map_err(|error| self.cause_of_end(&error))
    }

    /// Gives the turn to the guest, and blocks the whole world until it is back. The error is why the guest has disappeared.
    pub(crate) fn exchange(&mut self, messages: &[ToGuest]) -> Result<Vec<ToWorld>, String> {
        self.send(messages)
            .and_then(|()| self.receive(&mut std::iter::empty()))
            .map_err(|error| self.cause_of_end(&error))
    }

    fn send(&mut self, messages: &[impl Wire]) -> io::Result<()> {
        self.send_frame(|frame| messages.iter().for_each(|message| message.put(frame)))
    }

    fn send_frame(&mut self, fill: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        self.buffer.clear();
        0_u32.put(&mut self.buffer);
        fill(&mut self.buffer);
        let length = u32::try_from(self.buffer.len() - 4).map_err(io::Error::other)?.to_le_bytes();
        self.buffer[..4].copy_from_slice(&length);
        if_open(&mut self.link)?.to_guest.write_all(&self.buffer)
    }

    /// Answers the guest's questions until its turn ends.
    fn receive(&mut self, setup: &mut dyn Iterator<Item = Setup>) -> io::Result<Vec<ToWorld>> {
        let mut turn = Vec::new();
        let mut length = [0; 4];
        while !matches!(turn.last(), Some(ToWorld::Report { .. })) {
            let from_guest = &mut if_open(&mut self.link)?.from_guest;
            from_guest.read_exact(&mut length)?;
            self.buffer.resize((u32::from_le_bytes(length) as usize).min(MAX_FRAME_BYTES), 0);
            from_guest.read_exact(&mut self.buffer)?;
            let mut rest = &self.buffer[..];
            while !rest.is_empty() {
                turn.push(
                    ToWorld::take(&mut rest)
                        .ok_or_else(|| io::Error::other("it has overwritten the loader's memory"))?,
                );
            }

            match turn.pop() {
                Some(ToWorld::Ask { question: Question::Setup }) => self.send_frame(|frame| {
                    while frame.len() < SETUP_PART_BYTES
                        && let Some(message) = setup.next()
                    {
                        message.put(frame);
                    }
                })?,
                Some(ToWorld::Ask { question }) => {
                    let replies = self.inputs.answer(question);
                    self.send(&replies)?;
                }
                other => turn.extend(other),
            }
        }
        Ok(turn)
    }

    /// The guest waits on the link whenever the world runs, so it ends when the link does.
    fn stop(&mut self) -> Option<i32> {
        self.link = None;
        self.supervisor.wait().ok().map(|status| status.code().unwrap_or(128 + 9))
    }

    fn cause_of_end(&mut self, error: &io::Error) -> String {
        let (code, mut text) = (self.stop(), String::new());
        let _ = self.supervisor.stderr.take().map(|errors| errors.take(4096).read_to_string(&mut text));
        match code {
            _ if !text.is_empty() => text,
            Some(code @ 129..) => format!("its real process got signal {}", code - 128),
            _ => error.to_string(),
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.stop();
    }
}
