//! The phases of a simulated run on a broker that is known only from its responses.

use super::clients::Clients;
use super::evidence::Evidence;
use super::heal::LAST_TRAFFIC;
use super::options::Phase;
use super::setup::Setup;
use super::{outcome, time_limits};
use crate::black_box::{BlackBox, Progress, RESPONSE};
use crate::declared::CONVERGES_WITHIN;
use crate::faults::Faults;
use crate::faults::nemesis::Schedule;
use crate::history::START;
use checker::EndState;
use checker::RequirementKind::Limit;
use std::time::Duration;

/// For the dependencies and the brokers to start, and again for each later step of the boot.
const BOOT: Duration = Duration::from_secs(180);
/// The least time for each partition to accept a write after the faults. A scenario does not know this broker's timers.
const RECOVERY: Duration = Duration::from_secs(60);

pub(super) async fn phases(setup: &Setup, clients: &dyn Clients, schedule: Schedule) -> Evidence {
    let Setup { scenario, scene, .. } = setup;
    let cut_off = |why| setup.notes().cut_off(scenario, scene.now(), EndState::default(), why);
    let progress = |_phase| {
        setup.report_progress();
        false
    };
    let mut cluster = match boot(setup, &progress).await {
        Ok(cluster) => cluster,
        Err(why) => return Evidence { boot_failed: true, ..cut_off(format!("the cluster did not get ready: {why}")) },
    };
    setup.notes().results.extend(outcome::shortfalls(scenario, &schedule));

    let mut faults = match clients.work(setup, schedule).await {
        Ok(faults) => faults,
        Err(why) => return cut_off(why),
    };
    let end = recover(setup, &mut cluster, &mut faults).await;

    setup.status.enter(Phase::FinalChecks);
    cluster.read_everything(scenario).await;
    let lines = faults.lines();
    let mut notes = setup.notes();
    notes.results.extend(faults.results(scenario, &lines));
    if scenario.expect.converges_within.is_some() {
        notes.results.push(
            Limit.skipped(
                CONVERGES_WITHIN,
                "`converges-within` needs the state of all replicas, which no response shows",
            ),
        );
    }
    notes.faults = lines;
    notes.context = cluster.context.clone();
    notes.evidence(scenario, end, cluster.context.final_reads_reached_end).lacking(cluster.context.incomplete)
}

/// Returns at [`START`] or later.
async fn boot<'a>(setup: &'a Setup, progress: Progress<'a>) -> Result<BlackBox<'a>, String> {
    let Setup { scenario, scene, admin, .. } = setup;
    let world = &setup.cluster.world;
    let mut cluster = BlackBox::connect(admin.clone(), scene.clone(), BOOT, progress).await?;

    cluster.context.nodes.clear();
    for (id, address) in &cluster.brokers {
        let Some(node) = scene.shared.view(|view| view.advertised.hosts.get(&address.host).copied()) else {
            let host = &address.host;
            let port = address.port;
            return Err(format!("node {id} advertises {host}:{port}, which is not a host of `brokers`"));
        };
        // A standby can take over the id of its primary.
        if cluster.brokers.len() >= setup.cluster.hosts.len() {
            cluster.context.nodes.insert(*id, world.name(setup.cluster.hosts[&node]));
        }
    }
    cluster.create_topics(scenario, time_limits::BOOT).await?;
    cluster.await_leaders(BOOT).await?;
    setup.notes().context = cluster.context.clone();

    world.sleep_until(START).await;
    let versions = cluster.features.0.iter().map(|(api, version)| (*api as i16, *version)).collect();
    scene.shared.mailbox(|mailbox| mailbox.api_versions = Some(versions));
    setup.status.enter(Phase::Traffic);
    Ok(cluster)
}

/// Ends the faults and the traffic, and finds out whether the cluster serves its clients again.
async fn recover(setup: &Setup, cluster: &mut BlackBox<'_>, faults: &mut Faults<'_>) -> EndState {
    let Setup { scenario, scene, .. } = setup;
    let world = &setup.cluster.world;
    setup.status.enter(Phase::Heal);
    faults.heal(&setup.cluster.hosts.keys().copied().collect(), time_limits::STOPPING).await;
    setup.note_faults(faults);
    let deadline = world.now() + time_limits::recovery(scenario).max(RECOVERY);

    world.sleep(LAST_TRAFFIC).await;
    setup.stop.send(true);
    scene.shared.traffic_ended(scene.now());
    cluster.finish_clients(scenario, setup.clients.len() - scene.shared.members.len()).await;

    let canaries = cluster.send_canaries(deadline.since(world.now()).max(RESPONSE)).await;
    let mut end = EndState { canaries, ..EndState::default() };
    // The other waits would only time out.
    if end.canaries.iter().all(|canary| canary.error.is_none()) {
        let ends = cluster.ends(time_limits::CLIENTS).await;
        end.readable = cluster.await_transactions(scenario, &ends).await;
        end.canaries.extend(cluster.await_groups(scenario, &ends).await);
    }
    cluster.finish_members(scenario).await;
    end
}
