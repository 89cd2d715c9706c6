//! The heartbeats of a share consumer. They go on while the application works on its records.

use super::ShareConfig;
use crate::coordinator::{Coordinator, GROUP};
use crate::{Client, ClientError};
use broker_env::watch;
use broker_types::{ErrorCode, MemberId, TopicIdPartition, Uuid};
use broker_wire::messages::share::ShareGroupHeartbeatRequest;
use broker_wire::{Request, Response};
use rand_core::Rng;
use tokio::sync::oneshot;

type Assignment = Result<Vec<TopicIdPartition>, ClientError>;

pub(super) struct Membership {
    pub(super) id: MemberId,
    assignment: watch::Receiver<Assignment>,
    /// The member leaves when this is dropped.
    stays: oneshot::Sender<()>,
}

impl Membership {
    pub(super) fn join(client: &Client, config: &ShareConfig) -> Self {
        let mut rng = client.core.env.entropy("client/share/member");
        let id = config.member.clone().unwrap_or_else(|| MemberId(Uuid::draw(|| rng.next_u64()).to_string().into()));
        let ((publish, assignment), (stays, leaves)) = (watch::channel(Ok(Vec::new())), oneshot::channel());
        let join = ShareGroupHeartbeatRequest {
            group: config.group.clone(),
            member: id.clone(),
            member_epoch: 0,
            rack: None,
            subscribed_topics: Some(vec![config.topic.clone()]),
        };
        client.core.env.go("share heartbeats", beat(client.clone(), join, publish, leaves));
        Membership { id, assignment, stays }
    }

    pub(super) fn assignment(&self) -> Assignment {
        self.assignment.borrow().clone()
    }

    pub(super) async fn leave(mut self) {
        drop(self.stays);
        let _ = self.assignment.wait_for(|_| false).await;
    }
}

async fn beat(
    client: Client,
    join: ShareGroupHeartbeatRequest,
    publish: watch::Sender<Assignment>,
    mut leaves: oneshot::Receiver<()>,
) {
    let (env, mut coordinator, mut next) =
        (client.core.env.clone(), Coordinator::new(&client, GROUP, join.group.as_str()), join.clone());
    loop {
        let mut pause = client.core.config.retry_backoff;
        match coordinator.ask(&client, i16::MAX, &Request::ShareGroupHeartbeat(next.clone())).await {
            Ok(Response::ShareGroupHeartbeat(body)) => {
                // With the topics in each request, each response has the assignment, so that a lost one does no harm.
                (next.member_epoch, pause) = (body.member_epoch, body.heartbeat_interval);
                if let Some(assignment) = body.assignment.0 {
                    let topics = assignment.partitions.iter();
                    publish.send(Ok(topics
                        .flat_map(|of| {
                            of.partitions.iter().map(|&partition| TopicIdPartition { topic: of.topic, partition })
                        })
                        .collect()));
                }
            }
            Err(error) if matches!(error.code, ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch) => {
                next = join.clone();
                publish.send(Ok(Vec::new()));
            }
            Err(error) if !error.code.is_retriable() => return publish.send(Err(error)),
            _ => {}
        }
        if env.until(env.mono() + pause, &mut leaves).await.is_some() {
            break;
        }
    }
    let _ = coordinator
        .ask(&client, i16::MAX, &Request::ShareGroupHeartbeat(ShareGroupHeartbeatRequest { member_epoch: -1, ..next }))
        .await;
}
