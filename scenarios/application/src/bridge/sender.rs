//! Sends the HTTP requests of an input. They come from the check's host, which no fault stops.

use crate::ExternalClients;
use crate::input::requests::{Request, Requests};
use broker_env::{Connection, SharedEnv};
use bytes::BytesMut;
use scenarios_runner::phases::Setup;
use scenarios_system::processes::discard_rest;
use scenarios_system::services::member::READY_TIME;
use std::time::Duration;

const RETRY_DELAY: Duration = Duration::from_millis(500);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most bytes that are read for the head of a response.
const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 200;

struct Sender<'a> {
    setup: &'a Setup,
    clients: &'a ExternalClients,
    env: SharedEnv,
}

/// Returns when each request has its response, or has timed out.
pub(super) async fn send(setup: &Setup, clients: &ExternalClients, requests: &Requests) {
    let world = &setup.cluster.world;
    let Some(host) = setup.scene.shared.mailbox(|mailbox| Some(mailbox.instances.last()?.host)) else { return };
    world.start(host);
    let Some(env) = world.env(host) else { return };
    env.sleep(clients.plan.goal.late_start).await;
    while clients.is_system() && !clients.activity().are_services_up {
        env.sleep(RETRY_DELAY).await;
    }

    let sender = Sender { setup, clients, env };
    sender.send_first(&requests.all[0]).await;
    let sender = &sender;
    let others = requests.all.iter().enumerate().skip(1).map(|(index, request)| async move {
        sender.env.sleep(requests.interval * index as u32).await;
        clients.activity().accepted[index] = sender.exchange(index, request).await;
    });
    futures_util::future::join_all(others).await;
    clients.activity().is_feeding = false;
}

impl Sender<'_> {
    /// A service can listen before it works, so the first request is repeated until it succeeds. An attempt that
    /// failed can have had an effect, so a repeated request does not count as accepted.
    async fn send_first(&self, request: &Request) {
        let deadline = self.env.mono() + READY_TIME;
        let mut is_ready = self.exchange(0, request).await;
        self.clients.activity().accepted[0] = is_ready;
        while !is_ready && self.env.mono() < deadline {
            self.env.sleep(4 * RETRY_DELAY).await;
            is_ready = self.exchange(0, request).await;
        }
    }

    /// Returns whether the response had a 2xx status.
    async fn exchange(&self, index: usize, request: &Request) -> bool {
        let failure = match self.connect(index, request).await {
            None => format!("nothing listened on {}:{}", request.host, request.port),
            Some(mut connection) => {
                let now = self.setup.cluster.world.now();
                self.setup.scene.shared.mailbox(|mailbox| *mailbox.first_contact.get_or_insert(now));
                let deadline = self.env.mono() + RESPONSE_TIMEOUT;
                let status = self.env.until(deadline, status(&mut connection, request)).await.flatten();
                // The server must not get a reset while it writes the body.
                self.env.until(self.env.mono() + CONNECT_TIMEOUT, discard_rest(&mut connection.reader)).await;
                match status {
                    Some(200..300) => return true,
                    Some(status) => format!("the response had the status {status}"),
                    None => "no valid response came".to_owned(),
                }
            }
        };
        self.clients.activity().last_refusal = Some(failure);
        false
    }

    /// Waits for a server that is down, because a request that was not sent shows nothing. Instances take turns.
    async fn connect(&self, index: usize, request: &Request) -> Option<Connection> {
        let servers = request.servers(self.clients.members());
        let deadline = self.env.mono() + READY_TIME;
        for (host, port) in servers.iter().cycle().skip(index % servers.len().max(1)) {
            let connecting = self.env.network().connect(host, *port);
            match self.env.until(self.env.mono() + CONNECT_TIMEOUT, connecting).await {
                Some(Ok(connection)) => return Some(connection),
                _ if self.env.mono() >= deadline => break,
                _ => self.env.sleep(RETRY_DELAY).await,
            }
        }
        None
    }
}

/// Sends the request, and returns the status of its final response.
async fn status(connection: &mut Connection, request: &Request) -> Option<u16> {
    connection.writer.write(request.encode().into()).await.ok()?;
    let mut bytes = BytesMut::new();
    while bytes.len() < MAX_HEAD_BYTES {
        let mut headers = vec![httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = response.parse(&bytes).ok()?;
        let status = response.code;
        match parsed {
            httparse::Status::Complete(length) if status < Some(200) => drop(bytes.split_to(length)),
            httparse::Status::Complete(_) => return status,
            httparse::Status::Partial if connection.reader.read(&mut bytes).await.ok()? == 0 => break,
            httparse::Status::Partial => {}
        }
    }
    None
}
