//! Constants of Linux on x86-64. Numbers that one call alone uses stand next to that call.

/// An error number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Errno(pub(crate) u16);

/// The result of a system call.
pub(crate) type Answer<T = u64> = Result<T, Errno>;

macro_rules! constants {
    ($type:ty, $make:path: $($name:ident = $value:literal,)*) => {
        $(pub(crate) const $name: $type = $make($value);)*
    };
}

constants! { Errno, Errno:
    EPERM = 1, ENOENT = 2, ESRCH = 3, EINTR = 4, ENXIO = 6, E2BIG = 7, ENOEXEC = 8, EBADF = 9, ECHILD = 10, EAGAIN = 11,
    ENOMEM = 12, EACCES = 13, EFAULT = 14, EEXIST = 17, EXDEV = 18, ENODEV = 19, ENOTDIR = 20, EISDIR = 21, EINVAL = 22,
    EMFILE = 24, ENOTTY = 25, ENOSPC = 28, ESPIPE = 29, EPIPE = 32, ERANGE = 34, ENAMETOOLONG = 36, ENOSYS = 38,
    ENOTEMPTY = 39, ELOOP = 40, ENOTSOCK = 88, EOPNOTSUPP = 95, EAFNOSUPPORT = 97, EADDRINUSE = 98, EADDRNOTAVAIL = 99,
    ENETUNREACH = 101, ECONNABORTED = 103, ECONNRESET = 104, EISCONN = 106, ENOTCONN = 107, ETIMEDOUT = 110,
    ECONNREFUSED = 111, EALREADY = 114, EINPROGRESS = 115,
}

constants! { u64, core::convert::identity:
    O_ACCMODE = 3, O_RDONLY = 0, O_WRONLY = 1, O_RDWR = 2, O_CREAT = 0o100, O_EXCL = 0o200, O_TRUNC = 0o1000,
    O_APPEND = 0o2000, O_NONBLOCK = 0o4000, O_DSYNC = 0o10000, O_DIRECTORY = 0o200000, O_NOFOLLOW = 0o400000,
    O_CLOEXEC = 0o2000000, O_PATH = 0o10000000, O_TMPFILE = 0o20000000,
    AT_SYMLINK_NOFOLLOW = 0x100, AT_REMOVEDIR = 0x200, AT_EMPTY_PATH = 0x1000, AT_FDCWD = 0xffff_ffff_ffff_ff9c,
    PROT_READ = 1, PROT_WRITE = 2, PROT_EXEC = 4,
    MAP_SHARED = 1, MAP_PRIVATE = 2, MAP_FIXED = 0x10, MAP_ANONYMOUS = 0x20, MAP_NORESERVE = 0x4000,
    MAP_FIXED_NOREPLACE = 0x10_0000,
    SA_NOCLDWAIT = 2, SA_SIGINFO = 4, SA_RESTORER = 0x0400_0000, SA_ONSTACK = 0x0800_0000, SA_RESTART = 0x1000_0000,
    SA_NODEFER = 0x4000_0000, SA_RESETHAND = 0x8000_0000,
    MSG_PEEK = 2, MSG_DONTWAIT = 0x40, MSG_WAITALL = 0x100, MSG_NOSIGNAL = 0x4000,
    PAGE = 4096, SECOND = 1_000_000_000,
}

constants! { u32, core::convert::identity:
    S_IFMT = 0o170000, S_IFIFO = 0o010000, S_IFCHR = 0o020000, S_IFDIR = 0o040000, S_IFREG = 0o100000,
    S_IFLNK = 0o120000, S_IFSOCK = 0o140000,
    POLLIN = 1, POLLPRI = 2, POLLOUT = 4, POLLERR = 8, POLLHUP = 0x10, POLLNVAL = 0x20, POLLRDHUP = 0x2000,
}

constants! { u8, core::convert::identity:
    SIGILL = 4, SIGTRAP = 5, SIGBUS = 7, SIGFPE = 8, SIGKILL = 9, SIGSEGV = 11, SIGPIPE = 13, SIGALRM = 14, SIGCHLD = 17,
    SIGCONT = 18, SIGSTOP = 19, SIGTTOU = 22, SIGURG = 23, SIGPROF = 27, SIGWINCH = 28, SIGSYS = 31,
}

// Positions among the registers of a signal frame.
constants! { usize, core::convert::identity:
    R8 = 0, R9 = 1, R10 = 2, RDI = 8, RSI = 9, RDX = 12, RAX = 13, RCX = 14, RSP = 15, RIP = 16, FLAGS = 17,
}

/// The user and the group of each guest.
pub(crate) const USER: u64 = 1000;

pub(crate) fn page_up(size: u64) -> u64 {
    size.saturating_add(PAGE - 1) & !(PAGE - 1)
}

/// An argument of the C type `int`, whose upper half is undefined.
pub(crate) fn int(argument: u64) -> i32 {
    argument as i32
}
