//! Ends, pauses and starts the hosts of dependencies, as the steps of a scenario say.

use scenarios_runner::cluster::Shared;
use scenarios_runner::cluster::mailbox::{Interference, OutsideFault};
use sim::{HostId, World};
use std::sync::Arc;
use std::task::Poll;

/// Never returns.
pub(super) async fn follow(world: World, shared: Arc<Shared>) {
    // The faults that have had their effect and last, each with its index.
    let mut lasting: Vec<(usize, HostId)> = Vec::new();
    std::future::poll_fn(|cx| {
        let (faults, hosts) = shared.mailbox(|mailbox| {
            mailbox.bridge = Some(cx.waker().clone());
            let faults = mailbox.faults.clone();
            mailbox.faults.iter_mut().for_each(|fault| fault.is_new = false);
            (faults, Vec::from_iter(mailbox.instances.iter().map(|instance| instance.host)))
        });

        for (index, fault) in faults.iter().enumerate().filter(|(_, fault)| fault.is_new) {
            if let Some(&host) = hosts.get(fault.instance)
                && begin(&world, fault, host)
            {
                shared.mailbox(|mailbox| mailbox.faults[index].hits = 1);
                lasting.push((index, host));
            }
        }
        for (index, host) in lasting.extract_if(.., |(index, _)| faults[*index].ended.is_some()) {
            match faults[index].what {
                Interference::Stop { .. } => _ = world.start(host),
                Interference::Pause => _ = world.resume(host),
                _ => {}
            }
        }
        Poll::<()>::Pending
    })
    .await;
}

/// Returns whether the fault has an effect. The connections between services carry out their own faults.
fn begin(world: &World, fault: &OutsideFault, host: HostId) -> bool {
    match fault.what {
        Interference::Stop { .. } => world.crash(host),
        Interference::Pause => world.pause(host),
        Interference::Isolate => world.is_up(host),
        _ => false,
    }
}
