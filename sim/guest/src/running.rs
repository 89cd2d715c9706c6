//! A guest that runs, and what a kill leaves of it.
//!
//! Linux keeps some things of a killed process that only the loader has: the bytes of its mappings, the times of its files,
//! and `/dev/shm`. So the loader gets a last turn, just before the kill takes effect.

use crate::disk::OpenFiles;
use crate::process::Process;
use crate::protocol::{Setup, ToGuest, ToWorld, Wire};
use crate::shared::View;
use broker_env::SharedEnv;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Dropping it kills the guest.
pub(crate) struct Running(Arc<Mutex<State>>);

struct State {
    env: SharedEnv,
    process: Process,
    files: OpenFiles,
    shared: Option<View>,
    has_ended: bool,
}

/// When the host last got its power, by its monotonic clock.
pub(crate) fn booted(env: &SharedEnv) -> u64 {
    env.machine().and_then(|machine| machine.rebooted()).map_or(0, |time| time.0)
}

/// What the former start on this host has left. The note begins with its time of boot.
pub(crate) fn inherited(env: &SharedEnv) -> Vec<Setup> {
    let Some(machine) = env.machine() else { return Vec::new() };
    let note = machine.swap_note(Default::default());
    machine.swap_note(note.clone());
    let mut rest = &note[..];
    let has_kept_power = u64::take(&mut rest) == Some(booted(env));
    let survives =
        |setup: &Setup| has_kept_power || !matches!(setup, Setup::InMemory { .. } | Setup::MemoryContent { .. });
    std::iter::from_fn(|| Setup::take(&mut rest)).filter(survives).collect()
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Running {
    /// Also returns the guest's first turn.
    pub(crate) fn start(
        env: &SharedEnv,
        mut process: Process,
        files: OpenFiles,
        shared: Option<View>,
        setup: Vec<Setup>,
    ) -> Result<(Self, Vec<ToWorld>), String> {
        let of_volumes = shared.iter().flat_map(View::catch_up);
        let of_volumes = of_volumes.map(|(change, is_of_this_host)| Setup::Shared { change, is_of_this_host });
        let of_host = files.take_contents().chain(inherited(env));
        env.machine().into_iter().for_each(|machine| drop(machine.swap_note(Default::default())));
        let turn = process.set_up(setup.into_iter().chain(of_host).chain(of_volumes))?;
        let mut state = State { env: env.clone(), process, files, shared, has_ended: false };
        state.secure(&turn);

        let state = Arc::new(Mutex::new(state));
        if let Some(machine) = env.machine() {
            let state = Arc::downgrade(&state);
            machine.before_stop(Box::new(move || state.upgrade().iter().for_each(|state| lock(state).kill())));
        }
        Ok((Running(state), turn))
    }

    /// Adds the changes of shared volumes to the news, so that the guest never acts on an outdated file.
    pub(crate) fn exchange(&self, mut news: Vec<ToGuest>) -> Result<Vec<ToWorld>, String> {
        let mut state = lock(&self.0);
        let of_volumes = state.shared.iter().flat_map(View::catch_up);
        news.splice(..0, of_volumes.map(|(change, is_of_this_host)| ToGuest::Shared { change, is_of_this_host }));
        state.exchange(&news)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        lock(&self.0).kill();
    }
}

impl State {
    fn exchange(&mut self, news: &[ToGuest]) -> Result<Vec<ToWorld>, String> {
        self.process.exchange(news).inspect(|turn| self.secure(turn)).inspect_err(|_| self.has_ended = true)
    }

    fn kill(&mut self) {
        if !self.has_ended {
            let _ = self.exchange(&[ToGuest::Kill]);
        }
        self.shared.take().iter().for_each(View::leave);
    }

    /// Applies at once what the guest will not send again. A kill may come before the rest of the turn takes effect.
    fn secure(&mut self, turn: &[ToWorld]) {
        let mut note = Vec::new();
        for message in turn {
            match message {
                ToWorld::WriteBack { inode, position, data } => self.files.write_back(*inode, *position, data.clone()),
                ToWorld::Shared { change } => self.shared.iter().for_each(|view| view.publish(change.clone())),
                ToWorld::Keep { setup } => setup.put(&mut note),
                ToWorld::End { .. } => self.has_ended = true,
                _ => {}
            }
        }
        if let Some(machine) = self.env.machine().filter(|_| self.has_ended) {
            machine.swap_note([&booted(&self.env).to_le_bytes()[..], &note].concat().into());
        }
    }
}
