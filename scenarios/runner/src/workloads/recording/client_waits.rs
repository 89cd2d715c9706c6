//! Records what a client is doing while it makes no progress, so that a report can name the cause of a wait.

use crate::node_names::node_name;
use crate::workloads::Scene;
use broker_types::{ErrorCode, NodeId};
use checker::{About, Call, Reply, SimTime};
use reports::account::{Activity, Delay, Target};
use std::time::Duration;

/// A response or a connection that takes longer than this is slow.
const SLOW: Duration = Duration::from_millis(200);

fn time(at: SimTime) -> Duration {
    Duration::from_nanos(at.0)
}

fn target(about: &About) -> Target {
    match about {
        About::Partition(id) => Target::Partition(*id),
        About::Group(group, _) => Target::Group(group.to_string()),
        About::Transaction(id) => Target::Transaction(id.clone()),
        _ => Target::Other,
    }
}

impl Scene {
    /// Records a delay that ends now.
    fn delayed(&self, client: &str, activity: Activity, target: Target, from: Duration) {
        let delay = Delay { client: client.to_owned(), activity, target, from, to: time(self.now()) };
        self.shared.facts(|facts| facts.clients.add(delay));
    }

    /// `awaits_bytes`: the request is a Fetch with `fetch.min.bytes` above 1.
    pub(crate) fn note_reply(&self, client: &str, call: Call, reply: &Reply, awaits_bytes: bool) {
        let sent = time(call.sent);
        let about = reply.results.last().map(|(about, _)| about).filter(|about| !matches!(about, About::Partition(_)));
        self.note_membership(client, call, reply);

        let api = || reply.api.to_owned();
        let broker = || node_name(call.broker);
        let took = time(call.ended) - sent;
        let allowed = if reply.api.ends_with("Fetch") { reply.timeout.unwrap_or_default() } else { Duration::ZERO };
        let activity = match reply.is_answered {
            false if took > SLOW => Some(Activity::Unanswered { api: api(), broker: broker() }),
            false => Some(Activity::Connecting { broker: broker() }),
            true if took > allowed + SLOW => Some(Activity::SlowResponse { api: api(), broker: broker() }),
            true if took > SLOW && awaits_bytes => Some(Activity::LongPoll { broker: broker() }),
            true => None,
        };
        // The time of a slow request counts as such, and not as part of a series of retries.
        let tried = if activity.is_some() { time(call.ended) } else { sent };
        if let Some(activity) = activity {
            self.delayed(client, activity, about.map_or(Target::Other, target), sent);
        }

        for (about, code) in reply.results.iter().filter(|(_, code)| *code != ErrorCode::None) {
            let activity = Activity::Retrying { api: api(), broker: broker(), error: code.name().to_owned() };
            self.delayed(client, activity, target(about), tried);
        }
    }

    fn note_membership(&self, client: &str, call: Call, reply: &Reply) {
        let Some((About::Group(group, member), code)) = reply.results.last() else { return };
        if !reply.is_answered || !matches!(code, ErrorCode::None | ErrorCode::RebalanceInProgress) {
            return;
        }

        // A session does not expire while its member waits in a rebalance.
        let is_parked = matches!(reply.api, "JoinGroup" | "SyncGroup");
        let span = (time(call.sent), time(if is_parked { call.ended } else { call.sent }));
        if !member.as_str().is_empty() {
            self.shared.facts(|facts| facts.clients.member_heard(group.as_str(), member.as_str(), client, span));
        } else if reply.api == "LeaveGroup" || reply.api.ends_with("GroupHeartbeat") {
            self.shared.facts(|facts| facts.clients.member_left(group.as_str(), client, span));
        }
    }

    pub(crate) fn note_connection(&self, node: NodeId, took: Duration, is_open: bool) {
        if let Some(client) = self.recorder.client()
            && (took > SLOW || !is_open)
        {
            // Clients give bootstrap servers negative ids: -1 is broker 1.
            let activity = Activity::Connecting { broker: node_name(NodeId(node.0.abs())) };
            self.delayed(client, activity, Target::Other, time(self.now()).saturating_sub(took));
        }
    }

    /// Records that the client has worked since this time, without calling Kafka.
    pub(crate) fn note_processing(&self, since: SimTime) {
        if let Some(client) = self.recorder.client() {
            self.delayed(client, Activity::Processing, Target::Other, time(since));
        }
    }
}
