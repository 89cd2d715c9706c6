//! The logs on the disks at the end of a run.

use super::ReplicaSet;
use crate::evidence::context::Context;
use crate::evidence::end_state::{BatchEnd, ReplicaEnd};
use crate::evidence::rule::Rule;
use crate::findings::Findings;
use crate::log_history::log_model::Runs;
use crate::log_history::tree::{BatchIdentity, Comparison};
use crate::registry::COMMITTED_ON_DISK;
use crate::verdict::about;
use broker_types::{NodeId, Offset};

impl ReplicaSet {
    /// Compares the logs on the disks with the reports of the run.
    pub(crate) fn check_disks(&mut self, ctx: &Context, out: &mut Findings, replicas: &[ReplicaEnd]) {
        self.check_committed_on_disk(ctx, out, replicas);
        for replica in replicas {
            for batch in &replica.batches {
                self.check_batch_on_disk(ctx, out, replica.node, batch);
            }
        }
    }

    fn check_batch_on_disk(&mut self, ctx: &Context, out: &mut Findings, node: NodeId, batch: &BatchEnd) {
        self.compared += u64::from(!self.lineage.tree.is_full);
        let batch = BatchIdentity::from(batch);
        if let Comparison::Differs(known) = self.lineage.tree.compare(batch)
            && !known.may_have_become(batch, ctx.cleaned_until(self.id))
        {
            out.find(self.matching(), ctx, None, None, || {
                vec![
                    format!("{}: {} has {batch} on its disk", ctx.partition_name(self.id), ctx.node_name(node)),
                    format!("first reported for these offsets and epoch: {known}"),
                ]
            });
        }
    }

    /// At least one disk has all committed records.
    fn check_committed_on_disk(&self, ctx: &Context, out: &mut Findings, replicas: &[ReplicaEnd]) {
        let Some(committed) = self.committed().filter(|committed| committed.end() > committed.start()) else { return };
        let missing = |replica: &ReplicaEnd| {
            let mut log = Runs::default();
            log.reset(replica.batches.first().map_or(replica.log_start, |batch| batch.base));
            for batch in &replica.batches {
                // A gap can end exactly where the cleaner has stopped.
                if batch.base <= ctx.cleaned_until(self.id) {
                    log.extend(batch.base, log.last_epoch().filter(|_| ctx.requires(Rule::CleanerKeepsEpochStarts)));
                }
                log.extend(batch.last + 1, Some(batch.leader_epoch));
            }
            let differs = log.first_difference(committed, self.abandoned_below(ctx), committed.end());
            differs.or((log.end() < committed.end()).then_some(log.end()))
        };
        let missing: Vec<Option<Offset>> = replicas.iter().map(missing).collect();
        if missing.is_empty() {
            return;
        }
        out.opportunity(COMMITTED_ON_DISK, 1);
        if missing.iter().all(Option::is_some) {
            out.find(COMMITTED_ON_DISK, ctx, None, None, || {
                let partition = ctx.partition_name(self.id);
                let first =
                    format!("{partition}: offsets below {} are committed, and no disk has them all", committed.end());
                let lines = replicas.iter().zip(&missing).map(|(replica, offset)| {
                    format!("{} lacks offset {}", ctx.node_name(replica.node), offset.unwrap_or_default())
                });
                let offset = missing.iter().flatten().max().copied();
                about(ctx, self.id, offset, std::iter::once(first).chain(lines).collect())
            });
        }
    }
}
