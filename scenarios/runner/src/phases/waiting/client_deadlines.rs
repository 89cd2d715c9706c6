//! How long the work of clients may take in a calm cluster.

use crate::time_limits::{has_slack, longest_request, longest_session, open_transactions, pace, patience};
use checker::ProgressLimits;
use scenarios_file::{Action, Scenario};
use std::time::Duration;

/// # Errors
/// Why a cluster of this scenario can stand still without a fault.
pub(crate) fn limits(scenario: &Scenario) -> Result<ProgressLimits, &'static str> {
    let patience = pace(scenario)
        .and(patience(scenario, Duration::ZERO, 1))
        .ok_or("this network always loses or throttles packets")?;
    let has_missing_topic =
        scenario.actions().any(|action| matches!(action, Action::CreateTopic(_) | Action::DeleteTopic(_)));
    match () {
        () if !has_slack(scenario, Duration::ZERO) => {
            return Err("the timeouts of nodes are too tight for this network and disk");
        }
        () if scenario.disk.capacity.is_some() => return Err("the disks can fill up"),
        () if has_missing_topic => return Err("a topic is missing for a part of the run"),
        () => {}
    }

    // A restarted broker waits for the end of its old session, and a request can time out once.
    let request = patience.fencing + longest_request(scenario);
    // A coordinator waits for a silent member, for each join and for the assignment.
    let polls = scenario.memberships().map(|(_, group)| group.max_poll_interval.0 * 2).max().unwrap_or_default();
    let rebalance = longest_session(scenario).unwrap_or_default() + polls + request;
    Ok(ProgressLimits { request, rebalance, open_transaction: open_transactions(scenario), calm: Vec::new() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_sessions_are_judged_unless_regular_heartbeats_can_come_too_late() {
        let is_judged = |session: u32| {
            let config = format!("'broker.session.timeout.ms' = {session}, 'broker.heartbeat.interval.ms' = 150");
            limits(&format!("name = 't'\ncluster.config = {{ {config} }}").parse().unwrap()).is_ok()
        };
        assert_eq!([500, 200].map(is_judged), [true, false]);
    }
}
