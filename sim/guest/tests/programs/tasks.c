/* Threads, signals and processes. */
#include "show.h"

static volatile sig_atomic_t seen;
static sigjmp_buf escape;
static int ends[2], turns;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static __thread int own;

static void note(int signal) { seen = signal; }
static void feed(int signal) { write(ends[1], "a", 1); }
static void fault(int signal, siginfo_t *info, void *context) {
    stack_t stack;
    SHOW(info->si_addr);
    SHOW(sigaltstack(0, &stack) + stack.ss_flags);
    siglongjmp(escape, 1);
}

static void handle(int signal, void *handler, int flags) {
    sigaction(signal, &(struct sigaction){.sa_handler = handler, .sa_flags = flags}, 0);
}

/* Again and again, so that it also arrives during the call on a busy machine. */
static void ring(long microseconds) { setitimer(ITIMER_REAL, &(struct itimerval){{0, microseconds}, {0, microseconds}}, 0); }

static void *take_turns(void *number) {
    for (int round = 0; round < 50; round++, own++) {
        pthread_mutex_lock(&mutex);
        while (turns % 4 != (long)number) pthread_cond_wait(&changed, &mutex);
        turns++;
        pthread_cond_broadcast(&changed);
        pthread_mutex_unlock(&mutex);
    }
    return (void *)(long)own;
}

static int status_of(pid_t child) {
    int status;
    return waitpid(child, &status, 0) == child ? status & ~0x80 : -1;
}

int main(int count, char **arguments) {
    if (count > 1) return SHOW(fcntl(50, F_GETFD) * 10 + fcntl(51, F_GETFD)), 7;
    pthread_t threads[4];
    void *result;
    for (long i = 0; i < 4; i++) pthread_create(&threads[i], 0, take_turns, (void *)i);
    for (int i = 0; i < 4; i++) SHOW(pthread_join(threads[i], &result) + (long)result);
    SHOW(turns + own);
    SHOW(pthread_mutex_lock(&mutex) + pthread_cond_timedwait(&changed, &mutex, &(struct timespec){1, 0}));
    SHOW(syscall(SYS_futex, &turns, 128, 1, 0));
    SHOW(nanosleep(&(struct timespec){0, -1}, 0));
    SHOW(clock_gettime(99, &(struct timespec){0}));
    struct timespec before, after;
    SHOW(clock_gettime(CLOCK_MONOTONIC, &before) + usleep(20000) + clock_gettime(CLOCK_MONOTONIC, &after));
    SHOW((after.tv_sec - before.tv_sec) * 1000000000 + after.tv_nsec - before.tv_nsec >= 20000000);

    sigset_t set, pending, none;
    sigemptyset(&none), sigemptyset(&set), sigaddset(&set, SIGUSR1);
    handle(SIGUSR1, note, 0);
    SHOW(raise(SIGUSR1) + seen);
    seen = 0;
    SHOW(sigprocmask(SIG_BLOCK, &set, 0) + kill(getpid(), SIGUSR1) + seen);
    SHOW(sigpending(&pending) + sigismember(&pending, SIGUSR1));
    SHOW(sigsuspend(&none));
    SHOW(seen + sigprocmask(SIG_BLOCK, 0, &pending) + sigismember(&pending, SIGUSR1));
    SHOW(raise(SIGUSR1) + sigtimedwait(&set, 0, &(struct timespec){0, 0}));
    SHOW(sigtimedwait(&set, 0, &(struct timespec){0, 1000}));
    SHOW(sigaction(SIGKILL, &(struct sigaction){.sa_handler = note}, 0));
    SHOW(kill(getpid(), 99));

    char byte;
    pipe(ends);
    handle(SIGALRM, note, 0), ring(2000);
    SHOW(read(ends[0], &byte, 1));
    SHOW(nanosleep(&(struct timespec){1000, 0}, &after));
    SHOW(after.tv_sec > 900);
    handle(SIGALRM, note, SA_RESTART);
    SHOW(poll(0, 0, -1));
    handle(SIGALRM, feed, SA_RESTART);
    SHOW(read(ends[0], &byte, 1));
    ring(0);
    SHOW(alarm(1000));
    SHOW(alarm(0) > 900);

    sigaltstack(&(stack_t){malloc(1 << 16), 0, 1 << 16}, 0);
    handle(SIGSEGV, fault, SA_SIGINFO | SA_ONSTACK);
    if (!sigsetjmp(escape, 1)) *(volatile char *)16 = 1;

    pid_t child;
    SHOW(wait(0));
    if (!(child = fork())) _exit(++turns & 255);
    SHOW(status_of(child));
    SHOW(turns);
    if (!(child = fork())) for (;;) pause();
    SHOW(waitpid(child, 0, WNOHANG));
    SHOW(kill(child, SIGTERM) + status_of(child));
    SHOW(kill(child, 0));
    if (!(child = fork())) signal(SIGSEGV, SIG_DFL), *(volatile char *)16 = 1;
    SHOW(status_of(child));
    if (!(child = fork())) pipe(ends), close(ends[0]), signal(SIGPIPE, SIG_DFL), feed(0);
    SHOW(status_of(child));
    dup3(1, 50, O_CLOEXEC), dup3(1, 51, 0);
    if (!(child = vfork())) execl("/proc/self/exe", "again", "child", (char *)0), _exit(1);
    SHOW(status_of(child));
    SHOW(posix_spawn(&child, "/bin/sh", 0, 0, (char *[]){"sh", "-c", "exit $CODE", 0}, (char *[]){"CODE=3", 0}) + status_of(child));
    SHOW(execl("none", "none", (char *)0));
    SHOW(execl("real.txt", "real.txt", (char *)0));
    SHOW(chmod("real.txt", 0755) + execl("real.txt", "real.txt", (char *)0));
    int script = open("script", O_WRONLY | O_CREAT, 0755);
    dprintf(script, "#! /bin/echo  one argument \nignored"), close(script);
    SHOW(execl("script", "name", "last", (char *)0));
}
