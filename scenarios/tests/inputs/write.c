// Writes one record to out-0 for each three arguments, and exits. They are its key, its value and its timestamp.
#define main copy
#include "copy.c"
#undef main

static uint32_t crc32c(const unsigned char *from, const unsigned char *to) {
    uint32_t crc = ~0u;
    while (from < to) {
        crc ^= *from++;
        for (int bit = 0; bit < 8; bit++) crc = crc >> 1 ^ (crc & 1 ? 0x82f63b78 : 0);
    }
    return ~crc;
}

// The text is so short that its length takes one byte.
static void put_text(const char *text) {
    put(2 * strlen(text), 1);
    while (*text) put(*text++, 1);
}

int main(int count, char **words) {
    for (char **word = words + 1; word + 2 < words + count; word += 3) {
        int64_t record = 6 + strlen(word[0]) + strlen(word[1]), timestamp = atoll(word[2]);
        begin(0, 3), put(-1, 2), put(-1, 2), put(5000, 4), partition_of("out"), put(62 + record, 4);
        put(0, 8), put(50 + record, 4), put(-1, 4), put(2, 1), put(0, 4);

        unsigned char *checked = at;
        put(0, 2), put(0, 4), put(timestamp, 8), put(timestamp, 8), put(-1, 8), put(-1, 2), put(-1, 4), put(1, 4);
        put(2 * record, 1), put(0, 3), put_text(word[0]), put_text(word[1]), put(0, 1);

        unsigned char *end = at;
        at = checked - 4, put(crc32c(checked, end), 4), at = end;
        call(produced);
        if (get(produced + 25, 2)) return 1;
    }
}
