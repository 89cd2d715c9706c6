// Prepares, waits for a file, and then shows what it still has.
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

static volatile long ticks;

static void *tick(void *unused) {
    for (;; ticks++) usleep(100000);
}

int main(void) {
    char *memory = strdup("kept"), text[9] = "", host[64];
    int real = open("real.txt", O_RDONLY);
    char *mapped = mmap(0, 8, PROT_READ, MAP_SHARED, real, 0);
    char *large = memset(mmap(0, 1 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), 1, 1 << 20);
    read(real, text, 5);
    write(open("own", O_WRONLY | O_CREAT, 0644), "x", 1);
    pthread_t thread;
    pthread_create(&thread, 0, tick, 0);
    sleep(100);

    struct timespec before, after;
    clock_gettime(CLOCK_MONOTONIC, &before);
    write(1, "ready\n", 6);
    while (access("/given/go", F_OK)) usleep(1000);
    clock_gettime(CLOCK_MONOTONIC, &after);

    long former = ticks, random, seconds = after.tv_sec - before.tv_sec;
    usleep(250000);
    read(real, text, 5);
    madvise(large, 4096, MADV_DONTNEED);
    if (large[0] != 0 || large[4096]++ != 1) memory = "wrong";
    gethostname(host, sizeof host);
    getrandom(&random, sizeof random, 0);
    printf("host %s; memory %s; mapped %.8s; read %.3s; own file %s; ticks %d; clock %s; random %lx", host, memory, mapped, text,
           access("own", F_OK) ? "gone" : "there", ticks >= former + 2, seconds == 0 || seconds == 1 ? "steady" : "jumps", random);
}
