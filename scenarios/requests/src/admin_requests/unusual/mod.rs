//! Requests that real clients may send, but that our own client never does: old versions, other protocol types, and
//! several protocols for one group or producer.

mod batches;
mod classic_groups;
mod consumer_groups;
mod endings;
mod partitions;
mod previous_epochs;
mod reassignments;
mod share_groups;
mod transactions;

use super::round::Round;

/// The number of scripts.
pub(super) const SCRIPTS: usize = 21;

pub(super) async fn play(round: &mut Round<'_>, script: usize) -> Option<()> {
    if !round.has_current_rules() {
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
        13 => endings::within_one_epoch(round).await,
        14 => previous_epochs::in_consumer_group(round).await,
        15 => partitions::tools(round).await,
        16 => previous_epochs::in_streams_group(round).await,
        17 => endings::with_new_epochs(round).await,
        18 => previous_epochs::in_share_group(round).await,
        19 => reassignments::of_unknown_topics(round).await,
        _ => classic_groups::empty_names(round).await,
    }
}
