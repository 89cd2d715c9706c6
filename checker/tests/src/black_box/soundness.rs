//! Legal histories pass with any amount of context and any session ids.

use super::super::reference::{run, steps};
use super::super::{evidence, fired};
use broker_types::{LeaderEpoch, NodeId};
use checker::*;
use proptest::prelude::*;

/// Appends two Metadata responses, between which each partition with an excuse gets another leader.
fn add_elections(history: &mut History, ctx: &Context) {
    let end = history.ops.iter().map(|op| op.returned.unwrap_or(op.invoked)).max().unwrap_or_default();
    let elected = ctx.excuses.iter().flatten().filter(|(_, excuses)| !excuses.is_empty());
    for number in [1000, 1001] {
        let read =
            |partition| PartitionRead { partition, leader_epoch: LeaderEpoch(number), leader: Some(NodeId(number)) };
        let partitions = elected.clone().map(|(partition, _)| read(*partition)).collect();
        let kind = OpKind::Metadata(MetadataRead::new(NodeId(number), partitions));
        let id = OpId(history.ops.len() as u64);
        let at = SimTime(end.0 + number as u64);
        history.ops.push(Op {
            id,
            session: SessionId(u32::MAX),
            invoked: at,
            returned: Some(at),
            outcome: Outcome::Ok,
            kind,
        });
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1500, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn a_correct_cluster_is_never_accused(steps in steps(0..200)) {
        let (mut history, ctx) = run(&steps);
        let results = check_history(&history, &ctx);
        prop_assert!(fired(&results).is_empty(), "{}", evidence(&results));
        // Without observations of the brokers, there must be no new violations if a client has seen the elections.
        add_elections(&mut history, &ctx);
        let unwatched = Context { excuses: None, ..ctx };
        let results = check_history(&history, &unwatched);
        prop_assert!(fired(&results).is_empty(), "unwatched: {}", evidence(&results));
    }

    #[test]
    fn less_knowledge_never_accuses(steps in steps(0..120), which in any::<prop::sample::Index>()) {
        let (mut history, ctx) = run(&steps);
        if !history.ops.is_empty() {
            // A successful operation may also have an unknown outcome or a longer interval.
            let op = which.get_mut(&mut history.ops);
            if let OpKind::Send(send) = &mut op.kind && op.outcome == Outcome::Ok {
                op.outcome = Outcome::Unknown;
                send.offset = None;
            }
            op.returned = op.returned.map(|at| SimTime(at.0 + 50_000_000));
        }
        let results = check_history(&history, &ctx);
        prop_assert!(fired(&results).is_empty(), "{}", evidence(&results));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn another_name_for_each_session_and_another_hour_change_nothing(steps in steps(0..120), hours in 0u64..9) {
        let (history, ctx) = run(&steps);
        let mut other = history.clone();
        let later = |at: SimTime| SimTime(at.0 + hours * 3_600_000_000_000);
        for op in &mut other.ops {
            op.session = SessionId(op.session.0.wrapping_mul(2_654_435_761));
            (op.invoked, op.returned) = (later(op.invoked), op.returned.map(later));
        }
        let mut moved = ctx.clone();
        for excuse in moved.excuses.iter_mut().flat_map(|all| all.values_mut()).flatten() {
            (excuse.at, excuse.until) = (later(excuse.at), excuse.until.map(later));
        }
        let reported = |history, ctx| {
            let results = check_history(history, ctx);
            results.into_iter().map(|found| (found.id, found.outcome, found.opportunities, found.allowed)).collect()
        };
        let (before, after): (Vec<_>, Vec<_>) = (reported(&history, &ctx), reported(&other, &moved));
        prop_assert_eq!(before, after);
    }
}
