//! What looks inside a guest: a signal, or a command beside its processes, such as a shell or a health check.

use crate::kernel::prelude::*;

/// Linux has no call with this number. It stands for the `exec` of a visitor.
const START: u32 = u32::MAX;
/// As a shell reports a missing program.
const NOT_FOUND: u8 = 127;

pub(crate) struct Visitor {
    /// By which the world refers to it.
    number: u32,
    /// Separated by zeros.
    arguments: Vec<u8>,
}

impl Kernel {
    /// Spares the other processes if any has a handler. Otherwise SIGQUIT would end the shell around a JVM, and so the guest.
    pub(crate) fn signal_handlers(&mut self, signal: u32) {
        let all = self.processes.keys().copied();
        let prepared: Vec<Id> = all.filter(|id| self.action(*id, signal).handler > Action::IGNORE).collect();
        if prepared.is_empty() {
            self.signal_all(signal);
        }
        for id in prepared {
            let _ = self.signal_process(id, SignalInfo::new(signal, SI_USER as i32, self.outside()));
        }
    }

    /// Adds a process in a session of its own. Until its `exec`, it borrows the memory of the first one, as after a `vfork`.
    pub(crate) fn admit_visitor(&mut self, number: u32, arguments: Vec<u8>) {
        let context = self.threads.iter().next().expect("a guest has no thread").1.context.clone();
        self.add_process(self.last_id + 1, context);
        self.thread().streams = self.scheduler.streams.for_child();
        self.process().session = self.current;
        self.visitors.insert(self.current, Visitor { number, arguments });

        self.call = Call { number: START, ..Call::default() };
        let _ = self.block::<()>(Wait::BackOff, clock::now());
        self.suspend();
    }

    /// `None` unless the current call is the first one of a visitor.
    pub(crate) fn start_visitor(&mut self) -> Option<Answer> {
        if self.call.number != START {
            return None;
        }
        let visitor = self.visitors.get(&self.current)?;
        let arguments: Vec<Vec<u8>> = visitor.arguments.split(|byte| *byte == 0).map(<[u8]>::to_vec).collect();

        Some(match self.start_command(&arguments) {
            Ok(()) => Err(NO_RESULT),
            Err(None) => Err(BLOCKED),
            Err(Some(cause)) => {
                self.output(
                    [
                        b"cannot start ",
                        &arguments[0][..],
                        b": ",
                        cause.as_bytes(),
                        b"
",
                    ]
                    .concat(),
                );
                self.exit_group(NOT_FOUND)
            }
        })
    }

    /// The number of the visitor that the current thread belongs to.
    pub(crate) fn current_visit(&self) -> Option<u32> {
        let process = &self.processes[&self.threads.get(self.current)?.process];
        Some(self.visitors.get(&process.session)?.number)
    }

    pub(crate) fn report_end_of_visitor(&mut self, id: Id, ending: Ending) {
        if let Some(Visitor { number, .. }) = self.visitors.remove(&id) {
            self.link.send(&ToWorld::VisitorEnded { number, ending });
        }
    }
}
