// Copies the batches of in-0 to out-0 on the only broker, and exits. With an argument, it ignores errors of its writes;
// with `skips-invalid`, only INVALID_RECORD.
// The variable PARTITION chooses another partition of both topics. With DISCARD, it reads the batches and writes none.
#include <arpa/inet.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static unsigned char request[1 << 16], fetched[1 << 16], produced[1 << 10], *at;
static int broker = -1;

static void put(int64_t value, int bytes) {
    while (bytes--) *at++ = value >> (8 * bytes);
}

static int64_t get(const unsigned char *from, int bytes) {
    int64_t value = 0;
    while (bytes--) value = value << 8 | *from++;
    return value;
}

static void begin(int api, int version) {
    at = request + 4;
    put(api, 2), put(version, 2), put(0, 4), put(-1, 2);
}

static void partition_of(const char *topic) {
    put(1, 4), put(strlen(topic), 2);
    while (*topic) put(*topic++, 1);
    put(1, 4), put(getenv("PARTITION") ? atoi(getenv("PARTITION")) : 0, 4);
}

// Sends the request until it has a response.
static void call(unsigned char *response) {
    long length = at - request;
    at = request, put(length - 4, 4);
    for (;; close(broker), broker = -1, usleep(100000)) {
        if (broker < 0) {
            struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
            to.sin_port = htons(atoi(strchr(getenv("KAFKA_BOOTSTRAP_SERVERS"), ':') + 1));
            broker = socket(AF_INET, SOCK_STREAM, 0);
            if (connect(broker, (struct sockaddr *)&to, sizeof to)) continue;
        }
        if (send(broker, request, length, MSG_NOSIGNAL) != length) continue;
        long have = 0, got = 1;
        while (got > 0 && (have < 4 || have < 4 + get(response, 4))) have += got = read(broker, response + have, 1 << 10);
        if (got > 0) return;
    }
}

int main(int count, char **words) {
    for (int64_t offset = 0;; usleep(100000)) {
        begin(1, 5), put(-1, 4), put(0, 4), put(0, 4), put(1, 4), put(0, 1), partition_of("in");
        put(offset, 8), put(-1, 8), put(1, 4);
        call(fetched);
        if (get(fetched + 28, 2)) continue;
        if (offset == get(fetched + 30, 8)) return 0;
        unsigned char *batch = fetched + 62;
        int64_t size = 12 + get(batch + 8, 4), records = get(batch + 57, 4);
        if (getenv("DISCARD")) {
            offset += records;
            continue;
        }
        begin(0, 3), put(-1, 2), put(-1, 2), put(5000, 4), partition_of("out"), put(size, 4), put(0, 8);
        memcpy(at, batch + 8, size - 8), at += size - 8;
        call(produced);
        int error = (int16_t)get(produced + 25, 2);
        printf("<%d records from %d: error %d>\n", (int)records, (int)offset, error), fflush(stdout);
        if (!error || (count > 1 && (error == 87 || strcmp(words[1], "skips-invalid")))) offset += records;
    }
}
