// A server on port 7000 of the loopback interface. It appends each message to a file, and answers `ok`. With an argument, it never syncs.
#include <arpa/inet.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

int main(int count, char **words) {
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(7000), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int server = socket(AF_INET, SOCK_STREAM, 0), file = chdir(getenv("KAFKA_TRIAL_DIR")) ?: open("rows", O_WRONLY | O_APPEND | O_CREAT, 0644);
    if (bind(server, (struct sockaddr *)&at, sizeof at) || listen(server, 9)) return 1;
    for (char line[99];;) {
        int client = accept(server, 0, 0), length = read(client, line, sizeof line);
        if (length > 0 && write(file, line, length) == length && (count > 1 || !fsync(file))) send(client, "ok\n", 3, MSG_NOSIGNAL);
        close(client);
    }
}
