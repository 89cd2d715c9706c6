//! Starts a real server on the loopback interface, and reads it without a runtime.

use futures_util::FutureExt;
use scenarios_stores::{Access, Error, Protocol, Stream, Table};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::pin::Pin;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const NOBODY: u32 = 65534;
const PATIENCE: Duration = Duration::from_secs(240);

pub struct Server {
    protocol: Protocol,
    pub port: u16,
    folder: TempDir,
    process: Option<Child>,
}

impl Server {
    pub fn new(protocol: Protocol) -> Self {
        let folder = tempfile::tempdir().unwrap();
        // PostgreSQL and OpenSearch refuse to run as root.
        if folder.path().metadata().unwrap().uid() == 0 {
            chown(folder.path(), Some(NOBODY), Some(NOBODY)).unwrap();
        }
        Self { protocol, port: listen().1, folder, process: None }
    }

    fn shell(&self, script: &str, port: u16) -> Command {
        let owner = self.folder.path().metadata().unwrap();
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(&self.folder).uid(owner.uid()).gid(owner.gid());
        command.env("PORT", port.to_string()).env("HOME", self.folder.path()).env("LC_ALL", "C.UTF-8");
        command
    }

    /// Runs a script that ends with `exec` of the server, and waits until the server's output contains `ready`.
    pub fn start(&mut self, script: &str, ready: &str) {
        self.stop();
        let path = self.folder.path().join("output");
        let log = File::create(&path).unwrap();
        let mut command = self.shell(script, self.port);
        let process = self.process.insert(command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap());
        let start = Instant::now();
        while let output = fs::read_to_string(&path).unwrap()
            && !output.contains(ready)
        {
            assert!(process.try_wait().unwrap().is_none() && start.elapsed() < PATIENCE, "{output}");
            thread::sleep(Duration::from_millis(50));
        }
    }

    fn stop(&mut self) {
        if let Some(mut process) = self.process.take()
            && process.try_wait().unwrap().is_none()
        {
            self.shell(&format!("kill {}", process.id()), self.port).status().unwrap();
            process.wait().unwrap();
        }
    }

    /// Runs a client that connects once to `$PORT`, and returns the first bytes that it sent.
    pub fn run_client(&self, script: &str, input: &str) -> Vec<u8> {
        let (listener, port) = listen();
        let mut to_server = self.connect();
        let proxy = thread::spawn(move || {
            let (mut from_client, _) = listener.accept().unwrap();
            let mut from_server = to_server.try_clone().unwrap();
            let mut to_client = from_client.try_clone().unwrap();
            thread::spawn(move || io::copy(&mut from_server, &mut to_client));
            let mut sent = Vec::new();
            let mut buffer = [0; 4096];
            while let Ok(count @ 1..) = from_client.read(&mut buffer) {
                to_server.write_all(&buffer[..count]).unwrap();
                sent.extend(&buffer[..count]);
            }
            let _ = to_server.shutdown(Shutdown::Both);
            sent
        });
        let mut client = self.shell(script, port).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        client.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        assert!(client.wait().unwrap().success(), "{script}");

        let mut opening = proxy.join().unwrap();
        opening.truncate(4096);
        assert_eq!(Protocol::recognize(&opening), Some(self.protocol));
        opening
    }

    pub fn connect(&self) -> TcpStream {
        TcpStream::connect(("127.0.0.1", self.port)).unwrap()
    }

    pub fn read(&self, access: &Access) -> Result<Vec<Table>, Error> {
        read(self.protocol, self.port, access).0
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
    }
}

pub fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

/// Returns the result, and all bytes that the reader sent.
pub fn read(protocol: Protocol, port: u16, access: &Access) -> (Result<Vec<Table>, Error>, Vec<u8>) {
    let sent = Arc::new(Mutex::new(Vec::new()));
    let open = || {
        let socket = TcpStream::connect(("127.0.0.1", port))?;
        socket.set_nonblocking(true)?;
        Ok(Box::new(Polled { socket, sent: sent.clone() }) as Box<dyn Stream>)
    };
    let connect = || std::future::ready(open()).boxed();
    // `boxed` also checks that the future is `Send`.
    let mut reading = scenarios_stores::read(protocol, &connect, access).boxed();
    let start = Instant::now();
    loop {
        if let Poll::Ready(result) = reading.poll_unpin(&mut Context::from_waker(Waker::noop())) {
            return (result, sent.lock().unwrap().clone());
        }
        assert!(start.elapsed() < PATIENCE, "the reader is stuck");
        thread::sleep(Duration::from_micros(200));
    }
}

/// A socket that never wakes its task, because `read` polls it in a loop.
struct Polled {
    socket: TcpStream,
    sent: Arc<Mutex<Vec<u8>>>,
}

fn pending_if_blocked<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}

impl AsyncRead for Polled {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        pending_if_blocked(self.socket.read(buffer.initialize_unfilled())).map_ok(|count| buffer.advance(count))
    }
}

impl AsyncWrite for Polled {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        pending_if_blocked(self.socket.write(bytes).inspect(|count| self.sent.lock().unwrap().extend(&bytes[..*count])))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
