//! Clients that only ask. They choose leaders and coordinators from what the nodes report, so that requests reach a new one in
//! its first moments. Some requests go to other brokers, or have other epochs.

mod cluster;
mod coordinators;
mod logs;

use crate::client::Caller;
use broker_env::Task;

pub(super) fn run(mut caller: Caller) -> Task {
    Box::pin(async move {
        let (mut logs, session) = (logs::Logs::default(), caller.scene.recorder.session());
        let caller = &mut caller;
        let has_streams =
            caller.scenario.memberships().any(|(_, one)| one.protocol == scenarios_file::GroupProtocol::Streams);
        loop {
            caller.next_turn().await;
            let _ = match caller.below(20) {
                0 => cluster::metadata(caller).await,
                1 => cluster::partitions(caller).await,
                2 => cluster::quorum(caller).await,
                3 => cluster::configs(caller).await,
                4 => coordinators::classic_group(caller).await,
                5 => coordinators::consumer_group(caller).await,
                6 => coordinators::offsets(caller, session).await,
                7 => coordinators::transactions(caller).await,
                8 => coordinators::groups(caller).await,
                9..=10 => logs::producers(caller).await,
                11..=13 => logs.search(caller).await,
                14..=15 if has_streams => coordinators::streams_group(caller).await,
                _ => logs::ends(caller).await,
            };
        }
    })
}
