// Prepares in two processes, reads the file of an earlier start, syncs, and then shows what it has.
#include <errno.h>
#include <fcntl.h>
#include <immintrin.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static void *tick(void *ticks) {
    for (;; ++*(volatile long *)ticks) usleep(100000);
}

int main(int count, char **arguments) {
    // No seed determines this number, so only a snapshot repeats it.
    unsigned long long real;
    while (!_rdrand64_step(&real)) {}
    long early, late, ticks = 0;
    getrandom(&early, sizeof early, 0);
    char name[64], own[4] = "", config[9] = "", state[9] = "none";
    sprintf(name, "temporary-%lx", early);
    int temporary = open(name, O_RDWR | O_CREAT, 0644), error = write(temporary, "own", 3) < 0 ? errno : 0;
    read(open("real.txt", O_RDONLY), config, 8);
    if (count > 1) mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    for (int call = 0; call < 2000; call++) getppid();
    if (fork()) return wait(0) < 0;

    char *memory = mmap((void *)0x500000000000, 1 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    memset(memory, 1, 1 << 20);
    mprotect(memory, 1 << 20, PROT_NONE);
    pthread_t thread;
    pthread_create(&thread, 0, tick, &ticks);
    usleep(250000);
    struct timespec before, after;
    clock_gettime(CLOCK_REALTIME, &before);

    int kept = open("state", O_RDWR | O_CREAT, 0644);
    read(kept, state, 8);
    pwrite(kept, "kept", 4, 0);
    fsync(kept);

    clock_gettime(CLOCK_REALTIME, &after);
    madvise(memory, 4096, MADV_DONTNEED);
    mprotect(memory, 1 << 20, PROT_READ);
    pread(temporary, own, 3, 0);
    getrandom(&late, sizeof late, 0);
    int is_later = after.tv_sec > before.tv_sec || after.tv_sec == before.tv_sec && after.tv_nsec > before.tv_nsec;
    printf("%llx %lx %lx memory %d%d; %s; %s; state %s; error %d; ticks %ld; later %d\n", real, early, late, memory[0], memory[4096],
           own, config, state, error, ticks, is_later);
}
