//! Which scenarios can run on a broker that a file describes.

use super::features::{BrokerFeatures, Feature};
use reports::FaultKind;
use reports::text::counted;
use scenarios_file::{
    Acks, Action, BrokerSystem, Cluster, EventKind, ExpectedVerdict, GroupProtocol, PartitionGauge, Predicate,
    Scenario, Step, Subject, Target, Trigger, Workload,
};
use std::collections::BTreeSet;

const INSIDE: &str = "no response shows it";
const SETTINGS: &str = "the file decides how the brokers are set up";

/// A part of a scenario, and why it is refused.
type Refusal = (String, String);

/// A sentence for each part of a scenario that does not work with this system. The scenario already has its nodes.
pub fn refusals(system: &BrokerSystem, scenario: &Scenario) -> Vec<String> {
    let features = BrokerFeatures::of(system);
    let mut all = of_settings(scenario);
    all.extend(scenario.workloads.iter().filter_map(|workload| of_workload(&features, workload)));
    all.extend(scenario.steps.iter().filter_map(|step| of_step(system, step)));
    all.extend(scenario.actions().filter_map(|action| of_action(action.kind())));
    all.extend(targets(scenario).iter().filter_map(|(_, target, _)| of_target(system, target)));
    all.extend(beyond_promise(system, scenario));

    all.sort();
    all.dedup();
    all.into_iter().map(|(what, why)| format!("{what} does not work with {}: {why}", system.given)).collect()
}

fn of_settings(scenario: &Scenario) -> Vec<Refusal> {
    let cluster = &scenario.cluster;
    let expect = &scenario.expect;
    let usual = Cluster::default();
    let has_features = cluster.wanted_transaction_version().is_some() || cluster.wants_eligible_leaders().is_some();
    let has_layout = !cluster.racks.is_empty() || cluster.log_dirs != usual.log_dirs;
    let has_sequences = scenario.workloads.iter().any(|workload| matches!(workload, Workload::RequestSequences(_)));
    let has_faults = scenario.actions().next().is_some();
    let parts = [
        (has_sequences && has_faults, "`request-sequences` with faults", "no response shows what a fault has changed"),
        (has_features || cluster.kafka_version.is_some(), "a version or a feature level", SETTINGS),
        (has_layout, "`racks` or `log-dirs`", SETTINGS),
        (scenario.topics.iter().any(|topic| !topic.replicas.is_empty()), "a list of `replicas`", SETTINGS),
        (scenario.disk.capacity.is_some(), "a disk's `capacity`", "`survives` does not cover full disks"),
        (expect.verdict != ExpectedVerdict::Pass, "an expected failure", "each failure is a finding"),
        (!expect.at_most.is_empty(), "`at-most`", "its measures need the inside of a broker"),
        (!expect.by.values().all(is_visible), "a condition of `by`", INSIDE),
    ];
    let parts = parts.into_iter().filter(|(is_there, ..)| *is_there);
    let mut all = Vec::from_iter(parts.map(|(_, what, why)| (what.to_owned(), why.to_owned())));

    let of_topics = scenario.topics.iter().flat_map(|topic| topic.config.keys());
    let keys = cluster.config.keys().chain(of_topics).filter(|key| *key != "min.insync.replicas");
    all.extend(keys.map(|key| (format!("the setting `{key}`"), SETTINGS.to_owned())));
    all
}

fn is_visible(predicate: &Predicate) -> bool {
    matches!(predicate.subject, Subject::Partition { gauge: PartitionGauge::Acked, .. })
}

fn of_workload(features: &BrokerFeatures, workload: &Workload) -> Option<Refusal> {
    let protocol = workload.membership().map(|(_, group)| group.protocol);
    let why = match workload {
        Workload::Produce(producers) if producers.acks != Acks::All => "`survives` is about acks=all".to_owned(),
        _ if workload.transactional().is_some_and(|clients| clients.version < 2) => {
            "the broker chooses the version of transactions".to_owned()
        }
        Workload::Produce(_)
        | Workload::Consume(_)
        | Workload::Transform(_)
        | Workload::Transfer(_)
        | Workload::ListAppend(_)
        | Workload::RequestSequences(_)
            if protocol != Some(GroupProtocol::Streams) =>
        {
            let lacking = Feature::needed_by(workload).into_iter().find_map(|feature| features.lacks(feature))?;
            format!("it tests {lacking}")
        }
        _ => "its checks need the inside of a broker".to_owned(),
    };
    Some((format!("the workload `{}`", workload.word()), why))
}

fn of_step(system: &BrokerSystem, step: &Step) -> Option<Refusal> {
    let is_called = |name: &str, hosts: &[scenarios_file::SystemHost]| {
        hosts.iter().any(|host| host.name == name || host.aliases.iter().any(|alias| alias == name))
    };
    let is_unknown = |name: &&String| !is_called(name, &system.brokers) && !is_called(name, &system.dependencies);
    let ends_process = matches!(step.action.kind(), FaultKind::KillCommand);
    let why = match &step.trigger {
        _ if let Some(name) = step.services().iter().find(is_unknown) => format!("it has no service `{name}`"),
        _ if ends_process && step.action.service().is_some_and(|name| is_called(name, &system.brokers)) => {
            "that service is a broker; use `crash`".to_owned()
        }
        _ if step.action.directory().is_some() => SETTINGS.to_owned(),
        Trigger::When(predicate) if !is_visible(predicate) => format!("no response shows `{predicate}`"),
        Trigger::On(on) if on.event != EventKind::Message => format!("no response shows the event `{}`", on.event),
        _ => return None,
    };
    Some((format!("the step `{}`", step.action.word()), why))
}

fn of_action(kind: FaultKind) -> Option<Refusal> {
    use FaultKind::*;
    match kind {
        Crash | Shutdown | Restart | RollingRestart | PowerLoss | Wipe => None,
        Pause | Partition | Isolate | SlowLink | LossyLink | FlakyLink | Throttle | Heal | Check => None,
        DropRequest | DelayRequest | DropResponse | DelayResponse | SlowDisk | StallDisk | StallSyncs => None,
        JoinGroup | LeaveGroup | RestartConsumer | PauseClient | CrashClient => None,
        RestartProducer | PauseProducer | CrashProducer => None,
        KillCommand | PauseCommand | IsolateCommand | RefuseConnections | IgnoreConnections => None,
        CutConnection | DelayMessage | SplitMessage | BreakConnection => None,
        _ => Some((format!("the step `{}`", kind.word()), "the file promises nothing about it".to_owned())),
    }
}

fn of_target(system: &BrokerSystem, target: &Target) -> Option<Refusal> {
    let why = match target {
        Target::Broker(number) if *number as usize > system.brokers.len() => {
            format!("it has {}", counted(system.brokers.len() as u64, "broker"))
        }
        Target::Follower(_, number) if *number >= system.replication_factor => {
            format!("its replication factor is {}", system.replication_factor)
        }
        Target::Controller(_) | Target::ActiveController | Target::AnyController | Target::EventNode => INSIDE.into(),
        _ => return None,
    };
    Some((format!("the target `{target}`"), why))
}

/// Each target with its fault, and whether that can hit another broker each time.
fn targets(scenario: &Scenario) -> Vec<(FaultKind, Target, bool)> {
    let mut all = Vec::new();
    for (index, mut action) in scenario.actions().enumerate() {
        let kind = action.kind();
        let nemesis = index.checked_sub(scenario.steps.len());
        let is_repeated = nemesis.is_some() || matches!(action, Action::RollingRestart(_));
        all.extend(action.targets_mut().into_iter().map(|target| (kind, target.clone(), is_repeated)));
        let pool = nemesis.iter().flat_map(|index| &scenario.nemesis[*index].pool().nodes.0);
        all.extend(pool.map(|target| (kind, target.clone(), true)));
    }
    all
}

/// A role counts as another broker each time, because it can move.
fn beyond_promise(system: &BrokerSystem, scenario: &Scenario) -> Option<Refusal> {
    let mut stops = targets(scenario);
    stops.retain(|(kind, ..)| system.survives.of(*kind).is_some());
    let (key, promised) =
        stops.iter().filter_map(|(kind, ..)| system.survives.of(*kind)).min_by_key(|(_, most)| *most)?;

    let brokers = system.brokers.len();
    let mut named = BTreeSet::new();
    let mut others = 0;
    for (_, target, is_repeated) in stops {
        match target {
            Target::Broker(number) => _ = named.insert(number),
            Target::Isr(_) | Target::Replicas(_) | Target::All => others += brokers,
            _ => others += if is_repeated { brokers } else { 1 },
        }
    }
    let stopped = brokers.min(named.len() + others);
    let what = format!("a run with `{key}` that stops up to {}", counted(stopped as u64, "broker"));
    (stopped > promised as usize).then(|| (what, format!("`survives` has {key} = {promised}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios_file::{Software, Survives, SystemHost};

    /// Three brokers with all features, which survive crashes and one wipe.
    fn refused(steps: &str) -> String {
        let host = |name: &str| SystemHost { name: name.to_owned(), ..SystemHost::default() };
        let system = BrokerSystem {
            brokers: ["a", "b", "c"].map(host).into(),
            dependencies: vec![host("store")],
            survives: Survives { crash: 3, power_loss: 0, wipe: 1 },
            replication_factor: 3,
            ..BrokerSystem::default()
        };
        let mut scenario: Scenario = format!("name = 't'\ntopic = [{{ name = 'x' }}]\n{steps}").parse().unwrap();
        scenario.use_software(&Software::Described(system.clone().into()));
        refusals(&system, &scenario).join("\n")
    }

    #[test]
    fn a_scenario_beyond_the_promise_is_refused() {
        let wipes = |targets: &[&str]| {
            let steps = targets.iter().map(|node| format!("[[step]]\nat = '1s'\nwipe = {{ node = '{node}' }}\n"));
            refused(&steps.collect::<String>())
        };
        assert_eq!(wipes(&["broker-1", "broker-1"]) + &wipes(&["leader(x-0)"]), "");
        for targets in [&["broker-1", "broker-2"][..], &["leader(x-0)", "leader(x-0)"], &["isr(x-0)"]] {
            assert!(wipes(targets).ends_with("`survives` has wipe = 1"), "{targets:?}");
        }
        let step = |word, node| format!("[[step]]\nat = '1s'\n{word} = {{ node = '{node}' }}\n");
        assert!(refused(&(step("crash", "broker-1") + &step("wipe", "broker-2"))).ends_with("wipe = 1"));
        assert_eq!(refused("[[nemesis]]\ncrash = { nodes = 'any broker', every = '5s', down = '1s' }"), "");
        assert!(
            refused("[[nemesis]]\nwipe = { nodes = 'any broker', every = '5s', down = '1s' }").contains("wipe = 1")
        );
    }

    #[test]
    fn only_faults_that_need_no_knowledge_of_the_inside_are_accepted() {
        let step = |action: &str| refused(&format!("[[step]]\nat = '1s'\n{action}"));
        assert_eq!(step("kill-command = { service = 'store' }"), "");
        assert!(step("kill-command = { service = 'a' }").ends_with("use `crash`"));
        assert!(step("pause-command = { service = 'db', for = '1s' }").ends_with("no service `db`"));
        assert!(step("crash = { node = 'active-controller' }").ends_with(INSIDE));
        assert!(step("full-disk = { node = 'broker-1' }").ends_with("promises nothing about it"));
    }
}
