//! The state that the bridge, the input and the verdict share during one run.

use crate::application::Application;
use crate::messages::{Exchange, Grant, Input};
use crate::{Activity, ClientSetup, Recording};
use scenarios_system::Member;
use scenarios_system::log::SharedLog;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};

/// Where the inputs of the bridge come from.
pub(crate) enum Source {
    RealTime(tokio::sync::mpsc::UnboundedSender<Exchange>, mpsc::Receiver<Grant>),
    /// The inputs that are still to come with their ticks, and the last tick.
    Replay(std::collections::VecDeque<(u64, Input)>, u64),
}

/// The clients of one run that are not our workloads: what they are, what they should do, and what they have done.
pub struct ExternalClients {
    pub plan: ClientSetup,
    /// The command, if it runs inside the world.
    pub application: Option<Arc<Application>>,
    source: Mutex<Option<Source>>,
    activity: Arc<Mutex<Activity>>,
}

impl ExternalClients {
    pub(crate) fn new(plan: ClientSetup, source: Source) -> Arc<Self> {
        let source = Mutex::new(Some(source));
        Arc::new(ExternalClients { plan, application: None, source, activity: Arc::default() })
    }

    pub(crate) fn of_guests(plan: ClientSetup, application: Arc<Application>) -> Arc<Self> {
        let (source, activity) = Default::default();
        Arc::new(ExternalClients { plan, application: Some(application), source, activity })
    }

    /// The guests. Empty in real time.
    pub(crate) fn members(&self) -> &[Member] {
        self.application.as_ref().map_or(&[], |application| &application.deployment.members)
    }

    pub(crate) fn is_system(&self) -> bool {
        self.application.as_ref().is_some_and(|application| application.deployment.file.is_some())
    }

    /// Repeats a recording, but only up to `until`.
    pub fn replay(
        mut recording: Recording,
        until: Option<std::time::Duration>,
        waivers: &[reports::Waiver],
    ) -> Arc<Self> {
        recording.plan.goal.learn_from_recording(waivers);
        let until = until.map_or(u64::MAX, |until| u64::try_from(until.as_millis()).unwrap_or(u64::MAX));
        ExternalClients::new(recording.plan, Source::Replay(recording.inputs.into(), recording.last_tick.min(until)))
    }

    /// What has happened so far. It outlives the world.
    pub(crate) fn activity(&self) -> MutexGuard<'_, Activity> {
        self.activity.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The part of the activity that simulated processes write.
    pub(crate) fn process_log(&self) -> SharedLog {
        SharedLog::new(self.activity.clone())
    }

    /// Takes the source. When it is dropped, the event loop ends.
    pub(crate) fn take_source(&self) -> Option<Source> {
        self.source.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Takes what is needed to repeat the run.
    pub(crate) fn take_recording(&self) -> Recording {
        let mut activity = self.activity();
        Recording {
            plan: self.plan.clone(),
            inputs: std::mem::take(&mut activity.inputs),
            last_tick: activity.last_tick,
        }
    }
}
