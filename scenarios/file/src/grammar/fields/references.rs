//! Checks the names in a scenario: topics, partitions, nodes, racks and groups.
//!
//! The reader notes each name, and looks them up after it has read the whole file. So the order of sections does not matter.

use super::table::Value;
use crate::diagnostics::{Diagnostic, DiagnosticKind};
use crate::grammar::client_kind::ClientKind;
use crate::grammar::cluster::{Cluster, Topic};
use crate::grammar::values::target::Target;
use crate::grammar::workload::Workload;
use crate::suggestions;
use broker_types::TopicPartition;
use std::cell::RefCell;

/// The position of a target, which decides what it can be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Place {
    /// `node` of a fault.
    Node,
    /// One side of a partition, or one end of a link. Also accepts `rest` and `clients`.
    Side,
    /// `nodes` of a nemesis.
    Pool,
    /// A broker by name: `broker-1`.
    Broker,
    /// A controller by name or role.
    Controller,
}

pub(crate) enum Reference {
    Target(Target, Place),
    Partition(TopicPartition),
    Topic(String),
    Group(String),
    /// A topic that needs a producer.
    Written(String),
}

/// The names that the file uses, and those that it defines.
#[derive(Default)]
pub(crate) struct References<'a> {
    pub(crate) clients: ClientKind,
    pub(crate) defaults: crate::grammar::preset::Preset,
    noted: RefCell<Vec<(Value<'a>, Reference)>>,
    /// Includes topics that steps create.
    pub(crate) topics: RefCell<Vec<Topic>>,
    /// Groups that workloads have members in.
    pub(crate) groups: RefCell<Vec<String>>,
}

/// The number of partitions of Kafka's internal topics.
fn internal_topics(cluster: &Cluster) -> [(&'static str, u32); 5] {
    [
        ("__consumer_offsets", cluster.offsets_partitions()),
        ("__transaction_state", 50),
        ("__share_group_state", 50),
        ("__remote_log_metadata", 50),
        ("__cluster_metadata", 1),
    ]
}

fn writes(workload: &Workload, topic: &String) -> bool {
    match workload {
        Workload::Produce(produce) => produce.topic == *topic,
        other => other.transactional().is_some_and(|clients| clients.topics.contains(topic)),
    }
}

impl<'a> References<'a> {
    pub(crate) fn of(clients: ClientKind) -> Self {
        References { clients, ..References::default() }
    }

    pub(crate) fn note(&self, value: &Value<'a>, reference: Reference) {
        self.noted.borrow_mut().push((value.clone(), reference));
    }

    /// Reports every unknown name.
    pub(crate) fn check(&self, cluster: &Cluster, workloads: &[Workload]) {
        for (value, reference) in self.noted.borrow().iter() {
            match reference {
                Reference::Target(target, place) => self.check_target(value, target, *place, cluster),
                Reference::Partition(partition) => {
                    self.check_partition(value, partition, cluster);
                }
                Reference::Topic(topic) => {
                    self.check_topic(value, topic, cluster);
                }
                Reference::Group(group) => self.check_group(value, group),
                Reference::Written(topic) => {
                    if self.clients.are_workloads() && !workloads.iter().any(|workload| writes(workload, topic)) {
                        let message = format!("no workload writes to topic `{}`", suggestions::shortened(topic));
                        value.contradicts(message, "name the topic of a producer");
                    }
                }
            }
        }
    }

    /// Returns the replication factor and the number of partitions.
    fn check_topic(&self, value: &Value<'a>, name: &str, cluster: &Cluster) -> Option<(u32, u32)> {
        let topics = self.topics.borrow();
        if let Some(topic) = topics.iter().filter(|topic| topic.name == name).max_by_key(|topic| topic.partitions) {
            return Some((topic.replication_factor, topic.partitions));
        }
        if let Some((_, partitions)) = internal_topics(cluster).into_iter().find(|(internal, _)| *internal == name) {
            return Some((u32::MAX, partitions));
        }
        if matches!(self.clients, ClientKind::Outside | ClientKind::Guests(_)) {
            return None;
        }
        let mut names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        names.dedup();
        let help = if names.is_empty() {
            "the scenario has no `[[topic]]`".to_string()
        } else {
            format!("topics of this scenario: {}", suggestions::list(&names))
        };
        let error = Diagnostic::new(
            DiagnosticKind::Reference,
            Some(value.span()),
            format!("unknown topic `{}`", suggestions::shortened(name)),
        );
        let label =
            suggestions::closest(name, names).map_or_else(String::new, |near| format!("did you mean `{near}`?"));
        value.report(error.label(label).help(help));
        None
    }

    fn check_partition(&self, value: &Value<'a>, partition: &TopicPartition, cluster: &Cluster) -> Option<u32> {
        let (replicas, partitions) = self.check_topic(value, partition.topic.as_str(), cluster)?;
        if u32::try_from(partition.partition).is_ok_and(|index| index < partitions) {
            return Some(replicas);
        }
        value.contradicts(
            format!("topic `{}` has no partition {}", partition.topic, partition.partition),
            format!("its partitions are 0 to {}", partitions.saturating_sub(1)),
        );
        None
    }

    fn check_group(&self, value: &Value<'a>, group: &str) {
        let groups = self.groups.borrow();
        if !self.clients.are_workloads() || groups.iter().any(|known| known == group) {
            return;
        }
        let help = if groups.is_empty() {
            "no workload has a `group`".to_string()
        } else {
            format!(
                "{}groups of this scenario: {}",
                suggestions::did_you_mean(group, groups.iter().map(String::as_str)),
                suggestions::list(groups.iter())
            )
        };
        value.contradicts(format!("unknown group `{}`", suggestions::shortened(group)), help);
    }

    fn check_target(&self, value: &Value<'a>, target: &Target, place: Place, cluster: &Cluster) {
        let controllers = if cluster.is_combined() { cluster.brokers } else { cluster.controllers };
        match target {
            Target::Broker(number) if *number > cluster.brokers => value.contradicts(
                format!("unknown broker `{target}`"),
                format!("brokers of this scenario: `broker-1` to `broker-{}`", cluster.brokers),
            ),
            Target::Controller(number) if *number > controllers => value.contradicts(
                format!("unknown controller `{target}`"),
                format!("controllers of this scenario: `controller-1` to `controller-{controllers}`"),
            ),
            Target::Leader(partition) | Target::Isr(partition) | Target::Replicas(partition) => {
                self.check_partition(value, partition, cluster);
            }
            Target::Follower(partition, number) => {
                if let Some(replicas) = self.check_partition(value, partition, cluster)
                    && *number >= replicas
                {
                    value.contradicts(
                        format!("`{partition}` has no follower {number}"),
                        format!("it has {replicas} replicas: one leader, followers 1 to {}", replicas - 1),
                    );
                }
            }
            Target::GroupCoordinator(group) => self.check_group(value, group),
            Target::Rack(rack) if !cluster.racks.contains(rack) => {
                let help = if cluster.racks.is_empty() {
                    "the cluster has no `racks`".to_string()
                } else {
                    let near = suggestions::did_you_mean(rack, cluster.racks.iter().map(String::as_str));
                    format!("{near}racks of this scenario: {}", suggestions::list(&cluster.racks))
                };
                value.contradicts(format!("unknown rack `{}`", suggestions::shortened(rack)), help);
            }
            _ => {}
        }
        let fits = match place {
            Place::Side => true,
            Place::Node => !matches!(target, Target::Rest | Target::Clients),
            Place::Pool => !matches!(
                target,
                Target::Rest
                    | Target::Clients
                    | Target::Isr(_)
                    | Target::Replicas(_)
                    | Target::EventNode
                    | Target::Service(_)
            ),
            Place::Broker => matches!(target, Target::Broker(_)),
            Place::Controller => {
                matches!(target, Target::Controller(_) | Target::AnyController | Target::ActiveController)
                    || (cluster.is_combined() && matches!(target, Target::Broker(_)))
            }
        };
        if !fits {
            let help = match place {
                Place::Side => "",
                Place::Node => "only a partition accepts `rest` and `clients`",
                Place::Pool => {
                    "expected nodes, racks, `any broker`, `any controller`, `any node`, `all`, or a role such as `leader(orders-0)`"
                }
                Place::Broker => "expected the name of a broker: `broker-1`",
                Place::Controller => "expected a controller: `controller-1`, `any controller`, `active-controller`",
            };
            value.contradicts(format!("`{target}` is not allowed here"), help);
        }
    }
}
