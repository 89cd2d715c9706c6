//! Clients that administer topics, groups and transactional ids of their own, and make mistakes on purpose.
//!
//! Each round creates a topic, runs one script, and deletes the topic. No other client uses the round's name, so Kafka's rules
//! prescribe each result. A round ends early when a fault leaves the state unknown.

mod barrier;
mod configs;
mod generated;
mod groups;
mod patterns;
mod records;
mod round;
mod topics;
mod transactions;
mod unusual;

use crate::client::Caller;
use broker_env::Task;
use round::Round;

pub(super) fn run(mut caller: Caller) -> Task {
    Box::pin(async move {
        // A topic that may still exist. The next one waits for its deletion.
        let mut left = None;
        let mut script = caller.below(SCRIPTS);
        loop {
            caller.next_turn().await;
            if let Some(name) = &left
                && topics::clean_up(&mut caller, name).await.is_none()
            {
                continue;
            }
            let mut round = Round::new(&mut caller);
            script = (script + 1) % SCRIPTS;
            left = play(&mut round, script).await.is_none().then_some(round.topic);
        }
    })
}

/// Draws changes of a new user's ACLs, and tries what they allow.
pub(super) async fn draw_rights(caller: &mut Caller) -> Option<()> {
    generated::acls::play(&mut Round::new(caller)).await
}

const USUAL_SCRIPTS: usize = 21;
const SCRIPTS: usize = USUAL_SCRIPTS + unusual::SCRIPTS;

async fn play(round: &mut Round<'_>, script: usize) -> Option<()> {
    topics::create(round).await?;
    match script {
        0 => topics::refusals(round).await,
        1 => groups::offsets::without_members(round).await,
        2 => records::write_and_read(round).await,
        3 => groups::classic_group::membership(round).await,
        4 => configs::changes(round).await,
        5 => groups::consumer_group::membership(round).await,
        6 => transactions::epochs(round).await,
        7 => configs::of_cluster(round).await,
        8 | 14 => generated::topics::play(round).await,
        9 => groups::idle_members::in_classic_group(round).await,
        10 => generated::settings::play(round).await,
        11 => groups::idle_members::in_consumer_group(round).await,
        12 => generated::users::play(round).await,
        13 => transactions::never_ended(round).await,
        15 | 18 => groups::consumer_group::downgrade(round).await,
        16 => records::repeats_after_moves(round).await,
        19 => groups::streams_group::membership(round).await,
        20 => groups::share_fetches::refusals(round).await,
        USUAL_SCRIPTS.. => Box::pin(unusual::play(round, script - USUAL_SCRIPTS)).await,
        _ => groups::consumer_group::pattern(round).await,
    }?;
    topics::delete(round).await
}
