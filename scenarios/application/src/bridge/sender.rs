//! Sends the HTTP requests of an input. They come from the check's host, which no fault stops.

use crate::ExternalClients;
use crate::input::requests::{Request, Requests};
use broker_env::{Connection, SharedEnv};
use bytes::BytesMut;
use scenarios_results::{Attempt, Pace, Response};
use scenarios_runner::phases::Setup;
use scenarios_system::services::member::READY_TIME;
use std::collections::BTreeSet;
use std::time::Duration;

const RETRY_DELAY: Duration = Duration::from_millis(500);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most bytes that are read of a response.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// The pauses between the tries of the last request, in seconds. A pool can have several connections that a fault has
/// broken.
const LAST_PAUSES: [u64; 9] = [1, 1, 1, 1, 2, 4, 8, 16, 26];
/// The most requests that wait for the end of the faults.
const MAX_HELD: usize = 10;
/// No further try of the last request begins after this time.
const LAST_TRIES: Duration = Duration::from_secs(120);

struct Sender<'a> {
    setup: &'a Setup,
    clients: &'a ExternalClients,
    requests: &'a Requests,
    env: SharedEnv,
}

/// Returns when each request has its response, or has timed out.
pub(super) async fn send(setup: &Setup, clients: &ExternalClients, requests: &Requests) {
    let world = &setup.cluster.world;
    let goal = &clients.plan.goal;
    let Some(host) = setup.scene.shared.mailbox(|mailbox| Some(mailbox.instances.last()?.host)) else { return };
    world.start(host);
    let Some(env) = world.env(host) else { return };
    while clients.is_system() && !clients.activity().are_services_up {
        env.sleep(RETRY_DELAY).await;
    }

    let sender = &Sender { setup, clients, requests, env };
    let is_scheduled = matches!(goal.variation.pace, Pace::Schedule(_));
    let mut arrivals = Vec::from_iter(goal.arrivals().into_iter().map(|(input, at)| (input, at.unwrap_or_default())));
    // The last requests show whether the service works after the faults.
    let held = if is_scheduled { 0 } else { held_back(requests, &arrivals) };
    let last = arrivals.split_off(arrivals.len() - held);
    if let Some(((first, _), others)) = arrivals.split_first() {
        sender.send_first(*first).await;
        let start = sender.env.mono();
        let sends = others.iter().map(|(input, at)| async move {
            sender.env.timer(start + *at).await;
            sender.exchange(*input, false).await;
        });
        if is_scheduled {
            for send in sends {
                send.await;
            }
        } else {
            futures_util::future::join_all(sends).await;
        }
    }
    clients.activity().holds_input = !last.is_empty();
    clients.activity().is_feeding = false;

    for (input, _) in last {
        sender.send_last(input).await;
    }
    clients.activity().is_feeding = false;
}

/// The number of requests at the end that has each route which occurs in the last quarter.
fn held_back(requests: &Requests, arrivals: &[(usize, Duration)]) -> usize {
    let most = if arrivals.len() > 1 { (arrivals.len() / 4).clamp(1, MAX_HELD) } else { 0 };
    let mut routes = BTreeSet::new();
    let last = (1..).zip(arrivals.iter().rev().take(most));
    last.filter(|(_, (input, _))| routes.insert(requests.all[*input].route())).last().map_or(0, |(count, _)| count)
}

impl Sender<'_> {
    /// A service can listen before it works or has its routes, so the first request is repeated until it is handled.
    async fn send_first(&self, input: usize) {
        let deadline = self.env.mono() + READY_TIME;
        while let attempt = self.exchange(input, false).await
            && (attempt.is_unavailable() || attempt.status() == Some(404))
            && self.env.mono() < deadline
        {
            self.env.sleep(4 * RETRY_DELAY).await;
        }
    }

    /// Waits until the application has finished and all faults have ended.
    async fn send_last(&self, input: usize) {
        let is_calm = || self.setup.scene.shared.mailbox(|mailbox| mailbox.is_calm && !mailbox.ends_faults);
        while self.clients.activity().holds_input || !is_calm() {
            self.env.sleep(RETRY_DELAY).await;
        }
        // Without a fault, a refusal says nothing about recovery.
        let has_had_faults = self.setup.scene.shared.mailbox(|mailbox| !mailbox.account.is_empty());
        let deadline = self.env.mono() + LAST_TRIES;
        let mut pauses = LAST_PAUSES.into_iter();
        while self.exchange(input, has_had_faults).await.is_unavailable()
            && has_had_faults
            && self.env.mono() < deadline
            && let Some(pause) = pauses.next()
        {
            self.env.sleep(Duration::from_secs(pause)).await;
        }
    }

    async fn exchange(&self, input: usize, is_after_faults: bool) -> Attempt {
        let request = &self.requests.all[input];
        let now = || Duration::from_nanos(self.setup.scene.now().0);
        let mut attempt = Attempt { input, sent_at: None, ended_at: Duration::ZERO, response: None, is_after_faults };
        if let Some(mut connection) = self.connect(input, request).await {
            attempt.sent_at = Some(now());
            let contact = self.setup.cluster.world.now();
            self.setup.scene.shared.mailbox(|mailbox| *mailbox.first_contact.get_or_insert(contact));

            let mut bytes = BytesMut::new();
            let head = async {
                connection.writer.write(request.encode().into()).await.ok()?;
                while Response::read(&bytes).is_none() && read_more(&mut connection, &mut bytes).await {}
                Some(())
            };
            self.env.until(self.env.mono() + RESPONSE_TIMEOUT, head).await;
            attempt.ended_at = now();
            if Response::read(&bytes).is_some() {
                // The request asks the server to close the connection after the body.
                let body = async { while read_more(&mut connection, &mut bytes).await {} };
                self.env.until(self.env.mono() + CONNECT_TIMEOUT, body).await;
                attempt.response = Response::read(&bytes);
            }
        } else {
            attempt.ended_at = now();
        }
        self.clients.activity().attempts.push(attempt.clone());
        attempt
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

/// Returns false at the end of the connection. The server must not get a reset while it writes, so the bytes beyond
/// the limit are read and dropped.
async fn read_more(connection: &mut Connection, bytes: &mut BytesMut) -> bool {
    let count = connection.reader.read(bytes).await;
    bytes.truncate(MAX_RESPONSE_BYTES);
    count.is_ok_and(|count| count > 0)
}
