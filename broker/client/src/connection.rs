//! Connections to the nodes.
//!
//! A [`Lane`] is one user of connections: a producer, a consumer, or the client's own metadata and admin requests. Each
//! has its own connections, because a broker answers the requests of a connection strictly in order: a fetch that waits
//! for data would delay a produce request behind it.
//!
//! A [`Link`] is a connection to one node that is reopened when it fails. One task for each connection opens it, does
//! the ApiVersions handshake (KIP-35, KIP-511), reads and decodes responses, and checks timeouts. Requests are written
//! directly by their sender. The task only writes what did not fit into the send buffer. Requests are pipelined and
//! answered in order: an unexpected correlation id ends the connection. As in Kafka's clients, a timeout also ends it,
//! because later responses would only be later still.

use crate::backoff::Backoff;
use crate::exchange::{Exchange, ExchangeListener, Limits, ResponseListener};
use crate::features::Features;
use crate::metadata_cache::NodeAddress;
use crate::signal::{Alarm, Signal, lock};
use broker_env::{Connection, ReadHalf, SharedEnv, WriteHalf};
use broker_types::lean::LeanMap;
use broker_types::observation::WaitEnd;
use broker_types::{ErrorCode, MonoTime, NodeId};
use broker_wire::api_versions::highest_common_version;
use broker_wire::frame::FrameReader;
use broker_wire::messages::{ApiKey, ApiVersionsRequest, ApiVersionsResponse, Request, Response, StrBytes};
use broker_wire::{decode_response, encode_request, produce_request};
use bytes::Bytes;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tracing::debug;

/// The maximum number of requests in flight on one connection.
const PIPELINE: usize = 64;
/// The maximum number of bytes that wait for the send buffer of one connection. Above it, no further request is
/// accepted.
const OUTBOUND: usize = 32 * 1024 * 1024;

/// Why a request has no response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CallError {
    /// The request was not sent: there is no connection.
    NotSent,
    /// The request was not sent: the node does not support the API, or no common version of it.
    Unsupported,
    /// The request was sent, and the connection ended before the response.
    Lost,
    /// The request was sent, and TCP gave up on the connection before the response.
    Unreachable,
    /// The request was sent, and the response did not arrive in time.
    TimedOut,
    /// The request was sent, and the timeout of an earlier request closed the connection.
    BehindTimeout,
    /// The request was sent, and the response is malformed.
    Malformed,
}

impl CallError {
    /// Whether the node certainly did not receive the request.
    pub(crate) fn is_definite(self) -> bool {
        matches!(self, CallError::NotSent | CallError::Unsupported)
    }

    /// The Kafka error code that fits best.
    pub(crate) fn code(self) -> ErrorCode {
        match self {
            CallError::NotSent | CallError::Lost | CallError::Unreachable | CallError::BehindTimeout => {
                ErrorCode::NetworkException
            }
            CallError::Unsupported => ErrorCode::UnsupportedVersion,
            CallError::TimedOut => ErrorCode::RequestTimedOut,
            CallError::Malformed => ErrorCode::CorruptMessage,
        }
    }
}

/// A response, or why there is none.
pub(crate) type Answer = Result<Response, CallError>;

/// The settings that all links of a client share.
#[derive(Clone)]
pub(crate) struct LinkConfig {
    pub(crate) env: SharedEnv,
    pub(crate) client_id: StrBytes,
    pub(crate) request_timeout: Duration,
    pub(crate) connection_setup_timeout: Duration,
    pub(crate) reconnect_backoff: Duration,
    pub(crate) reconnect_backoff_max: Duration,
    pub(crate) max_response_bytes: usize,
    pub(crate) exchanges: ExchangeListener,
    pub(crate) features: Features,
    pub(crate) connector: broker_security::Connector,
}

/// The responses for a lane's loop, and the signal that wakes it.
#[derive(Default)]
pub(crate) struct Inbox {
    /// Raised for each response, for each connection that opens or fails, and by other code that has work for the loop.
    pub(crate) signal: Signal,
    /// Limited by the number of requests in flight.
    answers: Mutex<VecDeque<(u64, Answer)>>,
    /// A connection ended or failed to open since the last check.
    went_down: AtomicBool,
}

impl Inbox {
    /// The oldest response.
    pub(crate) fn next(&self) -> Option<(u64, Answer)> {
        lock(&self.answers).pop_front()
    }

    /// Whether a connection ended or failed to open since the last call. The metadata may then be out of date, as in
    /// Kafka's clients. A client that waits for a crashed leader has no other way to notice.
    pub(crate) fn take_went_down(&self) -> bool {
        self.went_down.swap(false, Ordering::SeqCst)
    }

    pub(crate) fn put(&self, token: u64, answer: Answer) {
        lock(&self.answers).push_back((token, answer));
        self.signal.raise();
    }
}

/// The receiver of a response.
pub(crate) enum Reply {
    /// A task that waits for it.
    Waiter(oneshot::Sender<Answer>),
    /// The lane's inbox, with a token that identifies the request.
    Inbox(u64),
    /// There will be no response (produce with acks=0).
    None,
}

/// The connections of one user.
pub(crate) struct Lane {
    config: LinkConfig,
    pub(crate) inbox: Arc<Inbox>,
    links: Mutex<LeanMap<NodeId, Arc<Link>>>,
    backoff: Arc<Mutex<Backoff>>,
}

impl Lane {
    pub(crate) fn new(config: LinkConfig) -> Self {
        let rng = config.env.entropy("client/reconnect");
        let backoff = Backoff::new(config.reconnect_backoff, config.reconnect_backoff_max, rng);
        Lane { config, inbox: Arc::default(), links: Mutex::default(), backoff: Arc::new(Mutex::new(backoff)) }
    }

    /// Returns the link to a node and opens it if necessary. If the node's address changed, a new link replaces the old
    /// one.
    pub(crate) fn link(&self, node: NodeId, address: &NodeAddress) -> Arc<Link> {
        let mut links = lock(&self.links);
        if let Some(link) = links.get(&node) {
            if link.host == address.host && link.port == address.port {
                let link = link.clone();
                drop(links);
                link.open();
                return link;
            }
            link.close();
        }
        let link = Arc::new(Link {
            config: self.config.clone(),
            node,
            host: address.host.clone(),
            port: address.port,
            inbox: self.inbox.clone(),
            backoff: self.backoff.clone(),
            changed: Notify::new(),
            state: Mutex::new(State::Down { failures: 0, retry_at: MonoTime(0) }),
        });
        links.insert(node, link.clone());
        drop(links);
        link.open();
        link
    }

    /// Sends one request and waits until `deadline` for the connection and the response. `make` receives the common
    /// version.
    pub(crate) async fn call(
        &self,
        node: NodeId,
        address: &NodeAddress,
        api: ApiKey,
        deadline: MonoTime,
        make: impl FnOnce(i16) -> Request,
    ) -> Answer {
        self.call_up_to(i16::MAX, node, address, api, deadline, make).await
    }

    /// Like [`Lane::call`], with at most `max_version`.
    pub(crate) async fn call_up_to(
        &self,
        max_version: i16,
        node: NodeId,
        address: &NodeAddress,
        api: ApiKey,
        deadline: MonoTime,
        make: impl FnOnce(i16) -> Request,
    ) -> Answer {
        let env = self.config.env.clone();
        let link = self.link(node, address);
        let up = env.until(deadline, link.until_up()).await;
        if up != Some(true) {
            return Err(CallError::NotSent);
        }
        let version = link.version(api)?.min(max_version);
        let (sender, answer) = oneshot::channel();
        link.send(api, version, &make(version), Reply::Waiter(sender))?;
        match env.until(deadline, answer).await {
            None => Err(CallError::TimedOut),
            Some(answer) => answer.unwrap_or(Err(CallError::Lost)),
        }
    }
}

impl Lane {
    /// Closes all connections. Requests in flight fail. The next request opens a new connection.
    pub(crate) fn disconnect(&self) {
        lock(&self.links).values().for_each(|link| link.report_abandoned());
        self.close();
    }

    fn close(&self) {
        let links = std::mem::take(&mut *lock(&self.links));
        links.values().for_each(|link| link.close());
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        self.close();
    }
}

/// A connection to one node, reopened when it fails.
pub(crate) struct Link {
    config: LinkConfig,
    pub(crate) node: NodeId,
    host: String,
    port: u16,
    inbox: Arc<Inbox>,
    backoff: Arc<Mutex<Backoff>>,
    /// Notified when the link opens or fails.
    changed: Notify,
    state: Mutex<State>,
}

enum State {
    Down { failures: u32, retry_at: MonoTime },
    Connecting { failures: u32 },
    Up(Box<Up>),
    Closed,
}

struct Up {
    writer: WriteHalf,
    /// The bytes that did not fit into the send buffer.
    outbound: VecDeque<Bytes>,
    /// The requests without a response, in the order in which they were sent.
    in_flight: VecDeque<InFlight>,
    /// When the oldest of them became the oldest.
    oldest_since: MonoTime,
    next_correlation_id: i32,
    /// The common versions.
    versions: LeanMap<ApiKey, i16>,
    /// Wakes the link's task.
    task: Waker,
    /// A write failed or the link was closed. The task then ends the connection.
    broken: bool,
}

struct InFlight {
    correlation_id: i32,
    api: ApiKey,
    version: i16,
    deadline: MonoTime,
    reply: Reply,
    /// For the listener.
    limits: Option<Limits>,
    listener: Option<ResponseListener>,
}

/// Whether a link can be used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Readiness {
    /// Requests can be sent.
    Up,
    /// The inbox's signal will report the result.
    Connecting,
    /// The link can be opened again at this time.
    DownUntil(MonoTime),
}

impl Link {
    /// Starts to connect, unless the link is open, connecting, or waiting for its backoff.
    fn open(self: &Arc<Self>) {
        let mut state = lock(&self.state);
        let State::Down { failures, retry_at } = *state else { return };
        if self.config.env.mono() < retry_at {
            return;
        }
        *state = State::Connecting { failures };
        drop(state);
        let link = self.clone();
        self.config.env.go("client connection", async move { link.run().await });
    }

    pub(crate) fn readiness(&self) -> Readiness {
        match &*lock(&self.state) {
            State::Up(up) if !up.broken => Readiness::Up,
            State::Up(_) | State::Connecting { .. } => Readiness::Connecting,
            State::Down { retry_at, .. } => Readiness::DownUntil(*retry_at),
            State::Closed => Readiness::DownUntil(MonoTime::NEVER),
        }
    }

    /// Waits until the link is open. Returns `false` if an attempt failed.
    async fn until_up(self: &Arc<Self>) -> bool {
        loop {
            let changed = self.changed.notified();
            let mut changed = std::pin::pin!(changed);
            changed.as_mut().enable();
            match self.readiness() {
                Readiness::Up => return true,
                Readiness::DownUntil(_) => return false,
                Readiness::Connecting => changed.await,
            }
        }
    }

    /// The highest common version of `api`.
    pub(crate) fn version(&self, api: ApiKey) -> Result<i16, CallError> {
        match &*lock(&self.state) {
            State::Up(up) => up.versions.get(&api).copied().ok_or(CallError::Unsupported),
            _ => Err(CallError::NotSent),
        }
    }

    /// Sends a request. After `Ok`, there is exactly one reply, unless it is [`Reply::None`].
    pub(crate) fn send(&self, api: ApiKey, version: i16, request: &Request, reply: Reply) -> Result<(), CallError> {
        let mut state = lock(&self.state);
        self.config.exchanges.sending(request);
        let State::Up(up) = &mut *state else { return Err(CallError::NotSent) };
        let waiting: usize = up.outbound.iter().map(Bytes::len).sum();
        if up.broken || up.in_flight.len() >= PIPELINE || waiting > OUTBOUND {
            return Err(CallError::NotSent);
        }
        let correlation_id = up.next_correlation_id;
        let encoded = match request {
            Request::Produce(produce) => {
                produce_request::encode(version, correlation_id, Some(&self.config.client_id), produce)
                    .map(|buffers| up.outbound.extend(buffers))
            }
            other => encode_request(version, correlation_id, Some(&self.config.client_id), other)
                .map(|frame| up.outbound.push_back(frame)),
        };
        if let Err(error) = encoded {
            debug!(%error, "request cannot be encoded");
            return Err(CallError::Unsupported);
        }
        up.next_correlation_id = correlation_id.wrapping_add(1) & i32::MAX;
        if !matches!(reply, Reply::None) {
            let now = self.config.env.mono();
            let (deadline, limits) = (now + self.config.request_timeout, self.config.exchanges.limits(request));
            if up.in_flight.is_empty() {
                up.oldest_since = now;
            }
            let listener = self.config.exchanges.calling(self.node, request);
            up.in_flight.push_back(InFlight { correlation_id, api, version, deadline, reply, limits, listener });
        }
        up.flush();
        Ok(())
    }

    /// Reports to their listeners that the requests in flight get no response.
    fn report_abandoned(&self) {
        if let State::Up(up) = &mut *lock(&self.state) {
            up.in_flight
                .iter_mut()
                .filter_map(|waiting| waiting.listener.take())
                .for_each(|listener| listener(Err(WaitEnd::Closed)));
        }
    }

    /// Ends the connection for good.
    fn close(&self) {
        let before = std::mem::replace(&mut *lock(&self.state), State::Closed);
        if let State::Up(mut up) = before {
            let waker = up.task.clone();
            self.answer_all(up.in_flight.drain(..).collect(), CallError::Lost);
            drop(up);
            waker.wake();
        }
        self.changed.notify_waiters();
    }

    async fn run(self: Arc<Self>) {
        let env = self.config.env.clone();
        let deadline = env.mono() + self.config.connection_setup_timeout;
        let opened = env.until(deadline, self.connect_and_agree()).await.flatten();

        let Some((reader, frames, writer, versions)) = opened else {
            self.went_down(true);
            return;
        };
        let task = std::future::poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        {
            let mut state = lock(&self.state);
            if matches!(*state, State::Closed) {
                return;
            }
            *state = State::Up(Box::new(Up {
                writer,
                outbound: VecDeque::new(),
                in_flight: VecDeque::new(),
                oldest_since: env.mono(),
                next_correlation_id: 1,
                versions,
                task,
                broken: false,
            }));
        }
        debug!(node = %self.node, "connected");
        self.changed.notify_waiters();
        self.inbox.signal.raise();
        let error = self.serve(reader, frames).await;
        debug!(node = %self.node, ?error, "disconnected");
        let before = {
            let mut state = lock(&self.state);
            if matches!(*state, State::Closed) {
                return;
            }
            std::mem::replace(&mut *state, State::Connecting { failures: 0 })
        };
        self.went_down(false);
        if let State::Up(up) = before {
            let now = env.mono();
            if error == CallError::TimedOut
                && let Some(limits) = up.in_flight.front().and_then(|oldest| oldest.limits)
            {
                self.report(limits, None, now.since(up.oldest_since));
            }
            for waiting in up.in_flight {
                let why = match error {
                    CallError::TimedOut if waiting.deadline <= now => error,
                    CallError::TimedOut => CallError::BehindTimeout,
                    CallError::Unreachable => error,
                    _ => CallError::Lost,
                };
                if let Some(listener) = waiting.listener {
                    listener(Err(why.wait_end(self.config.request_timeout)));
                }
                self.answer(waiting.reply, Err(why));
            }
        }
    }

    /// Closes the link until the backoff is over.
    fn went_down(&self, failed_to_open: bool) {
        {
            let mut state = lock(&self.state);
            let State::Connecting { failures } = *state else { return };
            let retry_at = self.config.env.mono() + lock(&self.backoff).delay(failures);
            *state = State::Down { failures: if failed_to_open { failures.saturating_add(1) } else { 0 }, retry_at };
        }
        self.changed.notify_waiters();
        self.inbox.went_down.store(true, Ordering::SeqCst);
        self.inbox.signal.raise();
    }

    async fn connect_and_agree(&self) -> Option<(ReadHalf, FrameReader, WriteHalf, LeanMap<ApiKey, i16>)> {
        let connected = self.config.connector.connect(&*self.config.env, &self.host, self.port).await;
        let Connection { mut reader, mut writer, .. } = match connected {
            Ok((connection, _)) => connection,
            Err(error) => {
                debug!(node = %self.node, %error, "connection failed");
                return None;
            }
        };
        let mut frames = FrameReader::new(self.config.max_response_bytes);
        let mut version = ApiKey::ApiVersions.versions().max;
        // The first response may only report the supported version. The second attempt is the last.
        for _ in 0..2 {
            let bytes = encode_request(version, 0, Some(&self.config.client_id), &api_versions_request()).ok()?;
            writer.write(bytes).await.ok()?;
            let frame = loop {
                match frames.next_frame() {
                    Ok(Some(frame)) => break frame,
                    Ok(None) => {}
                    Err(_) => return None,
                }
                if reader.read(frames.room()).await.ok()? == 0 {
                    return None;
                }
            };
            let answer = read_api_versions(version, frame)?;
            match ErrorCode::from_code(answer.error_code) {
                Some(ErrorCode::None) => {
                    self.config.features.update(&answer);
                    return Some((reader, frames, writer, agree(&answer)));
                }
                Some(ErrorCode::UnsupportedVersion) if version > 0 => {
                    version = highest_common_version(ApiKey::ApiVersions, &answer).unwrap_or(0);
                }
                _ => return None,
            }
        }
        None
    }

    /// Reads responses until the connection ends. Returns the reason.
    async fn serve(&self, mut reader: ReadHalf, mut frames: FrameReader) -> CallError {
        let env = self.config.env.clone();
        let mut alarm = Alarm::new(&*env);
        alarm.set(env.mono() + self.config.request_timeout);
        std::future::poll_fn(|cx| {
            loop {
                loop {
                    match frames.next_frame() {
                        Ok(None) => break,
                        Ok(Some(frame)) => {
                            if let Err(error) = self.take_answer(frame) {
                                return Poll::Ready(error);
                            }
                        }
                        Err(_) => return Poll::Ready(CallError::Malformed),
                    }
                }
                match reader.0.poll_read(cx, frames.room()) {
                    Poll::Ready(Err(error)) if error.kind() == std::io::ErrorKind::TimedOut => {
                        return Poll::Ready(CallError::Unreachable);
                    }
                    Poll::Ready(Ok(0) | Err(_)) => return Poll::Ready(CallError::Lost),
                    Poll::Ready(Ok(_)) => {}
                    Poll::Pending => break,
                }
            }
            let mut state = lock(&self.state);
            let State::Up(up) = &mut *state else { return Poll::Ready(CallError::Lost) };
            up.task.clone_from(cx.waker());
            up.flush();
            if up.broken {
                return Poll::Ready(CallError::Lost);
            }
            // All requests have the same timeout, so that the alarm is never later than the deadline of the oldest.
            // Without requests it fires once in that time.
            while alarm.poll_fired(cx).is_ready() {
                let now = env.mono();
                let next = up.in_flight.front().map_or(now + self.config.request_timeout, |first| first.deadline);
                if next <= now {
                    return Poll::Ready(CallError::TimedOut);
                }
                alarm.set(next);
            }
            Poll::Pending
        })
        .await
    }

    /// Decodes one response and passes it to its receiver.
    fn take_answer(&self, frame: Bytes) -> Result<(), CallError> {
        let (asked, took) = {
            let mut state = lock(&self.state);
            let State::Up(up) = &mut *state else { return Err(CallError::Lost) };
            let now = self.config.env.mono();
            (up.in_flight.pop_front(), now.since(std::mem::replace(&mut up.oldest_since, now)))
        };
        // There is no request for this response.
        let Some(asked) = asked else { return Err(CallError::Malformed) };
        match decode_response(asked.api, asked.version, frame) {
            Ok((correlation_id, response)) if correlation_id == asked.correlation_id => {
                if let Some(limits) = asked.limits {
                    self.report(limits, Some(&response), took);
                }
                if let Some(listener) = asked.listener {
                    listener(Ok(&response));
                }
                self.answer(asked.reply, Ok(response));
                Ok(())
            }
            outcome => {
                debug!(node = %self.node, api = %asked.api, ?outcome, "answer cannot be read");
                self.answer(asked.reply, Err(CallError::Malformed));
                Err(CallError::Malformed)
            }
        }
    }

    fn report(&self, limits: Limits, response: Option<&Response>, took: Duration) {
        self.config.exchanges.report(&Exchange { node: self.node, limits, response, took });
    }

    fn answer(&self, reply: Reply, answer: Answer) {
        match reply {
            Reply::Waiter(waiter) => drop(waiter.send(answer)),
            Reply::Inbox(token) => self.inbox.put(token, answer),
            Reply::None => {}
        }
    }

    fn answer_all(&self, waiting: Vec<InFlight>, error: CallError) {
        for waiting in waiting {
            self.answer(waiting.reply, Err(error));
        }
    }
}

impl Up {
    /// Moves bytes to the send buffer. The task sends the rest when there is space.
    fn flush(&mut self) {
        while !self.outbound.is_empty() && !self.broken {
            let mut cx = Context::from_waker(&self.task);
            match self.writer.0.poll_write(&mut cx, &mut self.outbound) {
                Poll::Ready(Ok(_)) => {
                    while self.outbound.front().is_some_and(Bytes::is_empty) {
                        self.outbound.pop_front();
                    }
                }
                Poll::Ready(Err(_)) => {
                    self.broken = true;
                    self.task.wake_by_ref();
                }
                Poll::Pending => return,
            }
        }
    }
}

/// The request for the versions and features of a broker.
pub(crate) fn api_versions_request() -> Request {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("kafka-trial"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
    Request::ApiVersions(request)
}

/// Decodes an ApiVersions response. It has version 0 if the broker does not support our version (KIP-511).
fn read_api_versions(version: i16, frame: Bytes) -> Option<ApiVersionsResponse> {
    let error: [u8; 2] = frame.get(4..6)?.try_into().ok()?;
    let refused = i16::from_be_bytes(error) == ErrorCode::UnsupportedVersion.code();
    match decode_response(ApiKey::ApiVersions, if refused { 0 } else { version }, frame) {
        Ok((_, Response::ApiVersions(answer))) => Some(answer),
        _ => None,
    }
}

pub(crate) fn agree(answer: &ApiVersionsResponse) -> LeanMap<ApiKey, i16> {
    ApiKey::ALL.iter().filter_map(|api| Some((*api, highest_common_version(*api, answer)?))).collect()
}
