//! Whether a hunt may add partitions to the input, and to which topics.

use super::Hunter;
use super::faults::timing::{Episode, Moment};
use broker_wire::ApiKey::{ConsumerGroupHeartbeat, JoinGroup, ShareGroupHeartbeat};
use scenarios_application::Finished;
use scenarios_file::{Action, AddPartitions};

/// Stream processors keep state in topics with these words in their names, and tie it to the number of partitions.
const STATE_TOPICS: [&str; 2] = ["changelog", "repartition"];

impl Hunter {
    /// The steps that add partitions while the input arrives, or none if a correct application may depend on their
    /// number. In real time, the user would have to wait for minutes until a client notices them.
    pub(super) fn growth(&self, without_faults: &Finished) -> Episode {
        let Some((goal, feed)) = self.goal().and_then(|goal| Some((goal, goal.feed()?))) else { return Vec::new() };
        let subscribes = [JoinGroup, ConsumerGroupHeartbeat, ShareGroupHeartbeat]
            .iter()
            .any(|api| without_faults.requests.contains_key(api));
        let mut names = without_faults.report.run.topics.values();
        let has_state = names.any(|name| STATE_TOPICS.iter().any(|word| name.contains(word)));
        let is_movable = feed.may_change_partitions() && !goal.needs_unchanged_input();
        if self.guests() == 0 || !self.may_restart || !subscribes || has_state || !is_movable {
            return Vec::new();
        }

        // Topics of equal size grow together, because an application can rely on their equal partitions.
        let topics = &self.base.scenario.topics;
        let size = topics.iter().find(|topic| topic.name == feed.input).map(|topic| topic.partitions);
        let grown = topics.iter().filter(|topic| Some(topic.partitions) == size);
        let actions = grown.map(|topic| Action::AddPartitions(AddPartitions { topic: topic.name.clone(), count: 2 }));
        let time = (goal.feeding_time() / 4).min(super::DURATION.0);
        actions.map(|action| Moment::Time(time).step(action)).collect()
    }
}
