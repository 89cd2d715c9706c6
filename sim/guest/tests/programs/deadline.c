// Prepares, and then fails if its first connection has taken the given seconds by the wall clock.
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

int main(int count, char **arguments) {
    long random;
    getrandom(&random, sizeof random, 0);
    for (int call = 0; call < 2000; call++) getppid();

    time_t deadline = time(0) + atoi(arguments[1]);
    struct sockaddr_in to = {AF_INET, htons(80), {htonl(0x0a010203)}};
    int connection = socket(AF_INET, SOCK_STREAM, 0);
    connect(connection, (struct sockaddr *)&to, sizeof to);
    if (time(0) >= deadline) return 1;
    printf("%lx\n", random);
    sleep(1);
}
