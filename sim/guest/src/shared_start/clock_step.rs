//! Tries whether a detached guest reacts to the step of its wall clock, as it does if a deadline expires.

use super::recording::Recording;
use crate::process::Process;
use crate::protocol::{ToGuest, ToWorld};

/// A copy of the guest is watched for this many simulated nanoseconds.
const WATCHED_TIME: u64 = 20_000_000;

/// What a guest does next with its connections, which are accepted and then stay silent.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Reaction {
    opened: usize,
    closed: usize,
    has_sent: bool,
    has_ended: bool,
}

fn accept(turn: &[ToWorld]) -> Vec<ToGuest> {
    let connected = |message: &ToWorld| match *message {
        ToWorld::Connect { id, .. } => Some(ToGuest::Connected { id }),
        _ => None,
    };
    turn.iter().filter_map(connected).collect()
}

/// Lets a copy of the guest go on after a step of this many nanoseconds. The error is why the copy has disappeared.
pub(super) fn reaction(copy: &mut Process, recording: &Recording, step: u64) -> Result<Reaction, String> {
    let mut reaction = Reaction::default();
    let mut news = Vec::from_iter(recording.turns.iter().flat_map(|turn| accept(turn)));
    let mut resumed_at = recording.end;
    while resumed_at < recording.end + WATCHED_TIME && !reaction.has_ended {
        news.push(ToGuest::Step { now: resumed_at, wall_offset: recording.wall_offset + step });
        let turn = copy.exchange(&news)?;
        news = accept(&turn);
        reaction.opened += news.len();
        for message in turn {
            match message {
                ToWorld::Close { .. } | ToWorld::Finish { .. } => reaction.closed += 1,
                ToWorld::Data { .. } => reaction.has_sent = true,
                ToWorld::End { .. } => reaction.has_ended = true,
                ToWorld::Disk { .. } => news.push(ToGuest::DiskHangs),
                ToWorld::Report { now, wake_at, .. } => {
                    resumed_at = if news.is_empty() { wake_at.max(now) } else { now }
                }
                _ => {}
            }
        }
    }
    Ok(reaction)
}
