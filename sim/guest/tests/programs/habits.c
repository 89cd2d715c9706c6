/* What only a guest is tested with. The first argument chooses a habit. */
#include "show.h"
#include <sys/random.h>
#include <x86intrin.h>

static char big[1 << 20];
static volatile int flag;

static void *chatter(void *name) {
    for (int i = 0; i < 40; i++) write(1, name, 1);
    return 0;
}
static void *rest(void *seconds) { return sleep((long)seconds), flag = 1, NULL; }

static int dial(const char *host) {
    struct addrinfo *found;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (getaddrinfo(host, "7", 0, &found)) exit(3);
    if (connect(fd, found->ai_addr, found->ai_addrlen)) exit(SHOW(errno));
    return fd;
}

/* Stands for libstdc++'s function, which uses `rdrand`. */
unsigned _ZNSt13random_device9_M_getvalEv(void) {
    __asm__(".fill 32, 1, 0x90");
    return 4;
}

int main(int count, char **arguments) {
    pthread_t threads[2];
    long total = 0, more;
#define HABIT(name) if (!strcmp(arguments[1], name))
    HABIT("chance") {
        pthread_create(&threads[0], 0, chatter, "a"), pthread_create(&threads[1], 0, chatter, "b");
        pthread_join(threads[0], 0), pthread_join(threads[1], 0);
        getrandom(&more, 8, 0), read(open("/dev/urandom", O_RDONLY), &total, 8);
        dprintf(1, "\n%lx %lx %llx %ld %p %d\n", more, total, __rdtsc(), time(0), malloc(1 << 20), getpid());
    }
    HABIT("random-device") SHOW(_ZNSt13random_device9_M_getvalEv());
    HABIT("spin-on-clock") for (time_t end = time(0) + 300; time(0) < end;) {}
    HABIT("spin-on-flag") for (pthread_create(&threads[0], 0, rest, 0); !flag;) {}
    HABIT("count-until-flag") for (volatile long n = pthread_create(&threads[0], 0, rest, 0); !flag;) n++;
    HABIT("loop") for (;;) {}
    HABIT("threads") {
        while (!pthread_create(&threads[0], 0, rest, (void *)99)) total++;
        SHOW(total);
    }
    HABIT("processes") {
        while ((more = fork()) >= 0) more ? total++ : pause();
        SHOW(total);
    }
    HABIT("descriptors") {
        while (dup(0) >= 0) total++;
        SHOW(total);
    }
    HABIT("bytes") {
        for (int fd = memfd_create("huge", 0); (more = write(fd, big, sizeof big)) > 0;) {}
        SHOW(more);
    }
    HABIT("length") SHOW(ftruncate(creat("huge", 0644), 17l << 30));
    HABIT("forks") for (write(1, "begun", 5);; wait(0)) if (!vfork()) _exit(1);
    HABIT("buffers") for (int pair[2]; !pipe(pair);) fcntl(pair[1], F_SETPIPE_SZ, sizeof big), write(pair[1], big, sizeof big);
    HABIT("refused") syscall(SYS_prctl, 22), ioctl(0, 0x1268), open("/proc/self/wchan", 0), open("/proc/99/stat", 0);
    HABIT("output") for (;;) write(1, big, sizeof big);
    HABIT("ptrace") SHOW(syscall(SYS_ptrace, 0));
    HABIT("dial") dial(arguments[2]);
    HABIT("serve") {
        int listener = socket(AF_INET, SOCK_STREAM, 0);
        bind(listener, (void *)&(struct sockaddr_in){AF_INET, htons(7)}, 16), listen(listener, 1);
        int fd = accept(listener, 0, 0);
        sleep(10);
        while ((more = read(fd, big, sizeof big)) > 0) total += more;
        dprintf(fd, "%ld", total);
        accept(listener, 0, 0), pause();
    }
    HABIT("flood") {
        sleep(1);
        int fd = dial(arguments[2]), is_full = 0;
        time_t start = time(0);
        while (total < 32 << 20) {
            if ((more = send(fd, big, sizeof big - total % sizeof big, MSG_DONTWAIT)) > 0) total += more;
            else is_full = errno == EAGAIN, wait_for(fd, POLLOUT);
        }
        SHOW(is_full && time(0) - start >= 9);
        shutdown(fd, SHUT_WR), read(fd, big, 20);
        TEXT(big);
        fd = dial(arguments[2]);
        while (write(fd, big, sizeof big) > 0) {}
        SHOW(errno == ECONNRESET || errno == EPIPE);
    }
    HABIT("checkpoints") {
        /* Replaces `state` atomically, again and again. */
        int fd = open("state", O_RDONLY);
        if (fd >= 0) return SHOW(read(fd, big, sizeof big)), 0;
        for (;; usleep(100000)) {
            fd = creat("next", 0644), write(fd, big, 9999);
            if (count > 2) fsync(fd);
            close(fd), rename("next", "state");
            if (!total++) fsync(open(".", O_RDONLY));
        }
    }
}
