//! Several clients send random sequences of all advertised APIs to a node that restarts in between.
//!
//! `HOSTILE_SEEDS=100..200` selects other seeds.

use super::caller::{Caller, SETTINGS};
use super::layouts::{draw, layout};
use super::values::{OFFSETS, TOPICS, TRANSACTIONS};
use crate::world::in_test_world;
use broker_wire::ApiKey::{self, *};
use broker_wire::api_versions::supported_versions;
use broker_wire::{Listener, decode_request, encode_request};
use std::collections::BTreeSet;

/// Sequences that build up state, which single requests rarely would.
const CLIENT_STORIES: &[&[ApiKey]] = &[
    &[JoinGroup, JoinGroup, SyncGroup, Heartbeat, OffsetCommit],
    &[JoinGroup, SyncGroup, LeaveGroup],
    &[ConsumerGroupHeartbeat, ConsumerGroupHeartbeat, OffsetCommit, ConsumerGroupHeartbeat],
    &[AlterShareGroupOffsets, ShareGroupHeartbeat, Produce, ShareFetch, ShareFetch, ShareAcknowledge, ShareFetch],
    &[StreamsGroupHeartbeat, StreamsGroupHeartbeat, StreamsGroupDescribe],
    &[InitProducerId, AddPartitionsToTxn, Produce, Produce, ListTransactions],
    &[AddPartitionsToTxn, Produce, AddOffsetsToTxn, TxnOffsetCommit, EndTxn],
    &[CreateTopics, FindCoordinator, Metadata, IncrementalAlterConfigs, Produce, Fetch, Fetch],
];
const NODE_STORIES: &[&[ApiKey]] = &[
    &[BrokerRegistration, BrokerHeartbeat, CreateTopics, AlterPartition, AllocateProducerIds],
    &[DescribeQuorum, Fetch, Vote],
];

async fn send_some(mut caller: Caller, listeners: &[Listener]) -> Caller {
    for _ in 0..15 {
        caller.listener = caller.pick(listeners);
        caller.topic = if caller.below(4) == 0 { caller.pick(&TOPICS) } else { "a" };
        let stories = if caller.listener == Listener::Broker { CLIENT_STORIES } else { NODE_STORIES };
        let single = [caller.pick(supported_versions(caller.listener)).api_key];
        for &api in if caller.below(3) == 0 { caller.pick(stories) } else { &single[..] } {
            let versions = api.versions();
            let any = caller.pick(&(versions.min..=versions.max).collect::<Vec<_>>());
            let version = caller.pick(&[any, any, versions.max]);
            caller.oddness = caller.pick(&[0, 0, 10, 10, 40]);
            caller.call(api, version).await;
        }
    }
    caller
}

/// Checks that the controller, the replicas and the coordinators answer. With `must_write`, they must also accept writes.
async fn probe(mut caller: Caller, must_write: bool) {
    if must_write {
        caller.create_topics().await;
        for topic in [OFFSETS, TRANSACTIONS, caller.topic] {
            // Valid settings can forbid every write.
            let reset = format!("[ i8=2 text={topic} [ text=max.message.bytes text=1000000 ] ] bool=0");
            caller.call_with(AlterConfigs, 2, &reset).await;
        }
        for broker in ["", "1"] {
            let reset = format!("[ i8=4 text={broker} -[ ] ] bool=0");
            caller.call_with(AlterConfigs, 2, &reset).await;
        }
        caller.write_everywhere().await;
    }
    for api in [DescribeQuorum, DescribeLogDirs, ListGroups, ListTransactions] {
        caller.call(api, api.versions().max).await.expect("a response");
    }
}

/// Returns the APIs that were answered, and the states that were reached.
fn run(seed: u64, listeners: &'static [Listener]) -> (Vec<(Listener, ApiKey)>, Vec<&'static str>) {
    println!("seed {seed}");
    let settings = format!("{SETTINGS}\nauto.create.topics.enable={}", seed.is_multiple_of(2));
    in_test_world(seed, &settings, move |world| async move {
        let host = world.add_client();
        // Requests to the controller may remove the broker, or place partitions on one that does not exist.
        let must_write = listeners == [Listener::Broker];
        let check = |must_write| world.on(host, move |env| probe(Caller::new(env, "probe", seed), must_write));
        check(true).await;
        let topic = world.topic_with("a", 2).await;
        let mut callers = Vec::new();
        for (number, name) in (0..).zip(["c0", "c1", "c2", "c3"]) {
            let mut caller = Caller::new(world.sim.env(host).expect("it runs"), name, seed << 8 | number);
            (caller.group, caller.is_static) = (caller.pick(&["g", "g", "h"]), caller.below(2) == 0);
            caller.topic_ids.insert("a".to_owned(), topic.0);
            callers.push(caller);
        }
        for round in seed..seed + 4 {
            let tasks: Vec<_> = callers.drain(..).map(|one| world.begin(host, |_| send_some(one, listeners))).collect();
            for task in tasks {
                callers.push(task.await.expect("a client ends by itself"));
            }
            check(must_write).await;
            match round % 4 {
                // Sessions and transactions time out.
                0 => world.sleep(75).await,
                1 => world.restart(true).await,
                2 => world.restart(false).await,
                _ => world.lose_power().await,
            }
            check(must_write).await;
        }
        let answered = callers.iter().flat_map(|caller| caller.answered.clone()).collect();
        (answered, callers.into_iter().flat_map(|caller| caller.reached).collect())
    })
}

fn run_seeds(listeners: &'static [Listener], states: &[&str]) {
    if let Ok(seeds) = std::env::var("HOSTILE_SEEDS") {
        let (first, end) = seeds.split_once("..").expect("a range such as 100..200");
        let seeds = first.parse().expect("a seed")..end.parse().expect("a seed");
        let failed: Vec<u64> =
            seeds.filter(|&seed| std::panic::catch_unwind(|| run(seed, listeners)).is_err()).collect();
        return assert!(failed.is_empty(), "failed seeds: {failed:?}");
    }
    let (mut answered, mut reached) = (BTreeSet::new(), BTreeSet::new());
    for (apis, states) in (0..12).map(|seed| run(seed, listeners)) {
        answered.extend(apis);
        reached.extend(states);
    }
    for &listener in listeners {
        for range in supported_versions(listener) {
            assert!(answered.contains(&(listener, range.api_key)), "{listener:?} never answered {}", range.api_key);
        }
    }
    for state in states {
        assert!(reached.contains(state), "no run reached the state `{state}`");
    }
}

#[test]
fn the_node_accepts_writes_after_any_requests_of_clients() {
    let groups = ["several classic members", "classic assignment", "consumer member", "committed offset"];
    let transactions = ["open transaction", "transactional record", "pending offset", "ended transaction"];
    run_seeds(&[Listener::Broker], &[&groups[..], &transactions, &["fetch session"]].concat());
}

#[test]
fn the_node_answers_after_any_requests_to_both_listeners() {
    run_seeds(&[Listener::Broker, Listener::Controller], &["second broker"]);
}

#[test]
fn every_advertised_version_has_a_layout_that_matches_its_schema() {
    in_test_world(1, "", |world| async move {
        let mut caller = Caller::new(world.sim.env(world.add_client()).expect("it runs"), "c0", 1);
        caller.producer = (0, 0);
        for listener in [Listener::Broker, Listener::Controller] {
            for api in supported_versions(listener).iter().map(|range| range.api_key) {
                // Without empty and null arrays, which would hide their fields.
                let fields = layout(api).1.replace("-[", "[").replace("-*", "*").replace('!', "?");
                for version in api.versions().min..=api.versions().max {
                    let frame = draw(&mut caller, api, version, &fields);
                    let (header, request) = decode_request(listener, frame.clone()).unwrap();
                    let again = encode_request(version, 7, header.client_id.as_ref(), &request).unwrap();
                    assert_eq!(again.slice(4..), frame, "{api} v{version}");
                }
            }
        }
    });
}
