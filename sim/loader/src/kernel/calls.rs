//! The table of system calls.

use super::Kernel;
use super::state::Wait;
use super::transfer::Buffers;
use crate::abi::{
    AT_EMPTY_PATH, AT_FDCWD, AT_REMOVEDIR, AT_SYMLINK_NOFOLLOW, Answer, EINVAL, ENOSYS, EOPNOTSUPP, ESPIPE, O_CREAT,
    O_TRUNC, O_WRONLY, SIGCHLD, USER, int,
};
use crate::numbers::Sys;
use crate::protocol::NEVER;
use crate::real::memory;

const CLONE_VM_AND_VFORK: u64 = 0x4100;

impl Kernel {
    pub(super) fn answer(&mut self, call: Option<Sys>) -> Answer {
        let Some(call) = call else {
            let number = self.call.number;
            return self.unsupported(format_args!("number {number}"), ENOSYS);
        };
        let [a, b, c, d, e, f] = self.call.arguments;
        match call {
            // Time and chance
            Sys::clock_gettime => Self::read_clock(a, b),
            Sys::clock_getres => memory::put_optional_words(b, [0, 1]).map(|()| 0),
            Sys::gettimeofday => Self::time_of_day(a, b),
            Sys::time => Self::seconds(a),
            Sys::times => Self::times(a),
            Sys::nanosleep => self.sleep(1, 0, a),
            Sys::clock_nanosleep => self.sleep(a, b, c),
            Sys::pause => self.block(Wait::Sleep, NEVER),
            Sys::alarm => self.alarm(a),
            Sys::setitimer => self.interval_timer(a, b, c),
            Sys::getitimer => self.interval_timer(a, 0, b),
            Sys::timerfd_create => self.create_timer(a, b),
            Sys::timerfd_settime => self.set_timer(a, b, c, d),
            Sys::timerfd_gettime => self.set_timer(a, 0, 0, b),
            Sys::getrandom => memory::write(a, &self.entropy.bytes(b.min(1 << 25))).map(|()| b.min(1 << 25)),

            // Threads and processes
            Sys::clone => self.clone_task(a, b, c, d, e),
            Sys::fork => self.clone_task(SIGCHLD.into(), 0, 0, 0, 0),
            Sys::vfork => self.clone_task(CLONE_VM_AND_VFORK | u64::from(SIGCHLD), 0, 0, 0, 0),
            Sys::execve => self.execve(a, b, c),
            Sys::exit => self.exit_thread(a),
            Sys::exit_group => self.exit_process((a as u32 & 255) << 8),
            Sys::wait4 => self.wait4(int(a), b, c, d),
            Sys::waitid => self.waitid(a, int(b), c, d),
            Sys::futex => self.futex(a, b, c as u32, d, e, f as u32),
            Sys::sched_yield => self.back_off(),
            Sys::set_tid_address => {
                self.thread().clear_id = a;
                Ok(self.current.into())
            }
            Sys::arch_prctl => self.arch_prctl(a, b),
            Sys::prctl => self.prctl(a, b),

            // Signals
            Sys::rt_sigaction => self.set_action(a, b, c),
            Sys::rt_sigprocmask => self.set_mask(a, b, c),
            Sys::rt_sigpending => self.report_pending(a),
            Sys::rt_sigsuspend => self.use_mask(a).and_then(|()| self.block(Wait::Sleep, NEVER)),
            Sys::rt_sigtimedwait => self.await_signal(a, b, c),
            Sys::rt_sigreturn => self.return_from_handler(),
            Sys::sigaltstack => self.set_signal_stack(a, b),
            Sys::kill => self.kill(int(a), b),
            Sys::tkill => self.kill_thread(a, b),
            Sys::tgkill => self.kill_thread(b, c),

            // Who and where
            Sys::gettid => Ok(self.current.into()),
            Sys::getpid => Ok(self.process_id().into()),
            Sys::getppid => Ok(self.process().parent.into()),
            Sys::getpgrp => self.group_of(0),
            Sys::getpgid | Sys::getsid => self.group_of(int(a)),
            Sys::setpgid => self.set_group(int(a), int(b)),
            Sys::setsid => self.set_group(0, 0).and_then(|_| self.group_of(0)),
            Sys::getuid | Sys::geteuid | Sys::getgid | Sys::getegid => Ok(USER),
            Sys::getresuid | Sys::getresgid => {
                [a, b, c].into_iter().try_for_each(|to| memory::put_half(to, USER as u32)).map(|()| 0)
            }
            Sys::setuid | Sys::setgid => Self::keep_user(&[a]),
            Sys::setreuid | Sys::setregid => Self::keep_user(&[a, b]),
            Sys::setresuid | Sys::setresgid => Self::keep_user(&[a, b, c]),
            Sys::umask => Ok(core::mem::replace(&mut self.process().umask, a as u32 & 0o777).into()),
            Sys::uname => self.uname(a),
            Sys::sysinfo => Self::sysinfo(a),
            Sys::getrlimit => Self::report_limit(a, b),
            Sys::prlimit64 => Self::report_limit(b, d),
            Sys::getrusage => memory::put_words(b, [0; 18]).map(|()| 0),
            Sys::getcpu => {
                [a, b].into_iter().filter(|to| *to != 0).try_for_each(|to| memory::put_half(to, 0)).map(|()| 0)
            }
            Sys::sched_getaffinity if b < 8 => Err(EINVAL),
            Sys::sched_getaffinity => memory::put_words(c, [1]).map(|()| 8),
            Sys::sched_getparam => memory::put_half(b, 0).map(|()| 0),
            Sys::getpriority => Ok(20),

            // Memory
            Sys::brk => Ok(self.move_heap_end(a)),
            Sys::mmap => self.mmap(a, b, c, d, e, f),
            Sys::munmap => self.munmap(a, b),
            Sys::mremap => self.mremap(a, b, c, d, e),
            Sys::mprotect => memory::change(call, a, b, c),
            Sys::madvise => self.madvise(a, b, c),
            Sys::msync => self.msync(a, b, c),
            Sys::mincore => Self::mincore(a, b, c),

            // Descriptors
            Sys::read => self.read(a, &Buffers::one(b, c), None, 0),
            Sys::readv => self.read(a, &Buffers::many(b, c)?, None, 0),
            Sys::pread64 => self.read(a, &Buffers::one(b, c), Some(d), 0),
            Sys::preadv => self.read(a, &Buffers::many(b, c)?, Some(d), 0),
            Sys::write => self.write(a, &Buffers::one(b, c), None, 0),
            Sys::writev => self.write(a, &Buffers::many(b, c)?, None, 0),
            Sys::pwrite64 => self.write(a, &Buffers::one(b, c), Some(d), 0),
            Sys::pwritev => self.write(a, &Buffers::many(b, c)?, Some(d), 0),
            Sys::sendfile => self.send_file(a, b, c, d),
            Sys::close => self.close(int(a)),
            Sys::close_range => self.close_range(a as u32, b as u32, c),
            Sys::dup => self.duplicate(a, 0, false),
            Sys::dup2 if int(a) == int(b) => self.object_id(a).map(|_| int(a) as u64),
            Sys::dup2 => self.duplicate_to(a, int(b), 0),
            Sys::dup3 => self.duplicate_to(a, int(b), c),
            Sys::fcntl => self.fcntl(a, int(b), c),
            Sys::ioctl => self.ioctl(a, b as u32, c),
            Sys::flock => self.flock(a, b),
            Sys::pipe => self.pipe(a, 0),
            Sys::pipe2 => self.pipe(a, b),
            Sys::eventfd => self.create_event(a, 0),
            Sys::eventfd2 => self.create_event(a, b),
            Sys::epoll_create => self.create_epoll(0),
            Sys::epoll_create1 => self.create_epoll(a),
            Sys::epoll_ctl => self.change_watch(a, int(b), c, d),
            Sys::epoll_wait => self.epoll_wait(a, b, int(c), Self::after_milliseconds(d)),
            Sys::epoll_pwait => {
                self.use_mask(e).and_then(|()| self.epoll_wait(a, b, int(c), Self::after_milliseconds(d)))
            }
            Sys::epoll_pwait2 => self.use_mask(e).and_then(|()| self.epoll_wait(a, b, int(c), Self::after(d)?)),
            Sys::poll => self.poll(a, b, Self::after_milliseconds(c)),
            Sys::ppoll => self.use_mask(d).and_then(|()| self.poll(a, b, Self::after(c)?)),
            Sys::select => self.select(int(a), [b, c, d], e, 1000),
            Sys::pselect6 => {
                self.use_mask(memory::optional_words(f)?.map_or(0, |[mask]| mask))?;
                self.select(int(a), [b, c, d], e, 1)
            }

            // Sockets
            Sys::socket => self.socket(int(a), b),
            Sys::socketpair => self.socket_pair(int(a), b, d),
            Sys::bind => self.bind(a, b, c),
            Sys::listen => self.listen(a),
            Sys::connect => self.connect(a, b, c),
            Sys::accept => self.accept(a, b, c, 0),
            Sys::accept4 => self.accept(a, b, c, d),
            Sys::shutdown => self.shut_down(a, int(b)),
            Sys::getsockname => self.report_address(a, b, c, false),
            Sys::getpeername => self.report_address(a, b, c, true),
            Sys::setsockopt => self.set_option(a, (int(b), int(c)), d, e),
            Sys::getsockopt => self.get_option(a, (int(b), int(c)), d, e),
            Sys::sendto => self.send(a, &Buffers::one(b, c), d, e, f),
            Sys::sendmsg => self.send_message(a, b, c),
            Sys::sendmmsg => {
                self.send_message(a, b, d).and_then(|sent| memory::put_half(b + 56, sent as u32)).map(|()| 1)
            }
            Sys::recvfrom => self.receive(a, &Buffers::one(b, c), d, if e == 0 { 0 } else { f }),
            Sys::recvmsg => self.receive_message(a, b, c),

            // Open files
            Sys::open => self.open(AT_FDCWD, a, b, c),
            Sys::creat => self.open(AT_FDCWD, a, O_CREAT | O_WRONLY | O_TRUNC, b),
            Sys::openat => self.open(a, b, c, d),
            Sys::memfd_create => self.create_memory_file(b),
            Sys::lseek => self.seek(a, b as i64, int(c)),
            Sys::truncate => self.truncate_path(a, b),
            Sys::ftruncate => self.truncate(a, b, false),
            Sys::fallocate if int(b) == 0 => self.truncate(a, c.saturating_add(d), true),
            Sys::fallocate => Err(EOPNOTSUPP),
            Sys::fsync | Sys::fdatasync => self.sync_descriptor(a),
            Sys::sync | Sys::syncfs => self.sync_all(),
            Sys::getdents64 => self.list(a, b, c as u32),
            Sys::fadvise64 | Sys::readahead | Sys::sync_file_range => self.file(a).map(|_| 0).or(Err(ESPIPE)),

            // Names
            Sys::stat => self.stat(AT_FDCWD, a, b, 0),
            Sys::lstat => self.stat(AT_FDCWD, a, b, AT_SYMLINK_NOFOLLOW),
            Sys::fstat => self.stat(a, 0, b, AT_EMPTY_PATH),
            Sys::newfstatat => self.stat(a, b, c, d),
            Sys::statx => self.statx(a, b, c, e),
            Sys::statfs => self.report_space(AT_FDCWD, a, b, 0),
            Sys::fstatfs => self.report_space(a, 0, b, AT_EMPTY_PATH),
            Sys::access => self.access(AT_FDCWD, a, b, 0),
            Sys::faccessat => self.access(a, b, c, 0),
            Sys::faccessat2 => self.access(a, b, c, d),
            Sys::getcwd => self.report_folder(a, b),
            Sys::chdir => self.change_folder(AT_FDCWD, a, 0),
            Sys::fchdir => self.change_folder(a, 0, AT_EMPTY_PATH),
            Sys::readlink => self.read_link(AT_FDCWD, a, b, c),
            Sys::readlinkat => self.read_link(a, b, c, d),
            Sys::mkdir => self.make_folder(AT_FDCWD, a, b),
            Sys::mkdirat => self.make_folder(a, b, c),
            Sys::symlink => self.make_link(a, AT_FDCWD, b),
            Sys::symlinkat => self.make_link(a, b, c),
            Sys::link => self.link((AT_FDCWD, a), (AT_FDCWD, b)),
            Sys::linkat => self.link((a, b), (c, d)),
            Sys::unlink => self.unlink(AT_FDCWD, a, 0),
            Sys::rmdir => self.unlink(AT_FDCWD, a, AT_REMOVEDIR),
            Sys::unlinkat => self.unlink(a, b, c),
            Sys::rename => self.rename((AT_FDCWD, a), (AT_FDCWD, b), 0),
            Sys::renameat => self.rename((a, b), (c, d), 0),
            Sys::renameat2 => self.rename((a, b), (c, d), e),
            Sys::chmod => self.change_mode(AT_FDCWD, a, b, 0),
            Sys::fchmod => self.change_mode(a, 0, b, AT_EMPTY_PATH),
            Sys::fchmodat => self.change_mode(a, b, c, 0),
            Sys::utimensat => self.change_time(a, b, c, d, 1),
            Sys::utimes => self.change_time(AT_FDCWD, a, b, 0, 1000),
            Sys::futimesat => self.change_time(a, b, c, 0, 1000),
            Sys::chown | Sys::lchown | Sys::fchown => Self::keep_user(&[b, c]),
            Sys::fchownat => Self::keep_user(&[c, d]),

            // Hints, priorities and limits, which have no effect on one simulated core.
            Sys::set_robust_list
            | Sys::setrlimit
            | Sys::sched_setaffinity
            | Sys::sched_getscheduler
            | Sys::sched_setscheduler
            | Sys::setpriority
            | Sys::sched_get_priority_min
            | Sys::sched_get_priority_max
            | Sys::getgroups
            | Sys::mlock
            | Sys::mlock2
            | Sys::munlock
            | Sys::mlockall
            | Sys::munlockall => Ok(0),

            // Runtimes try these, and have an older way for each.
            Sys::rseq
            | Sys::clone3
            | Sys::io_uring_setup
            | Sys::membarrier
            | Sys::copy_file_range
            | Sys::splice
            | Sys::capget
            | Sys::pkey_alloc
            | Sys::pidfd_open
            | Sys::openat2
            | Sys::fchmodat2
            | Sys::get_mempolicy
            | Sys::preadv2
            | Sys::pwritev2 => Err(ENOSYS),
            Sys::getxattr
            | Sys::lgetxattr
            | Sys::fgetxattr
            | Sys::listxattr
            | Sys::llistxattr
            | Sys::flistxattr
            | Sys::setxattr
            | Sys::lsetxattr
            | Sys::fsetxattr => Err(EOPNOTSUPP),

            _ => self.unsupported(format_args!("{call:?}"), ENOSYS),
        }
    }
}
