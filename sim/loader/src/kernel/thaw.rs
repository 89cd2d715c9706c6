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

        for object in self.objects.all_mut() {
            if let Kind::File(File { source: Source::Own(_), .. }) = object.kind {
                object.kind = Kind::Device(Device::Null);
            }
        }
        self.reopen_real_files();

        self.command.folder = self.furnish(true).folder;
        self.process().folder = self.command.folder.clone();
    }

    /// An image has no real descriptors.
    pub(crate) fn reopen_real_files(&mut self) {
        let missing = self.objects.all_mut().find_map(|object| {
            let Kind::File(File { source: Source::Real { file, .. }, path, .. }) = &mut object.kind else {
                return None;
            };
            questions::open(path).map(|real| *file = real).is_err().then(|| String::from_utf8_lossy(path).into_owned())
        });
        if let Some(path) = missing {
            self.last_turn(Ending::CannotStart { cause: format!("its image needs {path:?}").into_bytes() });
        }
    }
}
