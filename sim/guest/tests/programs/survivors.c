/* What a guest sees of the faults of its host, its disk and its peer. The first argument chooses a habit. */
#include "show.h"

static char big[1 << 20];

static long seconds(int clock) {
    struct timespec now;
    return clock_gettime(clock, &now), now.tv_sec;
}

static void set(int fd, int level, int name, int value) { setsockopt(fd, level, name, &value, 4); }

int main(int count, char **arguments) {
    struct stat status;
    long total = 0, more;
#define HABIT(name) if (!strcmp(arguments[1], name))
#define WITH(word) if (count > 2 && !strcmp(arguments[2], word))
    HABIT("remains") {
        int is_second = !stat("mapped", &status), fd = open("mapped", O_RDWR | O_CREAT, 0600);
        ftruncate(fd, 4096), fsync(fd);
        struct { char text[8]; pthread_mutex_t mutex; } *memory = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        if (is_second) {
            read(open("/dev/shm/a", O_RDONLY), big, 9), stat("aged", &status);
            printf("mapped %s; memory %s; ", memory->text, big);
            printf("old %d; booted %d; ", time(0) - status.st_mtime >= 3, seconds(CLOCK_MONOTONIC) < 1002);
            return printf("orphaned %d", pthread_mutex_trylock(&memory->mutex) == EOWNERDEAD), 0;
        }
        fsync(creat("aged", 0600)), write(more = creat("/dev/shm/a", 0600), "kept", 4), fsync(more), sleep(1);
        pthread_mutexattr_t kind;
        pthread_mutexattr_init(&kind), pthread_mutexattr_setpshared(&kind, 1), pthread_mutexattr_setrobust(&kind, 1);
        pthread_mutex_init(&memory->mutex, &kind);
        if (!fork()) strcpy(memory->text, "new"), pthread_mutex_lock(&memory->mutex), pause();
        munmap(memory, 4096), sleep(1);
        WITH("synced") fsync(fd);
        pause();
    }
    HABIT("fill") {
        int fd = creat("big", 0600);
        while ((more = write(fd, big, sizeof big - 9)) > 0) total += more;
        SHOW(more), SHOW((fstat(fd, &status), status.st_size - total)), SHOW(lseek(fd, 0, SEEK_CUR) - total);
        SHOW(mkdir("folder", 0700)), SHOW(access("folder", 0));
        SHOW((close(fd), unlink("big"))), SHOW(write(creat("next", 0600), big, sizeof big));
    }
    HABIT("map-and-remove") for (int round = 0; round < 3000; round++) {
        int fd = open("gone", O_RDWR | O_CREAT, 0600);
        char *memory = (unlink("gone"), ftruncate(fd, 4096), mmap(0, 4096, PROT_WRITE, MAP_SHARED, fd, 0));
        close(fd), *memory = 1, munmap(memory, 4096);
        struct statfs space;
        if (round % 2999 == 0) statfs(".", &space), total = space.f_ffree - total;
        if (round == 2999) SHOW(total);
    }
    HABIT("serve") {
        int listener = socket(AF_INET, SOCK_STREAM, 0);
        bind(listener, (void *)&(struct sockaddr_in){AF_INET, htons(7)}, 16), listen(listener, 1);
        int fd = accept(listener, 0, 0);
        WITH("large") write(fd, big, 83000);
        WITH("unread") sleep(1), close(fd);
        pause();
    }
    HABIT("ask") {
        struct addrinfo *found;
        int fd = socket(AF_INET, SOCK_STREAM, 0);
        sleep(1), getaddrinfo("server", "7", 0, &found), connect(fd, found->ai_addr, found->ai_addrlen);
        WITH("keep-alive") {
            set(fd, SOL_SOCKET, SO_KEEPALIVE, 1), set(fd, SOL_TCP, TCP_KEEPIDLE, 3);
            set(fd, SOL_TCP, TCP_KEEPINTVL, 1), set(fd, SOL_TCP, TCP_KEEPCNT, 2);
        }
        WITH("user-timeout") set(fd, SOL_TCP, TCP_USER_TIMEOUT, 3000), sleep(9), write(fd, big, 1);
        WITH("later") sleep(9), write(fd, big, 1);
        WITH("unread") write(fd, big, 1);
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){2000}, 16), total = seconds(CLOCK_MONOTONIC);
        (more = read(fd, big, sizeof big)) < 0 ? printf("%m") : printf("%ld bytes", more);
        printf(" after %ld s", seconds(CLOCK_MONOTONIC) - total);
    }
}
