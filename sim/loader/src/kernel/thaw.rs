//! A guest that was loaded from an image moves to its new host.

use crate::kernel::prelude::*;

impl Kernel {
    /// The files of the former host are gone, so their descriptors lead nowhere.
    pub(crate) fn move_in(&mut self) {
        (self.tree, self.link, self.watchdog, self.locks, self.segments) = Default::default();
        self.ports.forget_closed();
        self.space().thaw();
        self.threads.values_mut().for_each(|thread| thread.unconfirmed = 0);
        self.wake_where(|wait| matches!(wait, Wait::Sync | Wait::Disk));

        let mut missing = None;
        for object in self.objects.all_mut() {
            let Kind::File(open) = &mut object.kind else { continue };
            match &mut open.source {
                Source::Own(_) => object.kind = Kind::Device(Device::Null),
                Source::Real { file, .. } => match questions::open(&open.path) {
                    Ok(real) => *file = real,
                    Err(_) => missing = Some(format!("its image needs {:?}", String::from_utf8_lossy(&open.path))),
                },
            }
        }

        self.command.folder = self.furnish(true).folder;
        self.process().folder = self.command.folder.clone();
        if let Some(cause) = missing {
            self.last_turn(Ending::CannotStart { cause: cause.into_bytes() });
        }
    }
}
