//! A node of our broker with a planted bug, as a program for `--kafka FILE`. The real `broker` cannot contain one.
//!
//! It has the two commands that `scenarios/examples/brokers` uses. The file `planted-bug` in the working folder names
//! the bug.
#![allow(clippy::disallowed_methods, reason = "it is a program of its own, and not a simulated node")]

use broker_env::{SharedEnv, TokioEnv};
use broker_node::{Broker, Config, parse_properties};
use broker_planted::{Bug, plant};
use broker_types::Silent;
use futures_util::future::{Either, select};
use std::error::Error;
use std::pin::pin;
use std::sync::Arc;
use tokio::signal::unix::{SignalKind, signal};

fn main() -> Result<(), Box<dyn Error>> {
    let bug = Bug::named(std::fs::read_to_string("planted-bug")?.trim()).ok_or("`planted-bug` names no bug")?;
    plant(Some(bug));
    let runtime =
        tokio::runtime::Builder::new_current_thread().on_thread_start(move || plant(Some(bug))).enable_all().build()?;
    let env: SharedEnv = TokioEnv::new(runtime.handle().clone());

    let config = |file: &str| -> Result<Config, Box<dyn Error>> {
        Ok(Config::from_properties(&parse_properties(&std::fs::read_to_string(file)?))?.config)
    };
    let words = Vec::from_iter(std::env::args().skip(1));
    match Vec::from_iter(words.iter().map(String::as_str))[..] {
        ["format", "--cluster-id", id, "--config", file] => {
            Ok(runtime.block_on(broker_node::format(&env, &config(file)?, id))?)
        }
        ["start", "--config", file] => runtime.block_on(serve(env, config(file)?)),
        _ => Err("expected `format --cluster-id ID --config FILE` or `start --config FILE`".into()),
    }
}

async fn serve(env: SharedEnv, config: Config) -> Result<(), Box<dyn Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut broker = Broker::start(env, Arc::new(Silent), config).await?;
    if matches!(select(pin!(broker.stopped()), pin!(terminate.recv())).await, Either::Left(_)) {
        return Err(broker.failure().unwrap_or("the node has failed").into());
    }
    broker.shutdown().await;
    Ok(())
}
