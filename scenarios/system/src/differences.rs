//! Where a run differs from a Compose project, and which of those differences prevent a pass.

use broker_types::OneLine;
use broker_types::lean::LeanSet;
use reports::NoteKind::NotSearched;
use reports::text::list;
use reports::{FaultKind, Note, RunReport, Unverified};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Differences {
    pub(crate) notes: Vec<Note>,
    /// The brokers that have a listener with TLS.
    pub(crate) need_tls: Vec<String>,
    /// The brokers that have a listener with SASL.
    pub(crate) need_login: Vec<String>,
    /// The running services that have a limit on memory.
    pub(crate) limit_memory: Vec<String>,
    /// The paths at which containers can write to a volume that they share.
    pub(crate) shared_volumes: Vec<String>,
}

/// What the simulated cluster demands of its clients.
#[derive(Clone, Copy)]
pub struct ClientSecurity {
    pub has_tls: bool,
    pub has_login: bool,
}

impl Differences {
    /// Adds the differences to the verdict of a run whose services are the user's application.
    pub fn report(&self, report: &mut RunReport, security: ClientSecurity) {
        for broker in LeanSet::from_iter(self.need_tls.iter().chain(&self.need_login)) {
            let lacks_tls = self.need_tls.contains(broker) && !security.has_tls;
            let lacks_login = self.need_login.contains(broker) && !security.has_login;
            let (what, flags) = match (lacks_tls, lacks_login) {
                (true, true) => ("TLS and a login", "--tls and --user"),
                (true, false) => ("TLS", "--tls"),
                (false, true) => ("a login", "--user"),
                (false, false) => continue,
            };
            let reason = format!("A listener of {broker} needs {what}, which this run does not; add {flags}.");
            report.notes.requirements.add(Unverified::ListenerSecurity.of(broker, &reason));
        }
        for service in &self.limit_memory {
            let reason = format!("A run does not measure memory, so it does not test the limits of {service}.");
            report.notes.requirements.add(Unverified::MemoryLimit.of(service, &reason));
        }
        self.report_volumes_and_notes(report);
    }

    /// Adds the differences to the verdict of a run whose services are the brokers. That verdict is about the brokers'
    /// code, and not about the size of their containers.
    pub(crate) fn report_for_brokers(&self, report: &mut RunReport) {
        if !self.limit_memory.is_empty() {
            let services = list(&self.limit_memory);
            report.notes.list(NotSearched.note(format!("No fault lets {services} run out of memory.")));
        }
        self.report_volumes_and_notes(report);
    }

    fn report_volumes_and_notes(&self, report: &mut RunReport) {
        let mut power_losses = report.run.faults.iter().filter(|fault| fault.has_effect());
        if power_losses.any(|fault| [FaultKind::PowerLoss, FaultKind::PowerOffCommand].contains(&fault.kind)) {
            for path in self.shared_volumes.iter().map(OneLine) {
                let reason = format!("Several containers share {path}, so a simulated power loss loses nothing there.");
                report.notes.requirements.add(Unverified::SharedVolume.of(path, &reason));
            }
        }
        self.notes.iter().for_each(|note| report.notes.list(note.clone()));
        report.conclude();
    }
}
