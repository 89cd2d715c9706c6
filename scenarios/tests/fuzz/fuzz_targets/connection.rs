//! Sends bytes to a real node in a simulated world. The first byte selects the listener. Afterwards, the node must still
//! serve the next client.

#![no_main]

#[allow(dead_code)]
#[path = "../../hostile/world.rs"]
mod world;

use broker_wire::Request;
use broker_wire::messages::ApiVersionsRequest;
use std::time::Duration;
use world::{BROKER, CONTROLLER, Raw, Received, in_test_world};

fn converse(bytes: &[u8]) {
    let [choice, sent @ ..] = bytes else { return };
    let (to, sent) = (if choice & 1 == 0 { BROKER } else { CONTROLLER }, sent.to_vec());
    in_test_world(1, "", move |world| async move {
        let served = world.on(world.add_client(), move |env| async move {
            let mut hostile = Raw::open(&env, to).await.expect("the node takes connections");
            hostile.send(sent).await;
            while let Received::Frame(_) = hostile.frame(Duration::from_millis(200)).await {}
            let mut honest = Raw::open(&env, to).await.expect("the node takes connections");
            honest.ask(0, &Request::ApiVersions(ApiVersionsRequest::default()), Duration::from_secs(10)).await
        });
        assert!(served.await.is_some());
    });
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| converse(bytes));
