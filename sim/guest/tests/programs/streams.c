/* Pipes, sockets on loopback, and waiting for them. */
#include "show.h"

static char big[8 << 20];
static struct sockaddr_in address = {AF_INET};

static int connected(int listener, int *accepted) {
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    SHOW(connect(fd, (void *)&address, sizeof address));
    *accepted = accept(listener, 0, 0);
    return fd;
}

static void *write_all(void *fd) { return (void *)write((long)fd, big, sizeof big); }

int main(void) {
    char text[16] = {0};
    int ends[2], number, server;
    socklen_t size = sizeof address;
    signal(SIGPIPE, SIG_IGN);

    SHOW(pipe2(ends, O_NONBLOCK));
    SHOW(read(ends[0], text, 1));
    SHOW(write(ends[0], text, 1));
    SHOW(write(ends[1], big, sizeof big));
    SHOW(write(ends[1], big, 1));
    SHOW(events(ends[1], 0));
    SHOW(lseek(ends[0], 0, SEEK_SET));
    SHOW(ioctl(ends[0], FIONREAD, &number) + number);
    SHOW(close(ends[1]) + events(ends[0], 0));
    SHOW(read(ends[0], big, sizeof big));
    SHOW(read(ends[0], big, sizeof big));
    SHOW(pipe(ends) + close(ends[0]) + events(ends[1], 0));
    SHOW(write(ends[1], "a", 1));
    SHOW(send(ends[1], "a", 1, 0));
    SHOW(events(999, 0));

    SHOW(socketpair(AF_UNIX, SOCK_STREAM, 0, ends));
    SHOW(send(ends[0], "abc", 3, 0) + recv(ends[1], text, 2, MSG_PEEK) + recv(ends[1], text, 9, 0));
    SHOW(recv(ends[1], text, 9, MSG_DONTWAIT));
    SHOW(setsockopt(ends[1], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 1000}, sizeof(struct timeval)));
    SHOW(recv(ends[1], text, 9, 0));
    SHOW(close(ends[0]) + events(ends[1], 0));
    SHOW(write(ends[1], "a", 1));

    int listener = socket(AF_INET, SOCK_STREAM, 0), second = socket(AF_INET, SOCK_STREAM, 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    SHOW(read(listener, text, 1));
    SHOW(accept(listener, 0, 0));
    SHOW(bind(listener, (void *)&address, size) + getsockname(listener, (void *)&address, &size));
    /* The port is ours, and nothing listens on it. */
    SHOW(connect(second, (void *)&address, size));
    SHOW(listen(listener, 5));
    SHOW(bind(socket(AF_INET, SOCK_STREAM, 0), (void *)&address, size));
    SHOW(getpeername(listener, (void *)text, &size));

    int eager = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    SHOW(connect(eager, (void *)&address, size));
    wait_for(eager, POLLOUT);
    SHOW(getsockopt(eager, SOL_SOCKET, SO_ERROR, &number, &(socklen_t){4}) + number + close(accept(listener, 0, 0)));

    /* A half close. */
    int client = connected(listener, &server);
    SHOW(connect(client, (void *)&address, size));
    SHOW(events(client, 0));
    SHOW(write(client, "ping", 4) + shutdown(client, SHUT_WR));
    wait_for(server, POLLRDHUP);
    SHOW(events(server, 0));
    SHOW(read(server, text, 9) * 10 + read(server, text, 9));
    SHOW(write(client, "a", 1));
    SHOW(write(server, "pong", 4) + read(client, text, 9));

    /* A close with unread bytes is a reset, and so is the answer to bytes after a close. */
    client = connected(listener, &server);
    SHOW(write(client, "a", 1));
    wait_for(server, POLLIN);
    close(server);
    wait_for(client, 0);
    SHOW(events(client, 0));
    SHOW(read(client, text, 1));
    SHOW(read(client, text, 1));
    SHOW(write(client, "a", 1));
    client = connected(listener, &server);
    SHOW(close(server) + read(client, text, 1) + write(client, "a", 1));
    wait_for(client, 0);
    SHOW(write(client, "a", 1));

    /* Full buffers. */
    client = connected(listener, &server);
    pthread_t writer;
    void *written;
    pthread_create(&writer, 0, write_all, (void *)(long)client);
    SHOW(recv(server, big, sizeof big, MSG_WAITALL));
    SHOW(pthread_join(writer, &written) + (long)written);
    while (send(client, big, sizeof big, MSG_DONTWAIT) > 0) {}
    SHOW(errno == EAGAIN);

    int epoll = epoll_create1(0), counter = eventfd(0, EFD_NONBLOCK), timer = timerfd_create(CLOCK_MONOTONIC, 0);
    struct epoll_event event = {EPOLLIN | EPOLLET, {.u64 = 7}}, found[2];
    eventfd_t value;
    SHOW(epoll_ctl(epoll, EPOLL_CTL_MOD, counter, &event));
    SHOW(epoll_ctl(epoll, EPOLL_CTL_ADD, counter, &event));
    SHOW(epoll_ctl(epoll, EPOLL_CTL_ADD, counter, &event));
    SHOW(epoll_ctl(epoll, EPOLL_CTL_ADD, epoll, &event));
    SHOW(epoll_ctl(epoll, EPOLL_CTL_ADD, open("real.txt", O_RDONLY), &event));
    SHOW(epoll_wait(epoll, found, 2, 1));
    SHOW(eventfd_write(counter, 2) + epoll_wait(epoll, found, 2, 0) + found[0].data.u64);
    SHOW(epoll_wait(epoll, found, 2, 0));
    SHOW(eventfd_write(counter, 3) + epoll_wait(epoll, found, 2, 0));
    SHOW(eventfd_read(counter, &value) + value);
    SHOW(eventfd_read(counter, &value));
    SHOW(eventfd_write(counter, 1) + close(counter) + epoll_wait(epoll, found, 2, 0));
    event.events = EPOLLIN | EPOLLONESHOT;
    SHOW(epoll_ctl(epoll, EPOLL_CTL_ADD, timer, &event));
    SHOW(timerfd_settime(timer, 0, &(struct itimerspec){{0, 0}, {0, 1000000}}, 0));
    SHOW(epoll_wait(epoll, found, 2, -1) * 10 + epoll_wait(epoll, found, 2, 0));
    fd_set set;
    FD_ZERO(&set);
    FD_SET(timer, &set);
    FD_SET(listener, &set);
    SHOW(select(64, &set, 0, 0, 0) * 100 + FD_ISSET(timer, &set) * 10 + FD_ISSET(listener, &set));
    SHOW(read(timer, &value, 8) + value);
    SHOW(select(64, &set, 0, 0, &(struct timeval){0, 1000}) + FD_ISSET(timer, &set));

    struct addrinfo *name;
    SHOW(getaddrinfo("localhost", "80", &(struct addrinfo){.ai_family = AF_INET}, &name));
    TEXT(inet_ntoa(((struct sockaddr_in *)name->ai_addr)->sin_addr));
}
