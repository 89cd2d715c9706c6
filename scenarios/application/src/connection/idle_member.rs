//! The step `rebalance`: a member that joins the group of the outside clients, takes its share of the partitions, and leaves.
//!
//! It repeats the first request of their own member, so it works with any assignor. A second process of the application could be unfair:
//! both would have the same transactional id, ports and files.

use broker_client::Client;
use broker_env::SharedEnv;
use broker_types::{CoordinatorKind, ErrorCode, GroupId, MemberId};
use broker_wire::messages::groups::{LeavingMember, LeavingMembers};
use broker_wire::messages::{ConsumerGroupHeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest};
use broker_wire::{Request, Response};
use scenarios_runner::workloads::Scene;
use std::time::Duration;

/// How long it stays after the others can know of it.
const STAY: Duration = Duration::from_secs(1);

pub(crate) fn is_join(request: &Request) -> bool {
    match request {
        Request::JoinGroup(body) => &*body.protocol_type == "consumer",
        Request::ConsumerGroupHeartbeat(body) => body.member_epoch == 0,
        _ => false,
    }
}

struct Member {
    env: SharedEnv,
    scene: Scene,
    client: Client,
    /// The index of its fault.
    fault: usize,
}

pub(crate) async fn run(env: SharedEnv, scene: Scene, fault: usize) {
    let member = Member { client: scene.client(env.clone(), "idle-member"), env, scene, fault };
    match member.scene.shared.mailbox(|mailbox| mailbox.join.clone()) {
        Some(Request::JoinGroup(first)) => member.classic(first).await,
        Some(Request::ConsumerGroupHeartbeat(first)) => member.consumer(first).await,
        _ => None,
    };
}

impl Member {
    async fn ask(&self, group: &GroupId, request: Request) -> Option<Response> {
        let coordinator = self.scene.shared.view(|view| view.coordinator(CoordinatorKind::Group, group.as_str()))?;
        self.client.call(u16::try_from(coordinator.0 - 1).ok()?, i16::MAX, request).await.ok()
    }

    fn count(&self) {
        self.scene.shared.mailbox(|mailbox| mailbox.faults[self.fault].hits = 1);
    }

    async fn classic(&self, first: JoinGroupRequest) -> Option<Response> {
        let group = first.group.clone();
        let join = async |member: MemberId| match self
            .ask(&group, Request::JoinGroup(JoinGroupRequest { member, group_instance: None, ..first.clone() }))
            .await?
        {
            Response::JoinGroup(response) => Some(response),
            _ => None,
        };
        let member = join("".into()).await.filter(|response| response.error == ErrorCode::MemberIdRequired)?.member;
        // As the leader, it would have to assign the partitions.
        if let Some(joined) =
            join(member.clone()).await.filter(|joined| joined.error.is_none() && joined.leader != member)
        {
            self.count();
            let sync = SyncGroupRequest {
                group: group.clone(),
                generation: joined.generation,
                member: member.clone(),
                group_instance: None,
                protocol_type: joined.protocol_type,
                protocol: joined.protocol.0,
                assignments: Vec::new(),
            };
            self.ask(&group, Request::SyncGroup(sync)).await;
            self.env.sleep(STAY).await;
        }
        let members = LeavingMembers(vec![LeavingMember { member, group_instance: None, reason: None }]);
        self.ask(&group, Request::LeaveGroup(LeaveGroupRequest { group: group.clone(), members })).await
    }

    async fn consumer(&self, first: ConsumerGroupHeartbeatRequest) -> Option<Response> {
        let member: MemberId = format!("idle-member-{}", self.fault).as_str().into();
        let heartbeat = |member_epoch| {
            let body =
                ConsumerGroupHeartbeatRequest { member: member.clone(), member_epoch, instance: None, ..first.clone() };
            self.ask(&first.group, Request::ConsumerGroupHeartbeat(body))
        };
        if let Some(Response::ConsumerGroupHeartbeat(joined)) = heartbeat(0).await
            && joined.error.is_none()
        {
            self.count();
            self.env.sleep(joined.heartbeat_interval + STAY).await;
        }
        heartbeat(-1).await
    }
}
