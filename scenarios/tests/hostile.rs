//! Hostile and slow clients, and a slow disk, against a real node in a simulated world, next to an honest client.
//!
//! The node closes the connection of a hostile client and counts the reason. The honest client continues, and the memory of
//! the whole world (node, network and clients) stays below a limit.

#[path = "hostile/bytes.rs"]
mod bytes;
mod configuration;
#[path = "hostile/disk.rs"]
mod disk;
#[path = "hostile/requests/mod.rs"]
mod requests;
#[path = "hostile/world.rs"]
mod world;

use ::bytes::Bytes;
use broker_types::TopicId;
use broker_wire::Request;
use broker_wire::messages::convert::to_uuid;
use broker_wire::messages::{ApiKey, ApiVersionsRequest, FetchRequest, MetadataRequest, StrBytes, fetch_request};
use std::time::Duration;
use world::{BROKER, Raw, Received, TestWorld, allocated, in_test_world, newest, wire};

/// The longest time that the honest client may wait for a record.
const UNHARMED: Duration = Duration::from_millis(500);
const MB: isize = 1 << 20;

async fn assert_unharmed(honest: world::Honest, at_least: u64) {
    let work = honest.end().await;
    assert!(work.records >= at_least && work.slowest <= UNHARMED, "{work:?}");
}

/// A fetch with the longest possible wait.
fn long_poll(topic: TopicId) -> Bytes {
    let partition = fetch_request::FetchPartition::default().with_fetch_offset(0).with_partition_max_bytes(1 << 20);
    let topic = fetch_request::FetchTopic::default().with_topic_id(to_uuid(topic)).with_partitions(vec![partition]);
    let fetch = FetchRequest::default()
        .with_max_wait_ms(i32::MAX)
        .with_min_bytes(i32::MAX)
        .with_max_bytes(i32::MAX)
        .with_topics(vec![topic]);
    wire(newest(ApiKey::Fetch), &Request::Fetch(fetch))
}

fn api_versions() -> Request {
    let name = |text| StrBytes::from_static_str(text);
    let body =
        ApiVersionsRequest::default().with_client_software_name(name("c")).with_client_software_version(name("1"));
    Request::ApiVersions(body)
}

/// Opens connections from the hosts in turn.
async fn crowd(world: &TestWorld, hosts: &[sim::HostId], count: usize, first: Option<Bytes>) -> Vec<Raw> {
    let mut crowd = Vec::new();
    for number in 0..count {
        let first = first.clone();
        let joined = world.on(hosts[number % hosts.len()], |env| async move {
            let mut raw = Raw::open(&env, BROKER).await?;
            if let Some(first) = first {
                assert!(raw.send(first).await);
            }
            Some(raw)
        });
        crowd.push(joined.await.unwrap_or_else(|| panic!("connection {number} was refused")));
    }
    crowd
}

#[test]
fn two_thousand_idle_connections_need_little_memory_and_are_closed() {
    in_test_world(1, "connections.max.idle.ms=60000", |world| async move {
        let honest = world.honest().await;
        let hosts: Vec<_> = (0..8).map(|_| world.add_client()).collect();
        world.sleep(1).await;
        let before = (world.connections(), allocated());
        // The oldest version has the smallest response, which stays in the network until the client reads it.
        let request = wire(0, &Request::ApiVersions(ApiVersionsRequest::default()));
        // Half of them never send a request.
        let crowd = [crowd(&world, &hosts, 1000, None).await, crowd(&world, &hosts, 1000, Some(request)).await];
        world.sleep(1).await;
        assert_eq!(world.connections() - before.0, 2000);
        let cost = (allocated() - before.1) / 2000;
        println!("{cost} bytes for each connection, both ends and the network between them");
        assert!(cost < 8 << 10, "{cost} bytes for an idle connection");
        world.sleep(65).await;
        // The node also closes idle connections of the honest client.
        assert!(world.closed()["idle"] >= 2000 && world.connections() <= before.0, "{:?}", world.closed());
        let open = world.on(hosts[0], |_| async move {
            let mut open = 0;
            for mut raw in crowd.into_iter().flatten() {
                let mut received = raw.frame(Duration::from_secs(1)).await;
                if let Received::Frame(_) = received {
                    received = raw.frame(Duration::from_secs(1)).await;
                }
                open += u32::from(received != Received::Closed);
            }
            open
        });
        assert_eq!(open.await, 0);
        assert_unharmed(honest, 1000).await;
    });
}

#[test]
fn a_client_that_never_reads_responses_is_closed() {
    in_test_world(2, "connections.max.idle.ms=60000", |world| async move {
        let honest = world.honest().await;
        let hosts: Vec<_> = (0..5).map(|_| world.add_client()).collect();
        let before = (world.connections(), allocated());
        // The responses are much larger than the send buffer.
        let request = wire(newest(ApiKey::ApiVersions), &api_versions());
        let many: Bytes = request.repeat(5_000).into();
        let crowd = crowd(&world, &hosts, 50, Some(many.clone())).await;
        world.sleep(20).await;
        let cost = (allocated() - before.1) / 50;
        println!("{cost} bytes for each that does not read");
        // The network buffers in both directions are full.
        assert!(cost < 2 * 256 * 1024 + (300 << 10), "{cost} bytes for one that does not read");
        world.sleep(65).await;
        assert_eq!(world.closed().get("reply-not-read"), Some(&50), "{:?}", world.closed());
        assert!(world.connections() <= before.0);
        drop(crowd);
        assert_unharmed(honest, 1000).await;
    });
}

#[test]
fn a_request_that_arrives_too_slowly_is_closed() {
    in_test_world(3, "connections.max.idle.ms=30000", |world| async move {
        let honest = world.honest().await;
        let slow = world.add_client();
        let (sent, received) = world
            .on(slow, |env| async move {
                let mut raw = Raw::open(&env, BROKER).await.unwrap();
                let mut sent = 0;
                raw.send((1_000_000_i32).to_be_bytes().to_vec()).await;
                while raw.send(vec![0]).await && sent < 100 {
                    sent += 1;
                    if raw.frame(Duration::from_secs(1)).await == Received::Closed {
                        break;
                    }
                }
                (sent, raw.frame(Duration::from_secs(1)).await)
            })
            .await;
        assert_eq!(received, Received::Closed);
        assert!((25..35).contains(&sent), "{sent} seconds");
        assert_eq!(world.closed().get("unfinished-frame"), Some(&1), "{:?}", world.closed());
        assert_unharmed(honest, 500).await;
    });
}

#[test]
fn a_client_that_leaves_during_a_long_poll_frees_its_memory() {
    in_test_world(4, "", |world| async move {
        let honest = world.honest().await;
        let topic = world.topic("silent").await;
        let hosts: Vec<_> = (0..4).map(|_| world.add_client()).collect();
        world.sleep(2).await;
        let before = (world.connections(), allocated());
        for _ in 0..10 {
            let crowd = crowd(&world, &hosts, 100, Some(long_poll(topic))).await;
            world.sleep(1).await;
            assert_eq!(world.connections() - before.0, 100, "{:?}", world.closed());
            drop(crowd);
            world.sleep(1).await;
            assert_eq!(world.connections(), before.0);
        }
        // The requests are freed a little later.
        world.sleep(10).await;
        let cost = allocated() - before.1;
        assert!(cost < 3 * MB, "{cost} bytes were not freed");
        assert_unharmed(honest, 500).await;
    });
}

#[test]
fn clients_that_lose_power_during_a_long_poll_are_closed() {
    in_test_world(5, "connections.max.idle.ms=120000", |world| async move {
        let honest = world.honest().await;
        let topic = world.topic("silent").await;
        let host = world.add_client();
        world.sleep(2).await;
        let before = world.connections();
        let crowd = crowd(&world, &[host], 200, Some(long_poll(topic))).await;
        world.sleep(1).await;
        assert_eq!(world.connections() - before, 200);
        world.sim.power_loss(host);
        drop(crowd);
        world.sleep(125).await;
        assert!(world.connections() <= before, "{:?}", world.closed());
        assert_unharmed(honest, 2000).await;
    });
}

#[test]
fn a_long_poll_ends_at_the_idle_limit() {
    in_test_world(6, "connections.max.idle.ms=30000", |world| async move {
        let topic = world.topic("silent").await;
        let host = world.add_client();
        let received = world
            .on(host, move |env| async move {
                let mut raw = Raw::open(&env, BROKER).await.unwrap();
                raw.send(long_poll(topic)).await;
                let started = env.mono();
                let received = raw.frame(Duration::from_secs(100)).await;
                (received, env.mono().since(started).as_secs())
            })
            .await;
        assert!(matches!(received, (_, 29..=31)), "{received:?}");
    });
}

#[test]
fn connections_are_limited_for_each_address_and_for_the_broker() {
    in_test_world(
        7,
        "max.connections=40\nmax.connections.per.ip=20\nconnections.max.idle.ms=3600000",
        |world| async move {
            // The node has connections to its own controller, and opens one more to create a topic.
            world.topic("silent").await;
            world.sleep(2).await;
            let own = world.connections();
            let honest = world.honest().await;
            let used = usize::try_from(world.connections() - own).unwrap();
            let [one, two, three] = [world.add_client(), world.add_client(), world.add_client()];
            let first = crowd(&world, &[one], 20, None).await;
            // The 21st connection of an address is closed before it can send a request.
            let asks = |env| async move {
                let mut raw = Raw::open(&env, BROKER).await?;
                raw.ask(0, &Request::ApiVersions(ApiVersionsRequest::default()), Duration::from_secs(20)).await
            };
            assert!(world.on(one, asks).await.is_none());
            assert_eq!(world.refused(), 1);
            // The honest client uses some of the 40 connections, and the second host takes the rest.
            let second = crowd(&world, &[two], 20 - used, None).await;
            world.sleep(1).await;
            assert_eq!(world.connections(), 40 + own);
            let mut waiting = world.begin(three, asks);
            world.sleep(10).await;
            assert!(waiting.try_recv().is_err(), "it should wait");
            drop(second);
            world.sleep(1).await;
            assert!(waiting.try_recv().expect("it should be served").is_some());
            assert_eq!(world.refused(), 1);
            drop(first);
            assert_unharmed(honest, 500).await;
        },
    );
}

#[test]
fn wrong_frame_lengths_close_the_connection_and_allocate_nothing() {
    in_test_world(8, "socket.request.max.bytes=10000000", |world| async move {
        let honest = world.honest().await;
        let host = world.add_client();
        let before = allocated();
        for (length, reason) in [
            (-1, "negative-frame-length"),
            (i32::MIN, "negative-frame-length"),
            (10_000_001, "frame-too-large"),
            (i32::MAX, "frame-too-large"),
            (0, "short-header"),
            (7, "short-header"),
        ] {
            let count = world.closed().get(reason).copied().unwrap_or(0);
            let received = world.on(host, move |env| async move {
                let mut raw = Raw::open(&env, BROKER).await.unwrap();
                raw.send([length.to_be_bytes().to_vec(), vec![0; 8]].concat()).await;
                raw.frame(Duration::from_secs(5)).await
            });
            assert_eq!(received.await, Received::Closed, "{length}");
            assert_eq!(world.closed().get(reason), Some(&(count + 1)), "{length}: {:?}", world.closed());
        }
        // 100 clients announce ten megabytes each and send almost nothing.
        let promise = [10_000_000_i32.to_be_bytes().to_vec(), vec![0; 100]].concat();
        let crowd = crowd(&world, &[host], 100, Some(promise.into())).await;
        world.sleep(1).await;
        let cost = (allocated() - before) / 100;
        assert!(cost < 16 << 10, "{cost} bytes for an announced frame");
        drop(crowd);
        assert_unharmed(honest, 50).await;
    });
}

#[test]
fn unfinished_large_requests_share_a_limit_and_do_not_block_small_ones() {
    in_test_world(9, "queued.max.request.bytes=4000000\nconnections.max.idle.ms=60000", |world| async move {
        let honest = world.honest().await;
        let hosts: Vec<_> = (0..4).map(|_| world.add_client()).collect();
        let before = allocated();
        // 40 clients send a request of one megabyte without its end.
        let most = Bytes::from([1_000_000_i32.to_be_bytes().to_vec(), vec![0; 999_000]].concat());
        let tries: Vec<_> = (0..40)
            .map(|number: usize| {
                let most = most.clone();
                world.begin(hosts[number % 4], |env| async move {
                    let mut raw = Raw::open(&env, BROKER).await.unwrap();
                    let taken = raw.send(most).await;
                    raw.frame(Duration::from_secs(100)).await;
                    taken
                })
            })
            .collect();
        world.sleep(30).await;
        // Four requests fit into the limit. The others wait in the network.
        let cost = allocated() - before;
        println!("{cost} bytes for forty large requests");
        assert!(cost < 40 * 700 * 1024 + 16 * MB, "{cost} bytes");
        world.sleep(70).await;
        assert_eq!(world.closed().get("unfinished-frame"), Some(&40), "{:?}", world.closed());
        let mut taken = 0;
        for one in tries {
            taken += usize::from(one.await.unwrap());
        }
        assert!((4..8).contains(&taken), "{taken} were read");
        // Now there is room for a large request again.
        let host = world.add_client();
        let served = world.on(host, |env| async move {
            let names = (0..60_000).map(|number| {
                let name = StrBytes::from_string(format!("no-such-topic-{number:08}"));
                broker_wire::messages::metadata_request::MetadataRequestTopic::default()
                    .with_name(Some(broker_wire::messages::TopicName(name)))
            });
            let body = MetadataRequest::default().with_topics(Some(names.collect()));
            let mut raw = Raw::open(&env, BROKER).await.unwrap();
            raw.ask(newest(ApiKey::Metadata), &Request::Metadata(body), Duration::from_secs(30)).await
        });
        assert!(served.await.is_some());
        assert_unharmed(honest, 1000).await;
    });
}

#[test]
fn a_topic_that_is_requested_ten_thousand_times_is_described_once() {
    in_test_world(10, "", |world| async move {
        let topic = world.topic("wide").await;
        let host = world.add_client();
        let body = {
            use broker_wire::messages::metadata_request::MetadataRequestTopic;
            let one = MetadataRequestTopic::default().with_name(None).with_topic_id(to_uuid(topic));
            MetadataRequest::default().with_topics(Some(vec![one; 10_000]))
        };
        let answer = world.on(host, |env| async move {
            let mut raw = Raw::open(&env, BROKER).await.unwrap();
            raw.ask(newest(ApiKey::Metadata), &Request::Metadata(body), Duration::from_secs(30)).await
        });
        let Some(broker_wire::Response::Metadata(answer)) = answer.await else { panic!("no answer") };
        assert_eq!(answer.topics.len(), 1);
    });
}
