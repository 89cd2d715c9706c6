//! Requests that real clients may send, but that our own client never does: old versions, other protocol types, and
//! several protocols for one group or producer.

mod batches;
mod classic_groups;
mod consumer_groups;
mod reassignments;
mod share_groups;
mod transactions;

use super::round::Round;

/// The number of scripts.
pub(super) const SCRIPTS: usize = 14;

pub(super) async fn play(round: &mut Round<'_>, script: usize) -> Option<()> {
    if !has_expected_rules(round) {
        return Some(());
    }
    match script {
        0 => batches::wrapped_sequences(round).await,
        1 => classic_groups::other_protocol_type(round).await,
        2 => consumer_groups::old_versions(round).await,
        3 => share_groups::administration(round).await,
        4 => transactions::pending_offsets(round).await,
        5 => classic_groups::changed_protocols(round).await,
        6 => share_groups::acknowledgements(round).await,
        7 => transactions::mixed_batches(round).await,
        8 => consumer_groups::full_groups(round).await,
        9 => classic_groups::idle_member(round).await,
        10 => consumer_groups::replaced_by_classic_member(round).await,
        11 => classic_groups::replaced_during_rebalance(round).await,
        12 => reassignments::with_fixed_factor(round).await,
        _ => classic_groups::empty_names(round).await,
    }
}

/// The scripts expect the results of Apache Kafka 4.3. Earlier releases lack some requests, or return other errors.
pub(super) fn has_expected_rules(round: &Round<'_>) -> bool {
    let software = &round.caller.scenario.cluster.software;
    software.apache.as_ref().is_none_or(|kafka| {
        let release: Vec<u32> = kafka.version.split('.').map_while(|part| part.parse().ok()).take(2).collect();
        release[..] >= [4, 3][..] && !software.has_upgrade()
    })
}
