//! Creates the internal topics of a streams group, with the rights of the member whose heartbeat finds them missing.

use super::Context;
use super::auto_create::{config, create_reporting};
use broker_core::authorizer::{Operation, Resource};
use broker_types::lean::LeanMap;
use broker_wire::messages::convert::to_topic_name;
use broker_wire::messages::create_topics_request::CreatableTopic;
use broker_wire::messages::streams::{DescribedStreamsGroup, Status};
use std::time::Duration;
use tokio::sync::oneshot;

/// How long a heartbeat waits for the controller, to report its refusal.
const PATIENCE: Duration = Duration::from_secs(1);

/// Adds to `status` why topics cannot be created.
pub(super) async fn create_topics(cx: &Context<'_>, group: &DescribedStreamsGroup, status: &mut Status) {
    let (image, mut detail, mut missing) = (cx.node.image(), status.detail.to_string(), LeanMap::new());
    let internal = group.subtopologies().flat_map(|part| part.changelogs.iter().chain(&part.repartition_sources));
    for topic in internal.filter(|topic| topic.partitions > 0 && image.topic_by_name(&topic.name).is_none()) {
        if !cx.allows(Operation::Create, Resource::Cluster)
            && cx.require(Operation::Create, Resource::Topic(topic.name.as_str())).is_err()
        {
            detail += &format!(" The client may not create {}.", topic.name);
            continue;
        }
        let wanted = CreatableTopic::default()
            .with_name(to_topic_name(&topic.name))
            .with_num_partitions(topic.partitions)
            .with_replication_factor(if topic.replication_factor == 0 { -1 } else { topic.replication_factor })
            .with_configs(topic.configs.iter().map(|pair| config(&pair.key, &pair.value)).collect());
        missing.insert(&topic.name, wanted);
    }
    let (report, problems) = oneshot::channel();
    create_reporting(cx.node, cx.forwarded(), missing.into_values().collect(), report);
    detail.extend(cx.node.env.until(cx.node.env.mono() + PATIENCE, problems).await.and_then(Result::ok));
    *status = Status::new(status.code, &detail);
}
