//! Questions that the world answers at once, within a turn and without any effect on the run.
//!
//! The loader looks up no real file by itself. So the world can record what a guest has seen, and show the same on another machine.

use super::world::{LINK, WORLD_HAS_ENDED, receive};
use crate::kernel::prelude::*;

/// Most replies need a single read of this size.
const READ_AHEAD: usize = 512;

pub(crate) fn ask<T: Wire>(question: Question) -> Vec<T> {
    let (mut message, mut frame) = (Vec::new(), Vec::new());
    ToWorld::Ask { question }.put(&mut message);
    message.put(&mut frame);
    if calls::write_all(LINK, &frame).is_err() {
        calls::exit(WORLD_HAS_ENDED);
    }
    receive(&mut frame, READ_AHEAD)
}

fn replies(question: Question) -> Answer<Vec<Reply>> {
    let replies = ask(question);
    if let [Reply::Failed { errno }] = replies[..] { Err(Errno(errno.into())) } else { Ok(replies) }
}

/// The mode, the size, the time and the owner of a real name.
pub(crate) fn status(path: &[u8]) -> Answer<(u32, u64, i64, Option<Owner>)> {
    match replies(Question::Status { path: path.to_vec() })?[..] {
        [Reply::Status { mode, size, modified, .. }] => Ok((mode, size, modified, None)),
        [Reply::Owner { user, group }, Reply::Status { mode, size, modified, .. }] => {
            Ok((mode, size, modified, Some(Owner { user, group })))
        }
        _ => Err(EINVAL),
    }
}

pub(crate) fn read_link(path: &[u8]) -> Answer<Vec<u8>> {
    match replies(Question::Status { path: path.to_vec() })?.pop() {
        Some(Reply::Status { target, .. }) => Ok(target),
        _ => Err(EINVAL),
    }
}

/// The names in a real folder, each with the type in its mode.
pub(crate) fn list(path: &[u8]) -> Answer<impl Iterator<Item = (Vec<u8>, u32)>> {
    let name_of = |reply| if let Reply::Name { name, kind } = reply { Some((name, kind)) } else { None };
    Ok(replies(Question::Names { path: path.to_vec() })?.into_iter().filter_map(name_of))
}

/// Whether no earlier start has changed a name. With `lists`, the names below it count too.
pub(crate) fn is_unchanged(path: &[u8], lists: bool) -> bool {
    replies(Question::Unchanged { path: path.to_vec(), lists }).is_ok()
}

/// Returns a real descriptor.
pub(crate) fn open(path: &[u8]) -> Answer {
    match replies(Question::Content { path: path.to_vec() })?.pop() {
        Some(Reply::Content { place }) => calls::open(&place),
        _ => Err(EINVAL),
    }
}
