//! The settings of threads and processes: `prctl`, limits and priorities.

use super::signals::{LAST_SIGNAL, MAX_PENDING};
use crate::kernel::prelude::*;

/// The settings of `prctl` that are only kept: the request that sets one, the one that returns it, and its first value.
const HINTS: [(u32, u32, u64); 5] = [
    (PR_SET_DUMPABLE, PR_GET_DUMPABLE, 1),
    (PR_SET_KEEPCAPS, PR_GET_KEEPCAPS, 0),
    (PR_SET_NO_NEW_PRIVS, PR_GET_NO_NEW_PRIVS, 0),
    (PR_SET_THP_DISABLE, PR_GET_THP_DISABLE, 0),
    (PR_SET_TIMERSLACK, PR_GET_TIMERSLACK, 50_000),
];
const MAX_DESCRIPTOR_LIMIT: u64 = 1 << 20;

impl Process {
    pub(crate) fn limit(&self, resource: u32) -> rlimit {
        let (rlim_cur, rlim_max) = match resource {
            RLIMIT_STACK => (STACK_SIZE, u64::MAX),
            RLIMIT_CORE => (0, u64::MAX),
            RLIMIT_NICE | RLIMIT_RTPRIO => (0, 0),
            RLIMIT_NOFILE => (MAX_OPEN_FILES as u64, MAX_OPEN_FILES as u64),
            RLIMIT_SIGPENDING => (MAX_PENDING as u64, MAX_PENDING as u64),
            _ => (u64::MAX, u64::MAX),
        };
        self.limits.get(&resource).copied().unwrap_or(rlimit { rlim_cur, rlim_max })
    }
}

/// The lowest and the highest priority of a policy.
pub(crate) fn priorities(policy: u32) -> Answer<(u32, u32)> {
    match policy {
        SCHED_NORMAL | SCHED_BATCH | SCHED_IDLE => Ok((0, 0)),
        SCHED_FIFO | SCHED_RR => Ok((1, 99)),
        _ => Err(EINVAL),
    }
}

/// Only one thread runs at a time, so each barrier holds already.
pub(crate) fn memory_barrier(command: u32) -> Answer<u32> {
    const ALL: u32 = (membarrier_cmd::MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED_SYNC_CORE as u32) * 2 - 1;
    only(command, ALL).map(|()| when(command == membarrier_cmd::MEMBARRIER_CMD_QUERY as u32, ALL))
}

impl Kernel {
    pub(crate) fn thread_or_own(&mut self, id: Id) -> Answer<&mut Thread> {
        require(id as i32 >= 0, EINVAL)?;
        self.threads.get_mut(if id == 0 { self.current } else { id }).ok_or(ESRCH)
    }

    pub(crate) fn prctl(&mut self, request: u32, value: u64) -> Answer {
        let Thread { name, controls, .. } = self.thread();
        if let Some((set, _, first)) = HINTS.iter().find(|(_, get, _)| *get == request) {
            return Ok(*controls.get(set).unwrap_or(first));
        }
        match request {
            _ if HINTS.iter().any(|(set, ..)| *set == request) => _ = controls.insert(request, value),
            PR_SET_NAME => *name = memory::text(value, 16).or_else(|_| memory::read(value, 15))?,
            PR_GET_NAME => memory::write(value, &[name, &[0; 16][..]].concat()[..16])?,
            PR_SET_PDEATHSIG => {
                _ = controls.insert(request, require(value <= LAST_SIGNAL.into(), EINVAL).map(|()| value)?);
            }
            PR_GET_PDEATHSIG => {
                Ptr::new(value).write(controls.get(&PR_SET_PDEATHSIG).map_or(0, |signal| *signal as u32))?;
            }
            PR_SET_CHILD_SUBREAPER => self.process().adopts_orphans = value != 0,
            PR_GET_CHILD_SUBREAPER => Ptr::new(value).write(u32::from(self.process().adopts_orphans))?,
            PR_CAPBSET_READ | PR_CAPBSET_DROP => return self.bounding_set(value, request == PR_CAPBSET_DROP),
            // The ambient set is always empty.
            PR_CAP_AMBIENT if value == PR_CAP_AMBIENT_RAISE.into() => return Err(EPERM),
            PR_CAP_AMBIENT => require((1..=PR_CAP_AMBIENT_CLEAR_ALL.into()).contains(&value), EINVAL)?,
            PR_GET_SECCOMP | PR_GET_SECUREBITS | PR_SET_PTRACER => {}
            PR_SET_VMA | PR_GET_AUXV => return self.absent(&format!("prctl with request {request:#x}"), EINVAL),
            _ => return self.unsupported(format_args!("prctl with request {request}"), EINVAL),
        }
        Ok(0)
    }

    /// A hard limit can be raised, too, because start scripts expect the high ones of their servers.
    pub(crate) fn exchange_limit(&mut self, id: Id, resource: u32, new: Ptr<rlimit>, old: Ptr<rlimit>) -> Answer<()> {
        let process = self.process_or_own(id)?;
        require(resource < RLIM_NLIMITS, EINVAL)?;
        let before = process.limit(resource);
        if let Some(new) = new.optional()? {
            require(new.rlim_cur <= new.rlim_max, EINVAL)?;
            require(resource != RLIMIT_NOFILE || new.rlim_max <= MAX_DESCRIPTOR_LIMIT, EPERM)?;
            process.limits.insert(resource, new);
        }
        old.write_optional(before)
    }

    /// `getpriority`, or with a new value `setpriority`.
    pub(crate) fn priority(&mut self, kind: u32, id: Id, new: Option<i32>) -> Answer {
        require(kind <= PRIO_USER, EINVAL)?;
        let nice = &mut self.thread_or_own(when(kind != PRIO_USER, id))?.nice;
        let Some(new) = new else { return Ok((20 - *nice) as u64) };
        require(new >= *nice, EACCES)?;
        *nice = new.min(19);
        Ok(0)
    }

    /// Without a policy, the thread keeps its own.
    pub(crate) fn set_policy(&mut self, id: Id, policy: Option<u32>, priority: Ptr<u32>) -> Answer<()> {
        let thread = self.thread_or_own(id)?;
        let policy = policy.unwrap_or(thread.policy);
        let (lowest, highest) = priorities(policy & !SCHED_RESET_ON_FORK)?;
        require((lowest..=highest).contains(&priority.optional()?.ok_or(EINVAL)?), EINVAL)?;
        require(highest == 0, EPERM).map(|()| thread.policy = policy)
    }

    pub(crate) fn report_cores(&mut self, id: Id, room: u32, to: Ptr<u64>) -> Answer {
        require(room >= 8, EINVAL)?;
        self.thread_or_own(id).or(Err(ESRCH))?;
        to.write(1).map(|()| 8)
    }

    pub(crate) fn choose_cores(&mut self, id: Id, size: u32, set: Ptr<u8>) -> Answer<()> {
        self.thread_or_own(id).or(Err(ESRCH))?;
        require(size > 0 && set.read()? & 1 != 0, EINVAL)
    }
}
