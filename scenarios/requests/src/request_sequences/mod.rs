//! A client that draws sequences of requests for the data path, and compares their results with a model.
//!
//! Each sequence has its own topic, group and transactional ids, so Kafka's rules prescribe what the cluster shows
//! after each request. A sequence that contradicts the [model](model) is run again with fewer operations, and the
//! shortest failing one is reported.

mod driver;
mod model;
mod operations;
mod steps;

use crate::client::Caller;
use broker_env::Task;
use checker::{Answer, Call};
use driver::{Driver, Ending};
use operations::{Drawn, Generator};
use scenarios_runner::workloads::Scene;
use std::time::Duration;

/// How long shrinking may go on after the end of the traffic.
const OVERTIME: Duration = Duration::from_secs(60);

pub(super) fn run(caller: Caller) -> Task {
    Box::pin(async move {
        let directories = caller.scenario.cluster.log_dirs;
        let mut generator = Generator::new(caller.env.entropy("workload/request-sequences"), directories);
        let mut driver = Driver::new(caller);
        loop {
            driver.caller.next_turn().await;
            let mut sequence = generator.sequence();
            let stop = driver.caller.scene.stop.clone();
            let ending = driver.run(&sequence, &|| *stop.borrow()).await;
            let Some(mut finding) = Finding::new(&driver, ending, &mut sequence) else { continue };

            shrink(&mut driver, sequence, &mut finding).await;
            drop(finding);
            driver.caller.scene.shared.client_done();
            return std::future::pending().await;
        }
    })
}

/// A sequence that contradicts the model. It is reported when it is dropped, so a fault that ends the client cannot
/// hide it.
struct Finding {
    scene: Scene,
    call: Call,
    requests: Vec<String>,
    difference: String,
}

impl Finding {
    /// Also removes the operations that have not run.
    fn new(driver: &Driver, ending: Ending, sequence: &mut Vec<Drawn>) -> Option<Self> {
        let Ending::Differs { operations, requests, difference } = ending else { return None };
        sequence.truncate(operations);
        Some(Finding { scene: driver.caller.scene.clone(), call: driver.last_call(), requests, difference })
    }
}

impl Drop for Finding {
    fn drop(&mut self) {
        let difference = Some(std::mem::take(&mut self.difference));
        let answer = Answer::Sequence { requests: std::mem::take(&mut self.requests), difference };
        self.scene.shared.sequence_ended(self.call, answer);
    }
}

/// Removes ever smaller parts of a failing sequence, and then its overlaps, as long as it still fails.
async fn shrink(driver: &mut Driver, mut sequence: Vec<Drawn>, finding: &mut Finding) {
    let env = driver.caller.env.clone();
    let stop = driver.caller.scene.stop.clone();
    let stopped = std::sync::OnceLock::new();
    let is_over = || *stop.borrow() && env.mono().since(*stopped.get_or_init(|| env.mono())) > OVERTIME;
    let mut try_candidate = async |mut candidate: Vec<Drawn>, sequence: &mut Vec<Drawn>| {
        let Ending::Differs { operations, requests, difference } = driver.run(&candidate, &is_over).await else {
            return false;
        };
        candidate.truncate(operations);
        *sequence = candidate;
        finding.call = driver.last_call();
        finding.requests = requests;
        finding.difference = difference;
        true
    };

    for size in [16, 8, 4, 2, 1, 1] {
        let mut start = 0;
        while start + size < sequence.len() && !is_over() {
            let candidate = [&sequence[..start], &sequence[start + size..]].concat();
            if !try_candidate(candidate, &mut sequence).await {
                start += size;
            }
        }
    }
    if sequence.iter().any(|drawn| drawn.overlap.is_some()) && !is_over() {
        let in_turn = sequence.iter().map(|drawn| Drawn { overlap: None, ..drawn.clone() }).collect();
        try_candidate(in_turn, &mut sequence).await;
    }
}
