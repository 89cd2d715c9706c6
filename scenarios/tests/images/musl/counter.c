// Counts TCP connections to port 8080, with a thread for each connection. The answer is a line such as
// "count=3 uid=100 gid=100 pid=1". The count is the size of the file `count`, which is synced before each answer.
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int file;

static long checked(long result, const char *action) {
    if (result < 0) {
        perror(action);
        exit(1);
    }
    return result;
}

static void *answer(void *argument) {
    int client = (intptr_t)argument;
    pthread_mutex_lock(&lock);
    checked(write(file, ".", 1), "write");
    checked(fsync(file), "fsync");
    long count = checked(lseek(file, 0, SEEK_END), "lseek");
    pthread_mutex_unlock(&lock);
    dprintf(client, "count=%ld uid=%u gid=%u pid=%d\n", count, getuid(), getgid(), getpid());
    close(client);
    return NULL;
}

static void stop(int number) {
    (void)number;
    _exit(0);
}

int main(void) {
    signal(SIGTERM, stop);
    signal(SIGPIPE, SIG_IGN);
    file = checked(open("count", O_WRONLY | O_CREAT | O_APPEND, 0600), "open count");
    checked(fsync(checked(open(".", O_RDONLY), "open the folder")), "fsync the folder");

    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8080)};
    int listener = checked(socket(AF_INET, SOCK_STREAM, 0), "socket");
    checked(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), "setsockopt");
    checked(bind(listener, (struct sockaddr *)&address, sizeof address), "bind");
    checked(listen(listener, 64), "listen");
    for (;;) {
        intptr_t client = checked(accept(listener, NULL, NULL), "accept");
        pthread_t thread;
        if (pthread_create(&thread, NULL, answer, (void *)client) == 0) {
            pthread_detach(thread);
        } else {
            close(client);
        }
    }
}
