//! The table of system calls. docs/SYSTEM-CALLS.md is made from it.

use super::access::Access;
use super::memory::mappings::mincore;
use super::table::Support::{Absent, Forbidden, Full, Hint, Partial, Refused};
use super::table::{Argument, Outcome, Row, table};
use super::tasks::controls::{memory_barrier, priorities};
use super::tasks::threads::VFORK;
use super::time::{after_milliseconds, seconds, time_of_day};
use super::users::Whose::{Group, User};
use crate::kernel::prelude::*;

table! {
    k;

    // Time and chance
    Full => {
        __NR_clock_getres(clock, to) => k.report_resolution(clock, to),
        __NR_gettimeofday(to, zone) => time_of_day(to, zone),
        __NR_time(to) => seconds(to),
        __NR_nanosleep(time) => k.sleep(CLOCK_MONOTONIC, 0, time),
        __NR_pause() => k.block::<()>(Wait::Sleep, NEVER),
        __NR_alarm(seconds) => k.alarm(seconds),
        __NR_getitimer(which, old) => k.interval_timer(which, Ptr::NULL, old),
        __NR_timerfd_create(clock, flags) => k.create_timer_descriptor(clock, flags),
        __NR_timerfd_gettime(fd, old) => k.set_timer_descriptor(fd, 0, Ptr::NULL, old),
        __NR_timer_gettime(id, old) => k.set_timer(id, 0, Ptr::NULL, old),
        __NR_timer_getoverrun(id) => k.signal_timer(id)?.overruns,
        __NR_timer_delete(id) => k.delete_timer(id),
        __NR_getrandom(to, count, flags) => k.random_bytes(to, count, flags),
    }
    Partial("Only system calls use CPU time. The other counters of usage are 0.") => {
        __NR_clock_gettime(clock, to) => k.read_clock(clock, to),
        __NR_times(to) => k.times(to),
        __NR_getrusage(whose, to) => k.report_usage(whose, to),
    }
    Partial("Waiting for CPU time is refused. A step of the wall clock does not move a wait that has begun.") => {
        __NR_clock_nanosleep(clock, flags, time) => k.sleep(clock, flags, time),
        __NR_setitimer(which, new, old) => k.interval_timer(which, new, old),
        __NR_timerfd_settime(fd, flags, new, old) => k.set_timer_descriptor(fd, flags, new, old),
        __NR_timer_create(clock, event, to) => k.create_timer(clock, event, to),
        __NR_timer_settime(id, flags, new, old) => k.set_timer(id, flags, new, old),
    }

    // Threads and processes
    Full => {
        __NR_fork() => k.clone_task(SIGCHLD, 0, Ptr::NULL, 0, 0),
        __NR_vfork() => k.clone_task(VFORK | SIGCHLD, 0, Ptr::NULL, 0, 0),
        __NR_execve(path, arguments, variables) => k.execve(Place::here(path), arguments, variables, 0),
        __NR_execveat(fd, path, arguments, variables, flags) => k.execve(Place::at(fd, path), arguments, variables, flags),
        __NR_exit(code) => k.exit_thread(code),
        __NR_exit_group(code) => k.exit_group(code),
        __NR_wait4(which, to, options, usage) => k.wait4(which, to, options, usage),
        __NR_waitid(kind, id, to, options, usage) => k.waitid(kind, id, to, options, usage),
        __NR_pidfd_open(id, flags) => k.open_process(id, flags),
        __NR_sched_yield() => k.back_off(),
        __NR_membarrier(command) => memory_barrier(command),
        __NR_set_tid_address(address) => k.clear_id_at_end(address),
        __NR_set_robust_list(head, size) => k.set_robust_list(head, size),
        __NR_get_robust_list(id, head, size) => k.report_robust_list(id, head, size),
        __NR_gettid() => k.current,
        __NR_getpid() => k.process_id(),
        __NR_getppid() => k.process().parent,
        __NR_getpgrp() => k.process().group,
        __NR_getpgid(id) => k.process_or_own(id)?.group,
        __NR_getsid(id) => k.process_or_own(id)?.session,
        __NR_setpgid(id, group) => k.set_group(id, group),
        __NR_setsid() => k.start_session(),
    }
    Partial("It makes threads, and processes as `fork` and `vfork` do. Namespaces and other mixtures are refused.") => {
        __NR_clone(flags, stack, parent_id, child_id, tls) => k.clone_task(flags, stack, parent_id, child_id, tls),
    }
    Partial("Priority inheritance is refused. A step of the wall clock does not move a wait that has begun.") => {
        __NR_futex(word, operation, value, timeout, other, third) => k.futex(word, operation, value, timeout, other, third),
    }
    Partial("The thread pointer, the name, the signal at a parent's death and subreapers work. Core dumps, privileges, \
             tracers, huge pages and timer slack are hints. Other requests are refused.") => {
        __NR_arch_prctl(request, value) => k.arch_prctl(request, value),
        __NR_prctl(request, value) => k.prctl(request, value),
    }

    // Signals
    Full => {
        __NR_rt_sigaction(signal, new, old) => k.set_action(signal, new, old),
        __NR_rt_sigprocmask(how, new, old) => k.set_mask(how, new, old),
        __NR_rt_sigpending(to: Ptr<u64>) => to.write(k.pending_set(k.current) & k.thread().mask),
        __NR_rt_sigsuspend(mask) => k.with_mask(mask)?.block::<()>(Wait::Sleep, NEVER),
        __NR_rt_sigtimedwait(set, to, timeout) => k.await_signal(set, to, timeout),
        __NR_rt_sigreturn() => k.return_from_handler(),
        __NR_sigaltstack(new, old) => k.set_signal_stack(new, old),
        __NR_signalfd(fd, set) => k.signal_descriptor(fd, set, 0),
        __NR_signalfd4(fd, set, _size: u64, flags) => k.signal_descriptor(fd, set, flags),
    }
    Partial("No process ever stops: SIGSTOP is refused, and the other signals of job control do nothing by default.") => {
        __NR_kill(whom, signal) => k.kill(whom, signal, Ptr::NULL),
        __NR_rt_sigqueueinfo(whom, signal, info) => k.kill(whom, signal, info),
        __NR_tkill(id, signal) => k.kill_thread(None, id, signal, Ptr::NULL),
        __NR_tgkill(process, id, signal) => k.kill_thread(Some(process), id, signal, Ptr::NULL),
        __NR_rt_tgsigqueueinfo(process, id, signal, info) => k.kill_thread(Some(process), id, signal, info),
        __NR_pidfd_send_signal(fd, signal, info, flags) => k.signal_by_descriptor(fd, signal, info, flags),
    }

    // The user and the machine
    Full => {
        __NR_getuid() => k.credentials().user.real,
        __NR_geteuid() => k.credentials().user.effective,
        __NR_getgid() => k.credentials().group.real,
        __NR_getegid() => k.credentials().group.effective,
        __NR_setfsuid(id) => k.set_id_for_files(User, id),
        __NR_setfsgid(id) => k.set_id_for_files(Group, id),
        __NR_getresuid(real, effective, saved) => k.report_ids(User, [real, effective, saved]),
        __NR_getresgid(real, effective, saved) => k.report_ids(Group, [real, effective, saved]),
        __NR_getgroups(room, to) => k.report_groups(room, to),
        __NR_setgroups(count, from) => k.set_groups(count, from),
        __NR_setuid(id) => k.set_id(User, id),
        __NR_setgid(id) => k.set_id(Group, id),
        __NR_setreuid(real, effective) => k.set_two_ids(User, real, effective),
        __NR_setregid(real, effective) => k.set_two_ids(Group, real, effective),
        __NR_setresuid(real, effective, saved) => k.set_ids(User, [real, effective, saved]),
        __NR_setresgid(real, effective, saved) => k.set_ids(Group, [real, effective, saved]),
        __NR_capget(version, sets) => k.report_capabilities(version, sets),
        __NR_capset(version, sets) => k.set_capabilities(version, sets),
        __NR_umask(mask: u32) => core::mem::replace(&mut k.process().umask, mask & 0o777),
        __NR_uname(to) => k.uname(to),
        __NR_sysinfo(to) => k.sysinfo(to),
        __NR_getcpu(core: Ptr<u32>, node: Ptr<u32>) => core.write_optional(0).and(node.write_optional(0)),
        __NR_getrlimit(resource, old) => k.exchange_limit(0, resource, Ptr::NULL, old),
        __NR_getpriority(kind, id) => k.priority(kind, id, None),
        __NR_sched_getaffinity(id, room, to) => k.report_cores(id, room, to),
        __NR_sched_setaffinity(id, size, set) => k.choose_cores(id, size, set),
        __NR_sched_getscheduler(id) => k.thread_or_own(id)?.policy,
        __NR_sched_getparam(id, to: Ptr<u32>) => k.thread_or_own(id).and_then(|_| to.write(0)),
        __NR_sched_get_priority_min(policy) => priorities(policy)?.0,
        __NR_sched_get_priority_max(policy) => priorities(policy)?.1,
        __NR_sched_rr_get_interval(id, to: Ptr<timespec>) => k.thread_or_own(id).and_then(|_| to.write(Span::of(0))),
    }
    Partial("Only the limits of open files and of a file's size apply. A hard limit can be raised.") => {
        __NR_setrlimit(resource, new) => k.exchange_limit(0, resource, new, Ptr::NULL),
        __NR_prlimit64(id, resource, new, old) => k.exchange_limit(id, resource, new, old),
    }
    Hint => {
        __NR_setpriority(kind, id, nice) => k.priority(kind, id, Some(nice)),
        __NR_sched_setscheduler(id, policy, priority) => k.set_policy(id, Some(policy), priority),
        __NR_sched_setparam(id, priority) => k.set_policy(id, None, priority),
        __NR_ioprio_get() => (),
        __NR_ioprio_set() => (),
        __NR_mlock() => (),
        __NR_mlock2() => (),
        __NR_munlock() => (),
        __NR_mlockall() => (),
        __NR_munlockall() => (),
        __NR_readahead(fd) => k.file(fd).map(drop),
        __NR_fadvise64(fd, _start: u64, length: i64, advice: u32) => k.advise(fd, length >= 0 && advice <= POSIX_FADV_NOREUSE),
        __NR_sync_file_range(fd, start: i64, length: i64) => k.advise(fd, start >= 0 && length >= 0),
    }

    // Memory
    Full => {
        __NR_brk(end) => k.move_heap_end(end),
        __NR_munmap(start, length) => k.munmap(start, length),
        __NR_mremap(from, old_length, length, flags, to) => k.mremap(from, old_length, length, flags, to),
        __NR_mprotect(start, length, protection) => k.mprotect(start, length, protection),
        __NR_mincore(start, length, to) => mincore(start, length, to),
    }
    Partial("There are no huge pages. A file's time follows a store into its mapping within 5 s. \
             Only a shared mapping keeps the locks of its closed file.") => {
        __NR_mmap(hint, length, protection, flags, fd, position) => k.mmap(hint, length, protection, flags, fd, position),
    }
    Partial("It syncs each whole file that the range shows.") => {
        __NR_msync(start, length, flags) => k.msync(start, length, flags),
    }
    Partial("Advice that frees pages or concerns `fork` works, `MADV_REMOVE` is absent, and the rest are hints.") => {
        __NR_madvise(start, length, advice) => k.madvise(start, length, advice),
    }
    Partial("Segments end with the program, as in a container. Listing and locking them is refused.") => {
        __NR_shmget(key, size, flags) => k.get_segment(key, size, flags),
        __NR_shmat(id, address, flags) => k.attach_segment(id, address, flags),
        __NR_shmdt(address) => k.detach_segment(address),
        __NR_shmctl(id, command, status) => k.control_segment(id, command, status),
    }

    // Descriptors
    Full => {
        __NR_read(fd, to, length) => k.read(fd, &Buffers::one(to, length), Access::default()),
        __NR_readv(fd, list, count) => k.read(fd, &Buffers::many(list, count)?, Access::default()),
        __NR_pread64(fd, to, length, at) => k.read(fd, &Buffers::one(to, length), Access::at(at)?),
        __NR_preadv(fd, list, count, at) => k.read(fd, &Buffers::many(list, count)?, Access::at(at)?),
        __NR_preadv2(fd, list, count, at, _high: u64, flags) => k.read(fd, &Buffers::many(list, count)?, Access::with(at, flags)?),
        __NR_write(fd, from, length) => k.write(fd, &Buffers::one(from, length), Access::default()),
        __NR_writev(fd, list, count) => k.write(fd, &Buffers::many(list, count)?, Access::default()),
        __NR_pwrite64(fd, from, length, at) => k.write(fd, &Buffers::one(from, length), Access::at(at)?),
        __NR_pwritev(fd, list, count, at) => k.write(fd, &Buffers::many(list, count)?, Access::at(at)?),
        __NR_pwritev2(fd, list, count, at, _high: u64, flags) => k.write(fd, &Buffers::many(list, count)?, Access::with(at, flags)?),
        __NR_sendfile(to, from, at, count) => k.copy_from_file((from, at), (to, Ptr::NULL), count),
        __NR_copy_file_range(from, from_at, to, to_at, count, flags) => k.copy_range((from, from_at), (to, to_at), count, flags),
        __NR_splice(from, from_at, to, to_at, count, flags) => k.splice((from, from_at), (to, to_at), count, flags),
        __NR_close(fd) => k.close(fd),
        __NR_close_range(first, last, flags) => k.close_range(first, last, flags),
        __NR_dup(fd) => k.duplicate(fd, 0, 0),
        __NR_dup2(from, to) => k.duplicate_to(from, to, None),
        __NR_dup3(from, to, flags) => k.duplicate_to(from, to, Some(flags)),
        __NR_flock(fd, operation) => k.flock(fd, operation),
        __NR_pipe(to) => k.create_pipe(to, 0),
        __NR_pipe2(to, flags) => k.create_pipe(to, flags),
        __NR_eventfd(count) => k.create_event(count, 0),
        __NR_eventfd2(count, flags) => k.create_event(count, flags),
        __NR_epoll_create(size) => k.create_epoll(size, 0),
        __NR_epoll_create1(flags) => k.create_epoll(1, flags),
        __NR_epoll_ctl(epoll, operation, fd, event) => k.change_watch(epoll, operation, fd, event),
        __NR_epoll_wait(fd, to, most, timeout) => k.epoll_wait(fd, to, most, after_milliseconds(timeout)),
        __NR_epoll_pwait(fd, to, most, timeout, mask) => k.with_mask(mask)?.epoll_wait(fd, to, most, after_milliseconds(timeout)),
        __NR_epoll_pwait2(fd, to, most, timeout, mask) => k.with_mask(mask)?.epoll_wait(fd, to, most, after::<timespec>(timeout)?),
        __NR_poll(entries, count, timeout) => k.poll(entries, count, after_milliseconds(timeout)),
        __NR_ppoll(entries, count, timeout, mask) => k.with_mask(mask)?.poll(entries, count, after::<timespec>(timeout)?),
        __NR_select(count, reads, writes, urgent, timeout) => k.select::<timeval>(count, [reads, writes, urgent], timeout),
        __NR_pselect6(count, reads, writes, urgent, timeout, mask: Ptr<u64>) =>
            k.with_mask(Ptr::new(mask.optional()?.unwrap_or(0)))?.select::<timespec>(count, [reads, writes, urgent], timeout),
    }
    Partial("Flags, locks, the size of a pipe and SIGIO from a socket work. Leases, seals and other commands are refused.") => {
        __NR_fcntl(fd, command, value) => k.fcntl(fd, command, value),
    }
    Partial("Flags, `FIONREAD` and the questions about interfaces work. Nothing is a terminal. Other requests are refused.") => {
        __NR_ioctl(fd, request, value) => k.ioctl(fd, request, value),
    }

    // Sockets
    Full => {
        __NR_socketpair(family, kind, protocol, to) => k.create_socket_pair(family, kind, protocol, to),
        __NR_accept(fd, to, length) => k.accept(fd, (to, length), 0),
        __NR_accept4(fd, to, length, flags) => k.accept(fd, (to, length), flags),
        __NR_shutdown(fd, how) => k.shut_down(fd, how),
        __NR_getsockname(fd, to, length) => k.report_address(fd, (to, length), false),
        __NR_getpeername(fd, to, length) => k.report_address(fd, (to, length), true),
    }
    Partial("There are Unix sockets, TCP and UDP over IPv4, and netlink to list interfaces. Other families are absent.") => {
        __NR_socket(family, kind, protocol) => k.create_socket(family, kind, protocol),
    }
    Partial("Low ports need no privilege, and TIME_WAIT ends with the program, as in a container.") => {
        __NR_bind(fd, address, length) => k.bind(fd, (address, length)),
    }
    Partial("A listener of TCP takes 4,096 waiting connections, whatever its backlog is.") => {
        __NR_listen(fd, backlog) => k.listen(fd, backlog),
    }
    Partial("It times out after 5 s without an answer. Linux takes 3 s in its own network, and 127 s beyond it.") => {
        __NR_connect(fd, address, length) => k.connect(fd, (address, length)),
    }
    Partial("Options that this page does not list are refused. Between hosts, each buffer has 208 KiB. \
             `SO_LINGER` can reset a connection, but `close` never waits.") => {
        __NR_setsockopt(fd, level, name, from, length) => k.set_option(fd, (level, name), from, length),
        __NR_getsockopt(fd, level, name, to, length) => k.get_option(fd, (level, name), (to, length)),
    }
    Partial("UDP reaches only the program's own host. Urgent data is refused.") => {
        __NR_sendto(fd, from, length, flags, to, size) => k.send_to(fd, &Buffers::one(from, length), flags, (to, size)),
        __NR_sendmsg(fd, message, flags) => k.send_message(fd, message, flags),
    }
    Partial("With `MSG_PEEK`, `MSG_WAITALL` has no effect.") => {
        __NR_recvfrom(fd, to, length, flags, from, size) => k.receive_from(fd, &Buffers::one(to, length), flags, (from, size)),
        __NR_recvmsg(fd, message, flags) => k.receive_message(fd, message, flags),
    }
    Partial("They wait only for the first message.") => {
        __NR_sendmmsg(fd, list, count, flags) => k.transfer_messages(fd, list, count, flags, true),
        __NR_recvmmsg(fd, list, count, flags) => k.transfer_messages(fd, list, count, flags, false),
    }

    // Open files
    Full => {
        __NR_memfd_create(name, flags) => k.create_memory_file(name, flags),
        __NR_fsync(fd) => k.usable(fd).and_then(|file| k.sync(file)),
        __NR_fdatasync(fd) => k.usable(fd).and_then(|file| k.sync(file)),
        __NR_sync() => k.sync_all(),
        __NR_syncfs(fd) => k.usable(fd).and_then(|_| k.sync_all()),
        __NR_getdents64(fd, to, room) => k.list(fd, to, room),
    }
    Partial("`O_DIRECT` is a hint, and `O_TMPFILE` is absent. Real devices, pipes and sockets are refused.") => {
        __NR_open(path, flags, mode) => k.open(Place::here(path), flags, mode),
        __NR_creat(path, mode) => k.open(Place::here(path), O_CREAT | O_WRONLY | O_TRUNC, mode),
        __NR_openat(fd, path, flags, mode) => k.open(Place::at(fd, path), flags, mode),
    }
    Partial("As on a file system without holes, a gap counts as data, and takes space on the disk. \
             The modes of `fallocate` are absent.") => {
        __NR_lseek(fd, offset, whence) => k.seek(fd, offset, whence),
        __NR_truncate(path, size) => k.named(path).and_then(|file| k.truncate_path(file, size)),
        __NR_ftruncate(fd, size) => k.truncate(fd, size),
        __NR_fallocate(fd, mode, start, length) => k.allocate(fd, mode, start, length),
    }

    // Names
    Full => {
        __NR_access(path, wanted) => k.access(Place::here(path), wanted, 0),
        __NR_faccessat(fd, path, wanted) => k.access(Place::at(fd, path), wanted, 0),
        __NR_faccessat2(fd, path, wanted, flags) => k.access(Place::at(fd, path), wanted, flags),
        __NR_statfs(path, to) => k.named(path).and_then(|file| k.report_space(file, to)),
        __NR_fstatfs(fd, to) => k.opened(fd).and_then(|file| k.report_space(file, to)),
        __NR_getcwd(to, room) => k.report_folder(to, room),
        __NR_chdir(path) => k.named(path).and_then(|folder| k.change_folder(folder)),
        __NR_fchdir(fd) => k.opened(fd).and_then(|folder| k.change_folder(folder)),
        __NR_readlink(path, to, room) => k.read_link(Place::here(path), to, room),
        __NR_readlinkat(fd, path, to, room) => k.read_link(Place::at(fd, path), to, room),
        __NR_mkdir(path, mode) => k.make_folder(Place::here(path), mode),
        __NR_mkdirat(fd, path, mode) => k.make_folder(Place::at(fd, path), mode),
        __NR_mknod(path, mode) => k.make_node(Place::here(path), mode),
        __NR_mknodat(fd, path, mode) => k.make_node(Place::at(fd, path), mode),
        __NR_symlink(target, path) => k.make_link(target, Place::here(path)),
        __NR_symlinkat(target, fd, path) => k.make_link(target, Place::at(fd, path)),
        __NR_link(from, to) => k.link(Place::here(from), Place::here(to), 0),
        __NR_linkat(from_fd, from, to_fd, to, flags) => k.link(Place::at(from_fd, from), Place::at(to_fd, to), flags),
        __NR_unlink(path) => k.unlink(Place::here(path), 0),
        __NR_rmdir(path) => k.unlink(Place::here(path), AT_REMOVEDIR),
        __NR_unlinkat(fd, path, flags) => k.unlink(Place::at(fd, path), flags),
        __NR_chmod(path, mode) => k.named(path).and_then(|file| k.change_mode(file, mode)),
        __NR_fchmod(fd, mode) => k.usable(fd).and_then(|file| k.change_mode(file, mode)),
        __NR_fchmodat(fd, path, mode) => k.existing(Place::at(fd, path), 0).and_then(|file| k.change_mode(file, mode)),
        __NR_chown(path, user, group) => k.named(path).and_then(|file| k.change_owner(file, user, group)),
        __NR_lchown(path, user, group) => k.link_named(path).and_then(|file| k.change_owner(file, user, group)),
        __NR_fchown(fd, user, group) => k.usable(fd).and_then(|file| k.change_owner(file, user, group)),
        __NR_fchownat(fd, path, user, group, flags) =>
            k.existing(Place::at(fd, path), flags).and_then(|file| k.change_owner(file, user, group)),
        __NR_utimensat(fd, path, times: Ptr<[timespec; 2]>, flags) => k.change_times(Place::at(fd, path), times.optional()?, flags),
        __NR_futimesat(fd, path, times: Ptr<[timeval; 2]>) => k.change_times(Place::at(fd, path), times.optional()?, 0),
        __NR_utimes(path, times: Ptr<[timeval; 2]>) => k.change_times(Place::here(path), times.optional()?, 0),
        __NR_utime(path, times: Ptr<[i64; 2]>) => {
            let times = times.optional()?.map(|times| times.map(|tv_sec| timeval { tv_sec, tv_usec: 0 }));
            k.change_times(Place::here(path), times, 0)
        },
    }
    Partial("Outside an image, each file belongs to the program's user. A folder has one link, and so has a real file. \
             A real folder has a fixed time until the program changes it. Only reads of the program's own files set the time of access.") => {
        __NR_stat(path, to) => k.named(path).and_then(|file| k.report_status(file, to)),
        __NR_lstat(path, to) => k.link_named(path).and_then(|file| k.report_status(file, to)),
        __NR_fstat(fd, to) => k.opened(fd).and_then(|file| k.report_status(file, to)),
        __NR_newfstatat(fd, path, to, flags) =>
            k.existing(Place::at(fd, path), flags).and_then(|file| k.report_status(file, to)),
        __NR_statx(fd, path, flags, _wanted: u32, to) => k.statx(Place::at(fd, path), flags, to),
    }
    Partial("Moving a real folder is refused with `EXDEV`, as in a container.") => {
        __NR_rename(from, to) => k.rename(Place::here(from), Place::here(to), 0),
        __NR_renameat(from_fd, from, to_fd, to) => k.rename(Place::at(from_fd, from), Place::at(to_fd, to), 0),
        __NR_renameat2(from_fd, from, to_fd, to, flags) => k.rename(Place::at(from_fd, from), Place::at(to_fd, to), flags),
    }
    Partial("Only names that begin with `user.` exist, with 4 KiB for a file. Real files have none.") => {
        __NR_getxattr(path, name, to, room) => k.named(path).and_then(|file| k.get_attribute(file, name, to, room)),
        __NR_lgetxattr(path, name, to, room) => k.link_named(path).and_then(|file| k.get_attribute(file, name, to, room)),
        __NR_fgetxattr(fd, name, to, room) => k.usable(fd).and_then(|file| k.get_attribute(file, name, to, room)),
        __NR_listxattr(path, to, room) => k.named(path).and_then(|file| k.list_attributes(file, to, room)),
        __NR_llistxattr(path, to, room) => k.link_named(path).and_then(|file| k.list_attributes(file, to, room)),
        __NR_flistxattr(fd, to, room) => k.usable(fd).and_then(|file| k.list_attributes(file, to, room)),
        __NR_setxattr(path, name, from, length, flags) =>
            k.named(path).and_then(|file| k.set_attribute(file, name, Some((from, length)), flags)),
        __NR_lsetxattr(path, name, from, length, flags) =>
            k.link_named(path).and_then(|file| k.set_attribute(file, name, Some((from, length)), flags)),
        __NR_fsetxattr(fd, name, from, length, flags) =>
            k.usable(fd).and_then(|file| k.set_attribute(file, name, Some((from, length)), flags)),
        __NR_removexattr(path, name) => k.named(path).and_then(|file| k.set_attribute(file, name, None, 0)),
        __NR_lremovexattr(path, name) => k.link_named(path).and_then(|file| k.set_attribute(file, name, None, 0)),
        __NR_fremovexattr(fd, name) => k.usable(fd).and_then(|file| k.set_attribute(file, name, None, 0)),
    }
    Partial("Only the program's own calls cause events. A watch ends with the last name of its file, even if that is open.") => {
        __NR_inotify_init() => k.create_inotify(0),
        __NR_inotify_init1(flags) => k.create_inotify(flags),
        __NR_inotify_add_watch(fd, path, mask) => k.add_watch(fd, path, mask),
        __NR_inotify_rm_watch(fd, watch) => k.remove_watch(fd, watch),
    }
    ;

    Absent => {
        __NR_uselib __NR__sysctl __NR_create_module __NR_get_kernel_syms __NR_query_module __NR_nfsservctl __NR_getpmsg
        __NR_putpmsg __NR_afs_syscall __NR_tuxcall __NR_security __NR_vserver __NR_epoll_ctl_old __NR_epoll_wait_old
        __NR_set_thread_area __NR_get_thread_area __NR_lookup_dcookie __NR_mbind __NR_set_mempolicy __NR_get_mempolicy
        __NR_migrate_pages __NR_move_pages __NR_set_mempolicy_home_node __NR_pkey_mprotect __NR_pkey_alloc
        __NR_pkey_free __NR_rseq __NR_io_uring_setup __NR_io_uring_enter __NR_io_uring_register __NR_clone3 __NR_openat2
        __NR_futex_waitv
    }
    Forbidden => {
        __NR_syslog __NR_vhangup __NR_pivot_root __NR_chroot __NR_acct __NR_settimeofday __NR_mount
        __NR_umount2 __NR_swapon __NR_swapoff __NR_reboot __NR_sethostname __NR_setdomainname __NR_iopl __NR_ioperm
        __NR_init_module __NR_delete_module __NR_clock_settime __NR_kexec_load __NR_fanotify_init __NR_open_by_handle_at
        __NR_setns __NR_finit_module __NR_kexec_file_load __NR_move_mount __NR_fsopen __NR_fsmount __NR_fspick
        __NR_mount_setattr
    }
    Refused => {
        __NR_semget __NR_semop __NR_semctl __NR_msgget __NR_msgsnd __NR_msgrcv __NR_msgctl __NR_getdents __NR_ptrace
        __NR_personality __NR_ustat __NR_sysfs __NR_modify_ldt __NR_adjtimex __NR_quotactl __NR_io_setup __NR_io_destroy
        __NR_io_getevents __NR_io_submit __NR_io_cancel __NR_remap_file_pages __NR_restart_syscall __NR_semtimedop
        __NR_mq_open __NR_mq_unlink __NR_mq_timedsend __NR_mq_timedreceive __NR_mq_notify __NR_mq_getsetattr
        __NR_add_key __NR_request_key __NR_keyctl __NR_unshare __NR_tee __NR_vmsplice __NR_perf_event_open
        __NR_fanotify_mark __NR_name_to_handle_at __NR_clock_adjtime __NR_process_vm_readv __NR_process_vm_writev
        __NR_kcmp __NR_sched_setattr __NR_sched_getattr __NR_seccomp __NR_bpf __NR_userfaultfd __NR_io_pgetevents
        __NR_open_tree __NR_fsconfig __NR_pidfd_getfd __NR_process_madvise __NR_quotactl_fd __NR_landlock_create_ruleset
        __NR_landlock_add_rule __NR_landlock_restrict_self __NR_memfd_secret __NR_process_mrelease
    }
}

impl Row {
    pub(super) fn of(number: u32) -> Option<&'static Row> {
        ROWS.iter().find(|row| row.number == number)
    }
}
