//! The end of a run: a cluster that recovered, and illegal changes to its state.

mod cleanup;
mod clients;
mod files;

use super::reference::partition;
use super::{add_example, assert_examples, fired};
use broker_types::{GroupState, LeaderEpoch, NodeId, Offset, PartitionEpoch};
use checker::*;

fn replica(node: i32) -> ReplicaEnd {
    let batch = |base: i64, last: i64| BatchEnd {
        base: Offset(base),
        last: Offset(last),
        leader_epoch: LeaderEpoch(0),
        crc: base as u32,
        ..BatchEnd::default()
    };
    ReplicaEnd {
        node: NodeId(node),
        log_start: Offset(0),
        log_end: Offset(9),
        high_watermark: Offset(9),
        batches: vec![batch(0, 4), batch(5, 8)],
        file_digest: Some(7),
        damage: None,
        epoch_starts: Some(vec![(LeaderEpoch(0), Offset(0)), (LeaderEpoch(4), Offset(9))]),
        segments: None,
        producer_snapshots: None,
        last_stable: Some(Offset(9)),
        cleaned: None,
    }
}

fn well() -> EndState {
    let controller = |node: i32| ControllerEnd {
        node: NodeId(node),
        epoch: LeaderEpoch(2),
        leader: Some(NodeId(101)),
        log_end: Offset(40),
        high_watermark: Offset(40),
    };
    let registration = Registration {
        leader: Some(NodeId(1)),
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(9),
        isr: [1, 2, 3].map(NodeId).into(),
        replicas: [1, 2, 3].map(NodeId).into(),
    };
    let image = |node: i32| ImageEnd {
        node: NodeId(node),
        end: Offset(40),
        partitions: [(partition(0), registration.clone())].into(),
    };
    EndState {
        images: [1, 2, 3, 101, 102, 103].map(image).into(),
        partitions: vec![
            PartitionEnd {
                partition: partition(0),
                leader: Some(NodeId(1)),
                isr: [1, 2, 3].map(NodeId).into(),
                is_reassigning: false,
                assigned: [1, 2, 3].map(NodeId).into(),
                replicas: [1, 2, 3].map(replica).into(),
            },
            files::well(),
            cleanup::well(),
        ],
        metadata_logs: Vec::new(),
        controllers: [101, 102, 103].map(controller).into(),
        brokers: [1, 2, 3].map(|node| BrokerEnd { node: NodeId(node), unfenced: true }).into(),
        groups: vec![GroupEnd { group: "billing".into(), state: GroupState::Stable, unowned: Vec::new() }],
        convergence: Some(Convergence { within_ns: 30_000_000_000, took_ns: Some(1_000_000_000) }),
        readable: vec![Readable { partition: partition(0), last_stable: Offset(10), end: Offset(10) }],
        canaries: vec![Canary {
            what: "produce to orders-0".to_owned(),
            error: None,
            code: None,
            awaited: Awaited::default(),
        }],
        unrecovered: None,
        clients: 1,
        active_when_idle: Default::default(),
        cleaned_earlier: Default::default(),
        cleaner_threads: 1,
        client_failures: Vec::new(),
        idle: Some(cleanup::IDLE),
    }
}

type Change = fn(&mut EndState);

const CHANGES: &[(&str, &str, Change)] = &[
    ("leader-everywhere", "a partition has no leader", |end| end.partitions[0].leader = None),
    ("leader-everywhere", "a broker without a replica is the leader", |end| end.partitions[0].leader = Some(NodeId(9))),
    ("reassignments-end", "a reassignment is still running", |end| end.partitions[0].is_reassigning = true),
    ("isr-full", "a running replica is not in the ISR", |end| end.partitions[0].isr.truncate(2)),
    ("high-watermark-at-log-end", "a follower's high watermark is too low", |end| {
        end.partitions[0].replicas[2].high_watermark = Offset(8);
    }),
    ("replicas-equal", "a batch of a replica has another CRC", |end| end.partitions[0].replicas[1].batches[1].crc = 99),
    ("replicas-equal", "a replica lacks a batch", |end| end.partitions[0].replicas[1].batches.truncate(1)),
    ("replicas-equal", "a replica has the same batch headers, but other bytes", |end| {
        end.partitions[0].replicas[1].file_digest = Some(8);
    }),
    ("one-controller", "a controller follows another one", |end| end.controllers[1].leader = Some(NodeId(103))),
    ("one-controller", "a controller's high watermark is too low", |end| {
        end.controllers[1].high_watermark = Offset(39);
    }),
    ("one-controller", "no controller leads", |end| {
        end.controllers.iter_mut().for_each(|controller| controller.leader = None);
    }),
    ("metadata-everywhere", "a node lacks a partition", |end| end.images[1].partitions.clear()),
    ("metadata-everywhere", "a node has an old registration", |end| {
        let old = end.images[0].partitions.get_mut(&partition(0)).expect("it is known");
        old.partition_epoch = PartitionEpoch(8);
    }),
    ("brokers-unfenced", "a broker is still fenced", |end| end.brokers[1].unfenced = false),
    ("converges", "the cluster does not recover", |end| {
        end.convergence = Some(Convergence { within_ns: 1, took_ns: None });
    }),
    ("converges", "the cluster recovers too late", |end| {
        end.convergence = Some(Convergence { within_ns: 1, took_ns: Some(2) });
    }),
    ("log-readable", "a log ends with an incomplete batch", |end| {
        end.partitions[0].replicas[1].damage = Some("half a batch at byte 70".to_owned());
    }),
    ("log-readable", "two batches overlap", |end| {
        end.partitions[0].replicas.iter_mut().for_each(|replica| replica.batches[0].last = Offset(5));
    }),
    ("log-readable", "the leader epoch decreases", |end| {
        let fall = |replica: &mut ReplicaEnd| {
            replica.batches[0].leader_epoch = LeaderEpoch(4);
            replica.epoch_starts = None;
        };
        end.partitions[0].replicas.iter_mut().for_each(fall);
    }),
    ("log-readable", "a batch is past the log end offset", |end| {
        end.partitions[0].replicas.iter_mut().for_each(|replica| replica.batches[1].last = Offset(9));
    }),
    ("epoch-cache", "the checkpoint is empty", |end| end.partitions[0].replicas[2].epoch_starts = Some(Vec::new())),
    ("epoch-cache", "the epochs in the checkpoint decrease", |end| {
        let starts = [(LeaderEpoch(0), Offset(0)), (LeaderEpoch(4), Offset(9)), (LeaderEpoch(3), Offset(9))];
        end.partitions[0].replicas[2].epoch_starts = Some(starts.to_vec());
    }),
    ("epoch-cache", "two epochs in the checkpoint have the same start", |end| {
        let starts = [(LeaderEpoch(0), Offset(0)), (LeaderEpoch(4), Offset(9)), (LeaderEpoch(5), Offset(9))];
        end.partitions[0].replicas[2].epoch_starts = Some(starts.to_vec());
    }),
    ("epoch-cache", "the start of an epoch is wrong", |end| {
        // The epoch of the second batch has another start in the checkpoint.
        end.partitions[0].replicas.iter_mut().for_each(|replica| replica.batches[1].leader_epoch = LeaderEpoch(4));
    }),
    ("groups-stable", "a group is still reconciling", |end| end.groups[0].state = GroupState::Reconciling),
    ("groups-stable", "no member reads a partition", |end| end.groups[0].unowned.push(partition(0))),
    ("transactions-decided", "a transaction is still open", |end| {
        end.partitions[0].replicas[0].last_stable = Some(Offset(3));
    }),
    ("transactions-decided", "a leader waits for another record", |end| end.readable[0].last_stable = Offset(3)),
    ("fatal-error", "a member is fenced without any fault", |end| end.client_failures.push(clients::fenced())),
    ("canaries", "a new request fails", |end| {
        end.canaries[0].error = Some("REQUEST_TIMED_OUT".to_owned());
        end.canaries[0].code = Some(broker_types::ErrorCode::RequestTimedOut);
    }),
];

#[test]
fn a_cluster_that_recovered_passes_every_check() {
    let results = converged(&well(), &cleanup::ctx());
    assert_eq!(results.len(), CHECKS.iter().filter(|check| check.evidence == Evidence::End).count());
    for result in results {
        assert_eq!(result.outcome, CheckOutcome::Pass, "{}", result.id);
    }
}

fn changes() -> impl Iterator<Item = &'static (&'static str, &'static str, Change)> {
    CHANGES.iter().chain(files::CHANGES).chain(cleanup::CHANGES)
}

#[test]
fn every_change_is_found_by_its_check() {
    let mut examples = String::new();
    for (check, what, change) in changes() {
        let mut end = well();
        change(&mut end);
        assert_ne!(end, well(), "{what}: changed nothing");
        let results = converged(&end, &cleanup::ctx());
        assert!(fired(&results).contains(check), "{check} did not see that {what}; fired {:?}", fired(&results));
        let also: Vec<&str> = fired(&results).into_iter().filter(|id| id != check).collect();
        let result = results.iter().find(|result| result.id == *check).expect("it fired");
        add_example(&mut examples, check, what, &also, &result.violations[0].evidence);
    }
    for check in CHECKS.iter().filter(|check| check.evidence == Evidence::End) {
        assert!(changes().any(|(id, ..)| *id == check.id), "{} has no change", check.id);
    }
    assert_examples("the_end", &examples);
}

#[test]
fn a_replica_that_stays_broken_need_not_rejoin() {
    let mut end = well();
    end.partitions[0].replicas.remove(2);
    end.partitions[0].isr.truncate(2);
    assert_eq!(fired(&converged(&end, &cleanup::ctx())), Vec::<&str>::new());
    // No replica that may lead is running.
    end.partitions[0].isr = vec![NodeId(3)];
    end.partitions[0].leader = None;
    end.partitions[0].replicas.clear();
    assert_eq!(fired(&converged(&end, &cleanup::ctx())), Vec::<&str>::new());
}

#[test]
fn replicas_may_have_different_log_starts() {
    let mut end = well();
    let second = &mut end.partitions[0].replicas[1];
    second.log_start = Offset(5);
    second.batches.remove(0);
    second.file_digest = Some(1234);
    assert_eq!(fired(&converged(&end, &cleanup::ctx())), Vec::<&str>::new());
}

#[test]
fn a_transaction_may_hang_only_in_a_partition_that_a_loss_reaches() {
    let results = |index| {
        let mut end = well();
        end.partitions[0].replicas[1].last_stable = Some(Offset(5));
        end.readable = vec![Readable { partition: partition(0), last_stable: Offset(4), end: Offset(9) }];
        let lost = Lost::Marker {
            partition: partition(index),
            producer: broker_types::ProducerId(7),
            offsets: Offset(2)..Offset(3),
        };
        let ledger = Some(vec![LedgerEntry::instant(SimTime(7), Reason::LossBeyondBudget, lost)]);
        let results = converged(&end, &Context { ledger, ..Context::default() });
        let result = results.into_iter().find(|result| result.id == "transactions-decided").unwrap();
        (result.violations_in_all, result.allowed_in_all(), result.not_judged.is_empty())
    };
    assert_eq!([0, 1].map(results), [(0, 2, false), (2, 0, true)]);
}

#[test]
fn replicas_may_have_diverged_only_in_deleted_records() {
    let differ = |deleted, reached, epoch| {
        let mut end = well();

        let batch = &mut end.partitions[0].replicas[1].batches[0];
        (batch.crc, batch.leader_epoch) = (99, LeaderEpoch(epoch));
        let ctx = Context {
            deleted_below: [(partition(0), Offset(deleted))].into(),
            log_starts: [(partition(0), Offset(reached))].into(),
            ..Default::default()
        };
        fired(&converged(&end, &ctx)).contains(&"replicas-equal")
    };
    assert_eq!([differ(5, 5, 1), differ(4, 5, 1), differ(5, 4, 1), differ(5, 5, 0)], [false, true, true, true]);
}

#[test]
fn an_older_epoch_may_follow_only_a_batch_that_was_deleted_and_lost() {
    let fails = |deleted: i64, lost_from: i64, reason| {
        let mut end = well();
        // Offsets 0 to 4.
        end.partitions[0].replicas[1].batches[0].leader_epoch = LeaderEpoch(9);
        let offsets = Offset(lost_from)..Offset(9);
        let lost = Lost::Records { partition: partition(0), offsets, leader: NodeId(1) };
        let ledger = Some(vec![LedgerEntry::instant(SimTime(7), reason, lost)]);
        let below = || [(partition(0), Offset(deleted))].into();
        let ctx = Context { ledger, deleted_below: below(), log_starts: below(), ..Default::default() };
        fired(&converged(&end, &ctx)).contains(&"log-readable")
    };
    let (unclean, clean) = (Reason::UncleanElection, Reason::LeaderChange);
    let results = [fails(5, 4, unclean), fails(4, 4, unclean), fails(5, 5, unclean), fails(5, 4, clean)];
    assert_eq!(results, [false, true, true, true]);
}

#[test]
fn only_a_follower_of_an_epoch_without_records_may_wait_for_its_high_watermark() {
    let fails = |replica: usize, epoch_start: i64| {
        let mut end = well();
        end.partitions[0].replicas[0].epoch_starts = Some(vec![(LeaderEpoch(4), Offset(epoch_start))]);
        end.partitions[0].replicas[replica].high_watermark = Offset(5);
        let ctx = Context { rules_off: [Rule::IdleFollowerLearnsWatermark].into(), ..Default::default() };
        fired(&converged(&end, &ctx)).contains(&"high-watermark-at-log-end")
    };
    assert_eq!([fails(1, 9), fails(1, 5), fails(0, 9)], [false, true, true]);
}

#[test]
fn replicas_may_differ_only_in_batches_that_were_cleaned() {
    let fails = |cleaned: i64| {
        let mut end = well();
        // Offsets 5 to 8.
        end.partitions[0].replicas[1].batches[1].crc = 99;
        let ctx = Context { cleaned_below: [(partition(0), Offset(cleaned))].into(), ..Default::default() };
        fired(&converged(&end, &ctx)).contains(&"replicas-equal")
    };
    assert_eq!([9, 8].map(fails), [false, true]);
}
