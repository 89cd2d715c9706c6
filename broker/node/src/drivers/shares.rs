//! Drives the [`ShareLeader`] of this broker. Reads and requests to coordinators run in tasks of their own.

use super::checks::Checks;
use super::deadline::Deadline;
use super::local_partitions::LocalPartitions;
use super::share_state;
use crate::mailbox::shares::ShareMessage;
use crate::node::Node;
use crate::race::{first_of, race};
use broker_core::coordinator::{Now, RequestId};
use broker_core::metadata::MetadataImage;
use broker_core::share::leader::{Input, Output, ShareLeader, TenureId};
use broker_types::lean::LeanMap;
use broker_types::{MonoTime, TopicIdPartition};
use broker_wire::messages::share::ShareFetchResponse;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{mpsc, oneshot};

#[allow(clippy::large_enum_variant)]
enum Event {
    Stopped,
    Message(ShareMessage),
    Wakeup,
}

struct Waiting {
    reply: oneshot::Sender<ShareFetchResponse>,
    records: LeanMap<TopicIdPartition, Bytes>,
}

struct Driver {
    node: Arc<Node>,
    partitions: LocalPartitions,
    machine: ShareLeader,
    /// The metadata that the machine has.
    image: Arc<MetadataImage>,
    next_request: u64,
    waiting: LeanMap<RequestId, Waiting>,
    /// Each task ends when its sender is dropped.
    watchers: LeanMap<TenureId, oneshot::Sender<()>>,
    checks: Checks,
}

fn now(node: &Node) -> Now {
    Now { mono: node.env.mono(), wall: node.env.wall() }
}

pub(crate) async fn run(node: Arc<Node>, partitions: LocalPartitions, mut inbox: mpsc::Receiver<ShareMessage>) {
    let (mut timer, mut stopping, image) = (Deadline::never(&*node.env), node.stopping.clone(), node.image());
    let max_sessions = node.config.share_number("group.share.max.share.sessions");
    let machine =
        ShareLeader::new(now(&node), node.config.group_settings(), max_sessions, MetadataImage::clone(&image));
    let mut driver = Driver {
        node,
        partitions,
        machine,
        image,
        next_request: 0,
        waiting: LeanMap::new(),
        watchers: LeanMap::new(),
        checks: Checks::default(),
    };
    loop {
        timer.set(driver.machine.wakeup().unwrap_or(MonoTime::NEVER));
        let event = first_of! {
            stopping.wait_for(|stop| *stop) => |_| Event::Stopped,
            &mut timer => |()| Event::Wakeup,
            inbox.recv() => |message| message.map_or(Event::Stopped, Event::Message),
        };
        let (input, bytes) = match event.await {
            Event::Stopped => return,
            Event::Wakeup => (Input::Wakeup, Bytes::new()),
            Event::Message(ShareMessage::Input(input, bytes)) => (input, bytes),
            Event::Message(ShareMessage::Request(request, reply)) => {
                driver.next_request += 1;
                driver.waiting.insert(RequestId(driver.next_request), Waiting { reply, records: LeanMap::new() });
                (Input::Request(RequestId(driver.next_request), request), Bytes::new())
            }
        };
        let image = driver.node.image();
        if !Arc::ptr_eq(&image, &driver.image) {
            driver.step(Input::Metadata(MetadataImage::clone(&image)), &bytes);
            driver.image = image;
        }
        driver.step(input, &bytes);
    }
}

impl Driver {
    fn step(&mut self, input: Input, bytes: &Bytes) {
        let mut out = Vec::new();
        self.machine.step(now(&self.node), input, &mut out);
        let (sessions, partitions) = self.machine.size();
        self.node.counters.share_sessions.store(sessions as i64, Ordering::Relaxed);
        self.node.counters.share_partitions.store(partitions as i64, Ordering::Relaxed);
        if self.checks.are_due(&self.node.config, sessions + partitions) {
            self.machine.check_invariants();
        }
        out.into_iter().for_each(|output| self.execute(output, bytes));
    }

    fn execute(&mut self, output: Output, bytes: &Bytes) {
        let (node, partitions) = (self.node.clone(), self.partitions.clone());
        match output {
            Output::Observe(fact) => node.observe(fact),
            Output::Watch(id, partition) => {
                let (keep, dropped) = oneshot::channel();
                self.watchers.insert(id, keep);
                self.node.env.go("share-watch", async move {
                    _ = race(dropped, watch(&node, &partitions, id, partition)).await;
                });
            }
            Output::Unwatch(id) => _ = self.watchers.remove(&id),
            Output::AskCoordinator(id, key, request) => {
                self.go(async move { (Input::State(id, share_state::ask(&node, &key, &request).await), Bytes::new()) });
            }
            Output::FindStart(id, partition, request) => {
                self.go(async move { (Input::Start(id, partitions.offset(partition, request).await), Bytes::new()) });
            }
            Output::Read(id, read) => self.go(async move {
                match partitions.read_shared(read).await {
                    Ok((batches, bytes)) => (Input::Read(id, Ok(batches)), bytes),
                    Err(error) => (Input::Read(id, Err(error)), Bytes::new()),
                }
            }),
            Output::Attach(id, partition, pieces) => {
                let records = match &pieces[..] {
                    [piece] => bytes.slice(piece.clone()),
                    _ => pieces.into_iter().map(|piece| &bytes[piece]).collect::<Vec<_>>().concat().into(),
                };
                self.waiting.entry(id).and_modify(|waiting| _ = waiting.records.insert(partition, records));
            }
            Output::Reply(id, mut response) => {
                let Some(Waiting { reply, mut records }) = self.waiting.remove(&id) else { return };
                for of in &mut response.topics {
                    for result in of.partitions.iter_mut().filter(|result| !result.acquired.is_empty()) {
                        result.records = records
                            .remove(&TopicIdPartition { topic: of.topic, partition: result.partition })
                            .unwrap_or_default();
                    }
                }
                let _ = reply.send(response);
            }
        }
    }

    fn go(&self, work: impl Future<Output = (Input, Bytes)> + Send + 'static) {
        let own = self.node.shares.clone();
        self.node.env.go("share-work", async move {
            let (input, bytes) = work.await;
            let _ = own.send(ShareMessage::Input(input, bytes)).await;
        });
    }
}

async fn watch(node: &Node, partitions: &LocalPartitions, id: TenureId, partition: TopicIdPartition) {
    let report = |leads| node.shares.send(ShareMessage::Input(Input::Leadership(id, leads), Bytes::new()));
    if let Ok(mut leadership) = partitions.subscribe(partition).await {
        loop {
            let leads = *leadership.borrow_and_update();
            if report(leads).await.is_err() || leadership.changed().await.is_err() {
                break;
            }
        }
    }
    let _ = report(None).await;
}
