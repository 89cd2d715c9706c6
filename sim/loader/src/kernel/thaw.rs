//! A guest that was loaded from an image moves to its new host.

use super::Kernel;
use super::objects::Kind;
use super::state::Wait;
use super::tree::Source;
use crate::protocol::Ending;
use crate::real::calls;
use alloc::format;
use alloc::string::String;

impl Kernel {
    /// The files of the former host are gone, so their descriptors lead nowhere.
    pub(super) fn move_in(&mut self) {
        (self.tree, self.link, self.watchdog, self.locks) = Default::default();
        self.process().mappings.clear();
        self.process().image_end = self.process().next_mapping;
        self.threads.values_mut().for_each(|thread| thread.unconfirmed = 0);
        self.wake_all(&Wait::Disk);
        let mut missing = None;
        for object in self.objects.all_mut() {
            let Kind::File(open) = &mut object.kind else { continue };
            match &mut open.source {
                Source::Own(_) => object.kind = Kind::Null,
                Source::Real { file, .. } => match calls::open(&open.path) {
                    Ok(real) => *file = real,
                    Err(_) => missing = Some(format!("its image needs {:?}", String::from_utf8_lossy(&open.path))),
                },
            }
        }
        self.process().folder = self.furnish(true).folder;
        if let Some(cause) = missing {
            self.end(Ending::CannotStart { cause: cause.into_bytes() });
        }
    }
}
