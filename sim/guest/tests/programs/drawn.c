/* drawn THEME SEED: makes a drawn sequence of calls, and prints each answer. No call waits, and none leaves its folder. */
#include "show.h"

#define ONE_OF(...) ({ long all[] = {__VA_ARGS__}; all[draw(sizeof all / sizeof *all)]; })
#define DO(call) ({ long result = (long)(call); printf("%s = %ld %s;", #call, result, result == -1 ? strerror(errno) : ""); result; })
enum { SLOTS = 6, FIRST = 20, MAPPED = 3 * 4096 };

static unsigned long state;
static char data[80000], got[80000], *maps[2];
static sigjmp_buf escape;
static int poller;

static long draw(long count) { return ((state = state * 6364136223846793005 + 1442695040888963407) >> 33) % count; }
static void on_fault(int signal) { siglongjmp(escape, signal); }

static void sum(long count) {
    unsigned hash = 0;
    for (long at = 0; at < count; at++) hash = hash * 31 + got[at];
    printf(" bytes %x", hash);
}

/* Moves a new descriptor into a slot. */
static long keep(int new, int fd) { return new < 0 ? -1 : (dup2(new, fd), close(new)); }

static const char *name(void) {
    const char *all[] = {"real.txt", "real.txt", "old/a", "old/c", "a", "a", "b", "d", "d", "d/a", "d/d", "d/d/a", "a/", "d/."};
    const char *one = all[draw(14)];
    return printf("%s ", one), one;
}

static int is(int fd, int kind) {
    struct stat status;
    return !fstat(fd, &status) && (status.st_mode & S_IFMT) == kind;
}

static void describe(struct stat *status) {
    printf(" mode %o", status->st_mode);
    if (!S_ISDIR(status->st_mode)) printf(" size %ld links %ld", status->st_size, status->st_nlink);
}

static void list(const char *path) {
    struct dirent **all;
    for (int at = 0, count = DO(scandir(path, &all, 0, alphasort)); at < count; at++) printf(" %s", all[at]->d_name);
}

static void on_files(int fd, int other) {
    long size = ONE_OF(0, 1, 7, 100, 4096, 5000), at = ONE_OF(0, 0, 3, 4095, 4096, 9000, -1), bits = draw(3);
    long flags = ONE_OF(O_RDONLY, O_WRONLY, O_RDWR, O_RDWR), mode = ONE_OF(0755, 0755, 0755, 0700, 0644, 0555, 0300, 0);
    flags |= ONE_OF(0, 0, 0, O_CREAT, O_CREAT, O_CREAT | O_EXCL, O_TRUNC, O_APPEND, O_NOFOLLOW, O_DIRECTORY, O_PATH, O_DSYNC);
    const char *path = name(), *second = name();
    char **map = &maps[draw(2)];
    struct flock lock = {bits, SEEK_SET, at, size};
    struct stat status;
    printf("size %ld at %ld bits %ld flags %lo mode %lo map %ld: ", size, at, bits, flags, mode, map - maps);

    switch (draw(40)) {
    case 0 ... 7: DO(keep(open(path, flags, 0755), fd)); break;
    case 8: DO(close(fd)); break;
    case 9: DO(dup2(fd, other)); break;
    case 10: sum(DO(read(fd, got, size))); break;
    case 11: sum(DO(pread(fd, got, size, at))); break;
    case 12 ... 13: DO(write(fd, data + draw(99), size)); break;
    case 14: DO(pwrite(fd, data + draw(99), size, at)); break;
    case 15: if (!is(fd, S_IFDIR)) DO(lseek(fd, at, bits)); break;
    case 16: DO(ftruncate(fd, at)); break;
    case 17: DO(truncate(path, size)); break;
    case 18: if (!DO(fstat(fd, &status))) describe(&status); break;
    case 19: if (!DO(fstatat(AT_FDCWD, path, &status, bits ? 0 : AT_SYMLINK_NOFOLLOW))) describe(&status); break;
    case 20: DO(mkdir(path, 0755)); break;
    case 21: bits ? DO(unlink(path)) : DO(rmdir(path)); break;
    case 22: DO(renameat2(AT_FDCWD, path, AT_FDCWD, second, bits)); break;
    case 23: bits ? DO(link(path, second)) : DO(symlink(size & 1 ? "a" : "d", second)); break;
    case 24: bits ? DO(fchmod(fd, mode)) : DO(chmod(path, mode)); break;
    case 25: DO(access(path, 1 << bits)), sum(DO(readlink(path, got, 9))), DO(chown(path, -1, -1)); break;
    case 26: list(bits ? path : "."); break;
    case 27: DO(flock(fd, LOCK_NB | (bits == 2 ? LOCK_UN : bits + 1))); break;
    case 28 ... 29: DO(fcntl(fd, size & 1 ? F_SETLK : F_OFD_SETLK, &lock)); break;
    case 30: DO(fsync(fd)), DO(fcntl(fd, F_GETFL)); break;
    case 31: DO(fallocate(fd, 0, at, size)); break;
    case 32: DO(keep(openat(other, "a", flags, 0755), fd)); break;
    case 33 ... 34: {
        char *new = mmap(0, MAPPED, bits ? PROT_READ | PROT_WRITE : PROT_READ, MAP_SHARED, fd, 0);
        if (DO(new == MAP_FAILED ? -1 : 0) == 0) *map ? munmap(*map, MAPPED) : 0, *map = new;
        break;
    }
    case 35: if (*map) DO(msync(*map, MAPPED, MS_SYNC)), DO(mprotect(*map, 4096, PROT_READ | PROT_WRITE)); break;
    default: {
        /* File systems differ for a store behind the end of a file in its last page, so stores hit the start of a page. */
        int signal = sigsetjmp(escape, 1);
        if (signal) printf("signal %d", signal);
        else if (*map && bits) printf("load %d", (*map)[labs(at)]);
        else if (*map) printf("store %d", (*map)[labs(at) & ~4095] = size);
    }
    }
}

static void connect_pair(int kind, int fd, int other) {
    struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof address;
    int server = socket(AF_INET, kind, 0), client = socket(AF_INET, kind, 0), on = 1;
    setsockopt(server, IPPROTO_TCP, TCP_NODELAY, &on, 4), setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &on, 4);
    bind(server, (void *)&address, length), getsockname(server, (void *)&address, &length), listen(server, 1);
    DO(connect(client, (void *)&address, length));
    if (kind == SOCK_STREAM) keep(accept(server, 0, 0), server);
    else getsockname(client, (void *)&address, &length), connect(server, (void *)&address, length);
    fcntl(server, F_SETFL, O_NONBLOCK), fcntl(client, F_SETFL, O_NONBLOCK), keep(server, fd), keep(client, other);
}

static void on_streams(int fd, int other) {
    /* The buffers of sockets differ between machines, so only pipes are filled. */
    long size = is(fd, S_IFIFO) ? ONE_OF(0, 1, 9, 3000, 4096, 5000, 70000) : ONE_OF(1, 8, 9, 100), bits = draw(3);
    long kind = ONE_OF(SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET), flags = ONE_OF(0, 0, MSG_PEEK, MSG_TRUNC);
    int pair[2], value = 0, partner = fd ^ 1;
    struct { struct cmsghdr head; int fd; } control = {{CMSG_LEN(4), SOL_SOCKET, SCM_RIGHTS}, other};
    struct iovec part = {got, size};
    struct msghdr message = {0, 0, &part, 1, &control, sizeof control};
    struct epoll_event ready[64] = {{EPOLLIN | EPOLLOUT | EPOLLRDHUP, {.u32 = fd - FIRST}}};
    printf("size %ld bits %ld kind %ld flags %ld: ", size, bits, kind, flags);
    memset(got, 0, 100);

    switch (draw(45)) {
    case 0: DO(pipe2(pair, O_NONBLOCK)), keep(pair[0], fd), keep(pair[1], partner); break;
    case 1 ... 2: DO(socketpair(AF_UNIX, kind | SOCK_NONBLOCK, 0, pair)), keep(pair[0], fd), keep(pair[1], partner); break;
    case 3 ... 4: connect_pair(bits ? SOCK_STREAM : SOCK_DGRAM, fd, partner); break;
    case 5: DO(keep(open("pipe", bits | O_NONBLOCK), fd)); break;
    case 6: bits ? DO(close(fd)) : DO(dup2(fd, other)); break;
    case 7 ... 16: DO(write(fd, data + draw(99), size)); break;
    case 17 ... 22: sum(DO(read(fd, got, size))); break;
    case 23 ... 26: sum(DO(recv(fd, got, size, flags))); break;
    case 27 ... 28: DO(shutdown(fd, bits)); break;
    case 29 ... 34: DO(events(fd, 0)); break;
    case 35: DO(ioctl(fd, FIONREAD, &value)), DO(value); break;
    case 36: DO(getsockopt(fd, SOL_SOCKET, SO_ERROR, &value, &(socklen_t){4})), DO(value); break;
    case 37: DO(getpeername(fd, (void *)got, &(socklen_t){99})), DO(fcntl(fd, F_SETPIPE_SZ, size)); break;
    /* Linux collects sockets that carry each other at some later time. */
    case 38 ... 39: if (!is(other, S_IFSOCK)) DO(sendmsg(fd, &message, 0)); break;
    case 40 ... 42:
        if (DO(recvmsg(fd, &message, 0)) >= 0 && (DO(message.msg_flags), DO(message.msg_controllen))) keep(control.fd, other);
        break;
    case 43: DO(epoll_ctl(poller, bits ? EPOLL_CTL_ADD : EPOLL_CTL_DEL, fd, ready)); break;
    default:
        for (int count = DO(epoll_wait(poller, ready, 64, 0)); count--;) value += ready[count].events << ready[count].data.u32;
        DO(value);
    }
}

int main(int count, char **arguments) {
    /* Root, too, must obey the modes of its files. */
    syscall(SYS_capset, (unsigned[]){0x20080522, 0}, (unsigned[6]){0});
    signal(SIGPIPE, SIG_IGN), signal(SIGBUS, on_fault), signal(SIGSEGV, on_fault), umask(022);
    for (int fd = 3; fd < FIRST + SLOTS; fd++) close(fd);
    mkfifo("pipe", 0600), poller = epoll_create1(0), state = atol(arguments[2]);
    for (long at = 0; at < sizeof data; at++) data[at] = draw(256);

    for (int step = 0; step < 400; step++) {
        int fd = FIRST + draw(SLOTS), other = FIRST + draw(SLOTS);
        printf("fd %d other %d ", fd, other);
        (strcmp(arguments[1], "files") ? on_streams : on_files)(fd, other);
        puts("");
    }
}
