//! Replicas that have deleted records, after an unclean election has given their offsets to other records.

use super::*;
use ReplicaRole::{Follower, Leader};
use broker_types::observation::{LogLoaded, LogStart};

/// Broker 2 deletes the offsets below 4. Broker 3 then leads in epoch 2 with two records, and appends three.
fn unclean_election() -> Vec<Event> {
    let mut story = story();
    story.extend([
        Says(2, 0, LogStart { partition: data(), log_start: Offset(4) }.into()),
        Says(102, 0, changed(Some(2), 1, 3, &[2])),
        Says(2, 0, isr_committed(3, &[2])),
        Says(3, 0, truncated(data(), 5, 2)),
        Says(102, 0, changed(Some(3), 2, 4, &[3])),
        Says(3, 0, leads(2, 2, &[3])),
        Says(2, 0, follows(2, 3)),
    ]);
    story.extend((2..5).map(|base| Says(3, 0, appended(data(), base, 2, 50, Leader))));
    story
}

/// `deleted` is the offset below which the operator has asked for the deletion.
fn fires(check: &str, deleted: i64, more: &[Event], end: &EndState) -> bool {
    let mut ctx = Context { deleted_below: [(data(), Offset(deleted))].into(), ..ctx() };
    ctx.defaults = PartitionRules { unclean_election: true, min_isr: 1, ..ctx.defaults };
    fired(&observe(ctx, &[&unclean_election()[..], more].concat()).finish(end)).contains(&check)
}

#[test]
fn a_follower_that_restarts_its_log_counts_only_for_deleted_offsets() {
    let commits = |to: i64, deleted: i64| {
        let more = [
            Says(2, 0, truncated(data(), 5, 4)),
            Says(3, 0, proposes(2, 4, &[3, 2])),
            Says(2, 0, truncated(data(), 4, 3)),
            Says(3, 0, watermark(data(), 2, to, 5, Leader)),
        ];
        fires("high-watermark", deleted, &more, &EndState::default())
    };
    assert_eq!([commits(4, 4), commits(5, 4), commits(4, 3)], [false, true, true]);
}

#[test]
fn an_older_epoch_may_follow_a_restart_only_if_the_log_is_empty() {
    let copies = |log_start: i64| {
        let [log_start, log_end, high_watermark] = [log_start, 4, 4].map(Offset);
        let opened =
            LogLoaded { partition: data(), log_start, log_end, high_watermark, truncated_bytes: 0, last_epoch: None };
        let more = [
            Lost(2, LossKind::PowerLoss),
            Says(2, 1, Observation::LogLoaded(opened)),
            Says(2, 1, appended(data(), 4, 0, 60, Follower)),
        ];
        fires("log-matching", 4, &more, &EndState::default())
    };
    assert_eq!([4, 3].map(copies), [false, true]);
}

#[test]
fn disks_may_have_other_records_only_at_deleted_offsets() {
    // Offsets 2 and 3 are of epoch 1 on all disks, and were committed in epoch 2.
    let commits = [Says(3, 0, watermark(data(), 2, 4, 5, Leader))];
    assert_eq!([4, 3].map(|deleted| fires("committed-on-disk", deleted, &commits, &disk())), [false, true]);
}

#[test]
fn a_checkpoint_may_be_empty_only_if_all_records_are_deleted() {
    let is_refused = |left: i64| {
        let (mut judge, mut end) = (observe(ctx(), &story()), disk());
        let replica = &mut end.partitions[0].replicas[0];
        replica.epoch_starts = Some(Vec::new());
        judge.deletion_requested(data(), Offset(replica.log_end.0 - left));
        fired(&checker::converged(&end, judge.context())).contains(&"epoch-cache")
    };
    assert_eq!([0, 1].map(is_refused), [false, true]);
}
