//! The paths under which a JVM finds Kafka's code. They are the same for each user, wherever the cache or the checkout is.

use super::Apache;
use super::classes::name_of;
use super::jvm::AGENT;
use scenarios_host::machine::Machine;
use std::path::Path;

pub(crate) const PLUG_IN: &str = "plug-in/storage.jar";

impl Apache {
    pub(crate) fn shown(&self, name: &str) -> String {
        format!("/kafka-code/{}/{name}", self.jars)
    }

    /// Each entry of the class path as the JVM sees it, with its real path.
    pub(crate) fn shown_class_path(&self) -> impl Iterator<Item = (String, &Path)> {
        self.class_path.split(':').map(Path::new).enumerate().map(|(index, real)| {
            let name = Some(name_of(real)).filter(|name| name.ends_with(".jar")).unwrap_or("classes");
            (self.shown(&format!("{index}/{name}")), real)
        })
    }

    pub(crate) fn mount(&self, machine: &Machine) {
        if machine.is_bundle() {
            return;
        }
        self.shown_class_path().for_each(|(shown, real)| machine.mount(&shown, real));
        self.agent.iter().for_each(|agent| machine.mount(&self.shown(AGENT), agent.jar.as_ref()));
        self.plug_in_path().iter().for_each(|jar| machine.mount(&self.shown(PLUG_IN), jar));
        super::warm::mount(self, machine);
    }
}
