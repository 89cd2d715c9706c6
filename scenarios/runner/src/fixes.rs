//! The changes of a scenario that try a suggested fix: values of `--set`, or edited steps and workloads.

use crate::time_limits::millis;
use reports::account::{Cure, Entry};
use scenarios_file::{Acks, Action, Bytes, Cluster, Consume, Produce, Scenario, SimDuration, Trigger, Workload};
use std::time::Duration;

const DAY_MS: u64 = 86_400_000;

/// Each `KEY=VALUE` that applies a cure to an entry of a run. `None` if the scenario's settings leave no room for it.
#[must_use]
pub fn settings(cure: Cure, entry: &Entry, scenario: &Scenario) -> Option<Vec<String>> {
    if edited(cure, scenario).is_some() {
        return Some(Vec::new());
    }
    let case = Case { entry, scenario };
    let text = case.of_cluster(cure).or_else(|| case.of_clients(cure))?;
    Some(text.split(' ').map(str::to_owned).collect())
}

/// The scenario with a cure that no setting can express. `None` for any other cure, or if nothing would change.
#[must_use]
pub fn edited(cure: Cure, scenario: &Scenario) -> Option<Scenario> {
    let edit = match cure {
        Cure::SequentialRestarts => separate_restarts,
        Cure::FasterProcessing => speed_up_processing,
        _ => return None,
    };
    let mut edited = scenario.clone();
    edit(&mut edited);
    (edited != *scenario).then_some(edited)
}

/// Postpones each restart until the broker before it has had time to catch up.
fn separate_restarts(scenario: &mut Scenario) {
    const CATCH_UP: Duration = Duration::from_secs(10);

    let restarts = scenario.steps.iter_mut().filter_map(|step| match (&mut step.trigger, &step.action) {
        (Trigger::At(at), Action::Shutdown(shutdown)) => Some((at, shutdown.down?.0)),
        (Trigger::At(at), Action::Restart(_)) => Some((at, Duration::ZERO)),
        _ => None,
    });
    let mut restarts: Vec<_> = restarts.collect();
    restarts.sort_by_key(|(at, _)| at.0);

    let mut free = Duration::ZERO;
    let mut delay = Duration::ZERO;
    for (at, down) in restarts {
        delay = free.saturating_sub(at.0);
        at.0 += delay;
        free = at.0 + down + CATCH_UP;
    }
    scenario.run.duration.0 += delay;
}

fn speed_up_processing(scenario: &mut Scenario) {
    const FACTOR: u32 = 4;

    for workload in &mut scenario.workloads {
        if let Workload::Consume(Consume { group: Some(group), .. }) = workload {
            group.processing.min.0 /= FACTOR;
            group.processing.max.0 /= FACTOR;
        }
    }
}

struct Case<'a> {
    entry: &'a Entry,
    scenario: &'a Scenario,
}

fn ms(time: SimDuration) -> u64 {
    time.nanos() / 1_000_000
}

/// `wanted`, if that is clearly below the `present` value.
fn lower(present: u64, wanted: u64) -> Option<u64> {
    (wanted <= present / 4 * 3).then_some(wanted)
}

impl Case<'_> {
    fn producers(&self) -> impl Iterator<Item = &Produce> {
        self.scenario.workloads.iter().filter_map(|workload| match workload {
            Workload::Produce(one) if Some(&one.topic) == self.entry.topic.as_ref() => Some(one),
            _ => None,
        })
    }

    fn of_cluster(&self, cure: Cure) -> Option<String> {
        let Case { entry, scenario } = *self;
        let (cluster, number) = (&scenario.cluster, |key, default| millis(scenario, key, default));
        let topic = scenario.topics.iter().find(|topic| Some(&topic.name) == entry.topic.as_ref());
        let rules = || crate::partition_rules::partition(scenario, topic);
        let long = DAY_MS.max(2 * ms(scenario.run.duration));

        Some(match cure {
            Cure::CleanElections | Cure::Flush => cure.text().to_owned(),
            // Even without eligible leaders, a minimum of 2 keeps a leader from acknowledging records alone.
            Cure::MinIsr if cluster.eligible_leaders || rules().min_isr == 1 => {
                format!("min.insync.replicas={}", rules().min_isr + 1)
            }
            Cure::ProducerExpiration if number("producer.id.expiration.ms", DAY_MS) < long => {
                format!("producer.id.expiration.ms={long}")
            }
            Cure::OffsetsRetention if number("offsets.retention.minutes", 10_080) < long / 60_000 => {
                format!("offsets.retention.minutes={}", long / 60_000)
            }

            Cure::RetentionTime | Cure::RetentionAboveDelivery => {
                format!("retention.ms={long}")
            }
            Cure::RetentionBytes => "retention.bytes=-1".to_owned(),
            Cure::DeleteRetention => format!("delete.retention.ms={long}"),
            Cure::TransactionVersion => "transaction.version=2".to_owned(),
            Cure::ShareDeliveries if number("group.share.delivery.count.limit", 5) < 10 => {
                "group.share.delivery.count.limit=10".to_owned()
            }
            Cure::LargerDisks => format!("disk.capacity={}", Bytes(scenario.disk.capacity?.0.saturating_mul(4))),
            Cure::MessageBytes => format!("max.message.bytes={}", 16 << 20),
            Cure::FasterFencing => {
                // A session must outlast one late heartbeat.
                let (session, heartbeat) =
                    (number("broker.session.timeout.ms", 9000), number("broker.heartbeat.interval.ms", 2000));
                format!("broker.session.timeout.ms={}", lower(session, (session / 2).max(2 * heartbeat))?)
            }
            Cure::LowerMinIsr if rules().min_isr > 2 => "min.insync.replicas=2".to_owned(),
            Cure::OffsetsReplicas if cluster.brokers >= 3 => "offsets.topic.replication.factor=3".to_owned(),
            Cure::TransactionReplicas if cluster.brokers >= 3 => {
                "transaction.state.log.replication.factor=3".to_owned()
            }
            Cure::MoreReplicas => {
                let count = rules().replication_factor + rules().min_isr.saturating_sub(1).max(1);
                format!("replication.factor={}", count.min(Cluster::MAX_BROKERS))
            }
            Cure::MoreControllers if (1..=Cluster::MAX_CONTROLLERS - 2).contains(&cluster.controllers) => {
                format!("controllers={}", cluster.controllers + 2)
            }
            // Nodes with both roles get controllers beside them.
            Cure::MoreControllers if cluster.is_combined() && cluster.brokers < 3 => "controllers=3".to_owned(),
            Cure::ThirdRack if cluster.controller_ids().count() % 2 == 1 && cluster.controllers != 1 => {
                "racks=3".to_owned()
            }
            Cure::ThirdRack => "racks=3 controllers=3".to_owned(),
            _ => return None,
        })
    }

    /// Clients that the scenario does not describe count as having Kafka's defaults.
    fn of_clients(&self, cure: Cure) -> Option<String> {
        let Case { entry, scenario } = *self;
        let (waited, run) = (entry.longest().as_millis() as u64, ms(scenario.run.duration));
        let members = scenario.memberships().map(|(_, one)| one).filter(|one| Some(&one.group) == entry.group.as_ref());

        Some(match cure {
            Cure::AcksAll | Cure::Earliest => cure.text().to_owned(),
            Cure::Idempotence if self.producers().all(|one| one.acks == Acks::All) => {
                "enable.idempotence=true".to_owned()
            }
            Cure::Idempotence => "acks=all enable.idempotence=true".to_owned(),
            Cure::LowerMinIsrAndTimeout => {
                format!("{} {}", self.of_cluster(Cure::LowerMinIsr)?, self.of_clients(Cure::RequestTimeout)?)
            }
            Cure::DeliveryTimeout => {
                // A producer that has used up its retries fails earlier.
                let patient = self.producers().filter(|one| one.retries.is_none());
                let timeout = patient.map(|one| one.delivery_timeout.map_or(120_000, ms)).min()?;
                // Kafka's default is too short only for an outage that ends by itself.
                let faults_end = scenario.actions().all(|action| action.lasts().is_some());
                let longer = match timeout {
                    ..120_000 => 120_000,
                    _ => (faults_end && scenario.disk.capacity.is_none()).then_some(timeout + run)?,
                };
                (waited >= timeout / 10 * 9).then(|| format!("delivery.timeout.ms={longer}"))?
            }
            Cure::RequestTimeout => {
                let timeout = self.producers().filter_map(|one| one.request_timeout).map(ms).max().unwrap_or(30_000);
                format!("request.timeout.ms={}", lower(timeout, (waited.min(timeout) / 4000).clamp(1, 3) * 1000)?)
            }
            Cure::PollInterval => format!("max.poll.interval.ms={}", (2 * run).max(300_000)),
            Cure::PollRecords => {
                let fitting =
                    members.filter_map(|one| ms(one.max_poll_interval).checked_div(2 * ms(one.processing.max)));
                format!("max.poll.records={}", fitting.min().filter(|count| (1..500).contains(count))?)
            }
            Cure::SessionTimeout => {
                let timeout = members.map(|one| ms(one.session_timeout)).max().unwrap_or(45_000);
                let least = millis(scenario, "group.min.session.timeout.ms", 6000);
                format!("session.timeout.ms={}", lower(timeout, least.max(timeout / 4))?)
            }
            // A member that stalls on purpose outlasts any lock.
            Cure::ShareLock
                if scenario.share_groups().all(|one| {
                    ms(one.lock) < 60_000
                        && (one.stall.ppm == 0 || ms(one.processing.max) * u64::from(one.max_records) > ms(one.lock))
                }) =>
            {
                "share.record.lock.duration.ms=60000".to_owned()
            }
            Cure::TransactionTimeout => {
                let timeouts = scenario.workloads.iter().filter_map(Workload::transactional).map(|one| ms(one.timeout));
                let timeout = timeouts.max().unwrap_or(60_000);
                format!("transaction.timeout.ms={}", lower(timeout, (waited.min(timeout) / 6000).max(1) * 1000)?)
            }
            _ => return None,
        })
    }
}
