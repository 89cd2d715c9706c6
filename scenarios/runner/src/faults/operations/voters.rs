//! Adds and removes the voters of the metadata quorum, with the requests of `kafka-metadata-quorum` (KIP-853).

use super::{ATTEMPT, Effect, Operator};
use crate::cluster::controller_listener;
use crate::history::moment;
use broker_client::{ClientError, QuorumReplica};
use broker_types::NodeId;
use checker::VoterCall;

fn name(error: &ClientError) -> String {
    error.code.name().to_owned()
}

impl Operator {
    /// The voters and observers, with their disks. Static voters are upgraded first.
    pub(super) async fn replicas(&self) -> Result<Vec<QuorumReplica>, ClientError> {
        let replicas = self.admin.quorum_replicas().await?;
        if replicas.iter().all(|replica| !replica.is_voter || replica.directory.is_some()) {
            return Ok(replicas);
        }
        self.admin.update_feature("kraft.version", 1).await?;
        self.admin.quorum_replicas().await
    }

    pub(super) async fn remove_voter(&self, node: Option<NodeId>) -> Effect {
        let node = node.ok_or("no such controller")?;
        let replicas = self.replicas().await.map_err(|error| name(&error))?;
        let replica = replicas.iter().filter(|replica| replica.id == node).max_by_key(|replica| replica.is_voter);
        self.change_voter(replica.ok_or("the leader does not know it")?, false).await?;
        Ok("voters removed")
    }

    /// Prefers one of `nodes` that does not vote. If it is a voter with a former disk, removes that first.
    pub(super) async fn add_voter(&self, nodes: &[NodeId]) -> Effect {
        let (began, mut replicas) = (self.env.mono(), Vec::<QuorumReplica>::new());
        // A new leader knows an observer only after its first fetch.
        while !nodes.iter().all(|node| replicas.iter().any(|replica| replica.id == *node))
            && !replicas.iter().any(|replica| !replica.is_voter && nodes.contains(&replica.id))
            && self.env.mono().since(began) < ATTEMPT
        {
            if !replicas.is_empty() {
                self.env.sleep(ATTEMPT / 20).await;
            }
            replicas = self.replicas().await.map_err(|error| name(&error))?;
        }
        let of = |node: NodeId| replicas.iter().filter(move |replica| replica.id == node);
        let disks = nodes.iter().filter_map(|node| of(*node).max_by_key(|one| (one.is_leader, one.last_fetch)));
        let new = disks.min_by_key(|replica| replica.is_voter).ok_or("the leader does not know it")?;
        let former = of(new.id).find(|replica| replica.is_voter && !new.is_voter);
        if let Some(former) = former {
            self.change_voter(former, false).await?;
        }
        self.change_voter(new, true).await?;
        Ok(if former.is_some() { "voters replaced" } else { "voters added" })
    }

    async fn change_voter(&self, replica: &QuorumReplica, is_addition: bool) -> Result<(), String> {
        let (voter, directory) = (replica.id, replica.directory.ok_or("its disk is unknown")?);
        let began = moment(self.world.now());
        let answer = match is_addition {
            true => self.admin.add_voter(voter, directory, &controller_listener(&self.shared, voter)).await,
            false => self.admin.remove_voter(voter, directory).await,
        };
        let (ended, error) = (moment(self.world.now()), answer.as_ref().err().map(|error| error.code));
        let call = VoterCall { voter, directory, is_addition, began, ended, error };
        self.shared.judge(|judge| judge.voter_call_ended(&call));
        answer.map_err(|error| name(&error))
    }
}
