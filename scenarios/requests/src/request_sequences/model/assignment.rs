//! The spread of a topic's partitions over the members of a consumer group (KIP-848).

use super::super::operations::Topics;
use super::super::steps::Member;
use super::{Checked, Model, Participant};

impl Model {
    /// The members that take part in a reconciliation, those of KIP-848 first.
    pub(in super::super) fn participants(&self) -> Vec<Participant> {
        if self.rules.spreads_partitions { self.group.participants() } else { Vec::new() }
    }

    /// Checks that each partition has exactly one owner, and that the shares of the subscribers differ by at most one.
    pub(in super::super) fn check_spread(&self, members: &[(Member, Topics)]) -> Checked {
        let mut shares = Vec::new();
        for (member, topics) in members {
            match topics {
                Topics::Name | Topics::Pattern => shares.push(member.owned.as_slice()),
                Topics::Other if member.owned.is_empty() => {}
                Topics::Other => return Err(format!("{member} does not subscribe to the topic")),
            }
        }

        let sizes = || shares.iter().map(|share| share.len());
        let Some((smallest, largest)) = sizes().min().zip(sizes().max()) else { return Ok(()) };
        let mut owned = shares.concat();
        owned.sort_unstable();
        if largest - smallest > 1 || !owned.into_iter().eq(0..self.partitions) {
            return Err(format!(
                "the subscribers own {shares:?}, which is not an even spread of {} partitions",
                self.partitions
            ));
        }
        Ok(())
    }
}
