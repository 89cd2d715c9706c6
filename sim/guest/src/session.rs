//! The turns between a guest and its world.

use crate::api::{Delays, End, Failure, Host, Inspector, Limit, Notice, Program, Visit};
use crate::container::HealthCheck;
use crate::disk::Files;
use crate::errno::ENOSPC;
use crate::health::Health;
use crate::network::Sockets;
use crate::paths;
use crate::protocol::{self, Bound, DiskWork, Ending, SharedChange, ToGuest, ToWorld};
use crate::running::Running;
use crate::shared::View;
use crate::shared_start::SharedStart;
use broker_env::{Completion, KeepAlive, SharedEnv, TcpTimeouts};
use broker_types::MonoTime;
use broker_types::lean::LeanSet;
use std::future::poll_fn;
use std::io::ErrorKind;
use std::net::SocketAddrV4;
use std::task::{Context, Poll};
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The host's wall clock has milliseconds, so a smaller change of its distance from the monotonic clock is only rounding.
const WALL_STEP: u64 = 2_000_000;
/// How long the last bytes of a guest that has ended may wait for room in the network.
const LINGER: Duration = Duration::from_secs(1);

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn limit_of(bound: &Bound) -> Limit {
    match bound {
        Bound::Threads => Limit::Threads,
        Bound::Processes => Limit::Processes,
        Bound::OpenFiles => Limit::OpenFiles,
        Bound::Files => Limit::Files,
        Bound::FileBytes => Limit::FileBytes,
        Bound::Output => Limit::Output,
        Bound::Memory => Limit::Memory,
        Bound::Forks => Limit::Forks,
        Bound::FileSize => Limit::FileSize,
        Bound::KernelMemory => Limit::KernelMemory,
    }
}

fn end_of(ending: Ending, program: &Program) -> End {
    End::Failed(match ending {
        Ending::Exited { code } => return End::Exited(code),
        Ending::Signaled { signal } => return End::Signaled(signal),
        Ending::Frozen { errno: 0 } => return End::Frozen,
        Ending::Frozen { errno } => {
            Failure::Machine(format!("cannot write an image: {}", std::io::Error::from_raw_os_error(errno.into())))
        }
        Ending::CannotStart { cause } => Failure::CannotStart(
            program.command.first().map(|name| name.to_string_lossy().into()).unwrap_or_default(),
            text(&cause),
        ),
        Ending::EndlessLoop { thread } => Failure::EndlessLoop(format!(
            "its thread {:?} computed for {} s without a system call",
            text(&thread),
            protocol::MAX_COMPUTING_SECONDS
        )),
        Ending::TooSlow => {
            Failure::EndlessLoop(format!("it computed for {} s within one simulated second", protocol::MAX_SLOWDOWN))
        }
        Ending::Reached { limit } => Failure::Limit(limit_of(&limit)),
        Ending::SharedSocket { path } => Failure::Lacks(format!(
            "{} uses {}, but a socket or a pipe on a shared volume cannot connect two simulated hosts; use TCP",
            program.host.0,
            text(&path)
        )),
    })
}

pub(crate) fn wall_offset(env: &SharedEnv) -> u64 {
    (env.wall().0 as u64).wrapping_mul(1_000_000).wrapping_sub(env.mono().0)
}

pub(crate) struct Session<'a> {
    env: SharedEnv,
    host: &'a mut dyn Host,
    program: &'a Program,
    inspector: Option<Box<dyn Inspector>>,
    health: Health,
    sockets: Sockets,
    files: Files,
    shared: Option<View>,
    /// The messages of the world's next turn.
    news: Vec<ToGuest>,
    /// The answer of the disk, if the guest waits for one in the middle of a call.
    answer: Option<ToGuest>,
    delays: Delays,
    /// Of all bytes that the guest has sent or written, and whether the host has it.
    hash: u64,
    is_digested: bool,
    /// The notices that come from this side.
    notices: LeanSet<Notice>,
    /// The output after which it is frozen.
    pub(crate) last_words: Option<&'a str>,
}

impl<'a> Session<'a> {
    pub(crate) fn new(
        env: SharedEnv,
        program: &'a Program,
        host: &'a mut dyn Host,
        (files, shared): (Files, Option<View>),
        inspector: Option<Box<dyn Inspector>>,
        health_check: Option<HealthCheck>,
    ) -> Self {
        Session {
            health: Health::new(health_check, env.mono()),
            env,
            host,
            program,
            inspector,
            sockets: Sockets::default(),
            files,
            shared,
            answer: None,
            delays: Delays::default(),
            news: Vec::new(),
            hash: 0,
            is_digested: true,
            notices: LeanSet::new(),
            last_words: None,
        }
    }

    fn absorb(&mut self, channel: u64, data: &[u8]) {
        (self.hash, self.is_digested) = (xxh3_64_with_seed(data, self.hash ^ channel), false);
    }

    fn absorb_work(&mut self, work: &DiskWork) {
        if let DiskWork::Write { inode, data, .. } = work {
            self.absorb(u64::from(*inode) << 32, data);
        }
    }

    fn notice(&mut self, notice: Notice) {
        if self.notices.insert(notice.clone()) {
            self.host.notice(notice);
        }
    }

    fn connect(&mut self, id: u32, to: SocketAddrV4) {
        let connection = self.host.connect(to).unwrap_or_else(|| {
            self.notice(Notice::Outside(to.to_string()));
            let kind = if to.ip().is_loopback() { ErrorKind::ConnectionRefused } else { ErrorKind::NetworkUnreachable };
            Completion::ready(Err(kind.into()))
        });
        self.sockets.dial(id, connection);
    }

    async fn apply(&mut self, message: ToWorld) {
        match message {
            ToWorld::Connect { id, address, port } => self.connect(id, SocketAddrV4::new(address.into(), port)),
            // If the host has that port in use, only the guest's own connections reach it.
            ToWorld::Listen { port } => {
                self.sockets.listen(port, self.env.network().listen("", port).await.ok());
                self.notice(Notice::Listens(port));
            }
            ToWorld::Unlisten { port } => self.sockets.listen(port, None),
            ToWorld::Data { id, data } => {
                self.absorb(id.into(), &data);
                self.sockets.send(id, data);
            }
            ToWorld::Finish { id } => self.sockets.finish(id),
            ToWorld::Close { id, resets } => self.sockets.close(id, resets),
            ToWorld::Timeouts { id, idle, interval, probes, unacknowledged } => {
                let [idle, interval] = [idle, interval].map(|seconds| Duration::from_secs(seconds.into()));
                let keep_alive = (!idle.is_zero()).then_some(KeepAlive { idle, interval, probes });
                let unacknowledged = (unacknowledged > 0).then(|| Duration::from_millis(unacknowledged.into()));
                self.sockets.set_timeouts(id, TcpTimeouts { keep_alive, unacknowledged });
            }
            ToWorld::Credit { id, bytes } => self.sockets.credit(id, bytes),
            ToWorld::Output { data } => {
                self.absorb(0, &data);
                self.host.output(&data);
                self.inspector.iter_mut().for_each(|inspector| inspector.output(None, &data));
                if self.last_words.is_some_and(|words| data.starts_with(words.as_bytes())) {
                    self.news.push(ToGuest::Freeze);
                }
            }
            ToWorld::Note { writer, data } => {
                self.absorb(writer.into(), &data);
                self.host.note(writer, &data);
            }
            ToWorld::VisitorOutput { number: number @ Health::FIRST.., data } => self.health.output(number, &data),
            ToWorld::VisitorEnded { number: number @ Health::FIRST.., ending } => {
                self.health.ended(number, end_of(ending, self.program), self.env.mono(), self.host);
            }
            ToWorld::VisitorOutput { number, data } => {
                self.inspector.iter_mut().for_each(|inspector| inspector.output(Some(number), &data));
            }
            ToWorld::VisitorEnded { number, ending } => {
                if let Some(inspector) = &mut self.inspector {
                    inspector.visit_ended(number, end_of(ending, self.program));
                }
            }
            ToWorld::Agent { data } => self.host.agent_reported(&data),
            ToWorld::Disk { work } => {
                self.absorb_work(&work);
                self.answer = Some(self.files.execute(work).await);
                if matches!(self.answer, Some(ToGuest::Done { errno: ENOSPC, .. })) {
                    self.host.lacked_space();
                }
            }
            ToWorld::WriteBack { inode, data, .. } => self.absorb(u64::from(inode) << 32, &data),
            ToWorld::Sync { inode, thread } => {
                self.host.synced(inode);
                self.files.sync(inode, thread);
            }
            ToWorld::Discard { inode } => self.files.discard(inode),
            ToWorld::Absent { feature } => self.host.notice(Notice::Absent(text(&feature))),
            ToWorld::Shared { change: SharedChange::Write { inode, data, .. } } => {
                self.absorb(u64::from(inode) << 32, &data);
            }
            ToWorld::Read { path } => self.host.notice(Notice::Read(paths::path_from(path))),
            ToWorld::Unsupported { call } => self.host.notice(Notice::Unsupported(text(&call))),
            ToWorld::Outside { place } => self.host.notice(Notice::Outside(text(&place))),
            ToWorld::Reached { limit } => self.host.notice(Notice::Limit(limit_of(&limit))),
            ToWorld::Busy { thread } => self.host.notice(Notice::Busy(String::from_utf8_lossy(&thread).into_owned())),
            ToWorld::ForcedSwitch => self.host.notice(Notice::ForcedSwitch),
            ToWorld::End { .. } => self.is_digested = false,
            ToWorld::Report { hash, .. } if !std::mem::replace(&mut self.is_digested, true) => {
                self.host.digest(self.hash ^ hash);
            }
            ToWorld::Report { .. }
            | ToWorld::Keep { .. }
            | ToWorld::Shared { .. }
            | ToWorld::Saved
            | ToWorld::Ask { .. }
            | ToWorld::Call { .. } => {}
        }
    }

    /// Removes the calls from a turn, because its length decides when it takes effect.
    fn report_calls(&mut self, turn: &mut Vec<ToWorld>) {
        let Some(inspector) = &mut self.inspector else { return };
        turn.retain(|message| {
            let ToWorld::Call { now, text: call } = message else { return true };
            inspector.call(now.saturating_sub(self.env.mono().0), &text(call));
            false
        });
    }

    fn poll_news(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.sockets.poll(self.host, cx, &mut self.news);
        self.files.poll(cx, &mut self.news);
        while let Poll::Ready(signal) = self.host.poll_signal(cx) {
            self.news.push(ToGuest::Signal { signal });
        }
        while let Some(Poll::Ready((number, visit))) = self.inspector.as_mut().map(|inspector| inspector.poll_visit(cx))
        {
            self.news.push(match visit {
                Visit::Signal(signal) => ToGuest::SignalHandlers { signal },
                Visit::Shell(line) => ToGuest::Visitor { number, arguments: format!("/bin/sh\0-c\0{line}").into() },
            });
        }
        self.shared.iter().for_each(|view| view.wake_on_news(cx));
        if self.news.is_empty() && !self.has_shared_news() { Poll::Pending } else { Poll::Ready(()) }
    }

    fn has_shared_news(&self) -> bool {
        self.shared.as_ref().is_some_and(View::has_news)
    }

    /// Waits for the world's next turn. It lacks only the time.
    async fn next_turn(&mut self, wake_at: MonoTime) -> Vec<ToGuest> {
        if let Some(answer) = self.answer.take() {
            // What the guest has sent leaves now, but its news wait until the call has ended.
            let _ = poll_fn(|cx| Poll::Ready(self.poll_news(cx))).await;
            return vec![answer];
        }
        let wake_at = self.health.due().map_or(wake_at, |due| due.min(wake_at));
        self.env.clone().until(wake_at, poll_fn(|cx| self.poll_news(cx))).await;

        self.news.extend(self.health.advance(self.env.mono(), self.host));
        let data = self.host.agent_orders();
        self.news.extend((!data.is_empty()).then_some(ToGuest::Orders { data }));
        let delays = self.host.delays();
        if std::mem::replace(&mut self.delays, delays) != delays {
            self.news.push(ToGuest::Delays {
                timers: delays.timers.as_nanos() as u64,
                stalls: delays.stalls.as_nanos() as u64,
                slows_busy_threads: delays.slows_busy_threads.into(),
            });
        }
        std::mem::take(&mut self.news)
    }

    /// Completes what the guest has sent, as Linux does after a process has ended.
    async fn drain(&mut self) {
        self.sockets.close_all();
        let sent = poll_fn(|cx| {
            self.sockets.poll(self.host, cx, &mut self.news);
            if self.sockets.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        });
        self.env.until(self.env.mono() + LINGER, sent).await;
    }

    /// Applies a turn when the world has caught up with the guest's clock. Returns how the guest has ended, if it has.
    async fn take_turn(&mut self, mut turn: Vec<ToWorld>) -> Option<Ending> {
        self.report_calls(&mut turn);
        if let [_, .., ToWorld::Report { now, .. }] = turn[..]
            && now > self.env.mono().0
        {
            self.env.timer(MonoTime(now)).await;
        }
        let mut end = None;
        for message in turn {
            if let ToWorld::End { ending } = &message {
                end = Some(ending.clone());
            }
            self.apply(message).await;
        }
        end
    }

    /// Repeats what a detached guest has done. Its files are on the disk already.
    pub(crate) async fn repeat(&mut self, start: &SharedStart) {
        start.disk_work().iter().for_each(|work| self.absorb_work(work));
        let begun = self.env.mono();
        for turn in start.turns(begun.0) {
            self.take_turn(turn).await;
        }
        self.env.timer(begun + start.duration()).await;
    }

    /// Takes turns with the guest until it ends. `offset` is the distance between its clocks.
    pub(crate) async fn follow(
        &mut self,
        guest: Running,
        mut turn: Vec<ToWorld>,
        mut offset: u64,
    ) -> Result<End, Failure> {
        loop {
            let Some(&ToWorld::Report { now, wake_at, .. }) = turn.last() else {
                return Err(Failure::Lost("its turn has no end".into()));
            };
            if let Some(ending) = self.take_turn(turn).await {
                self.drain().await;
                return Ok(end_of(ending, self.program));
            }

            let mut news = self.next_turn(MonoTime(wake_at.clamp(now, u64::MAX / 4))).await;
            if news.is_empty() && wake_at > now && !self.has_shared_news() {
                self.host.woke_up();
            }
            if wall_offset(&self.env).abs_diff(offset) > WALL_STEP {
                offset = wall_offset(&self.env);
            }
            news.push(ToGuest::Step { now: self.env.mono().0, wall_offset: offset });
            turn = guest.exchange(news).map_err(Failure::Lost)?;
            if self.shared.as_ref().is_some_and(View::is_full) {
                return Err(Failure::Limit(Limit::FileBytes));
            }
        }
    }
}
