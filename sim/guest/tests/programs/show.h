/* Prints a call and its answer. The programs that include this print the same natively and as guests. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static inline long show(const char *call, long result) {
    dprintf(1, "%s = %ld%s%s\n", call, result, result == -1 ? " " : "", result == -1 ? strerror(errno) : "");
    return result;
}
#define SHOW(call) show(#call, (long)(call))
#define TEXT(text) dprintf(1, "%s = \"%s\"\n", #text, text)

static inline int events(int fd, int timeout) {
    struct pollfd one = {fd, POLLIN | POLLOUT | POLLRDHUP, 0};
    poll(&one, 1, timeout);
    return one.revents;
}

static inline void wait_for(int fd, short event) { poll(&(struct pollfd){fd, event, 0}, 1, -1); }
