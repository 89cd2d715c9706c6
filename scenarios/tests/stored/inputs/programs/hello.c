// Prints one line on Linux for x86-64. It has no C library, so its bundle is small and contains only our own code.
static void call(long number, long first, const char *second, long third) {
    __asm__ volatile("syscall" : "+a"(number) : "D"(first), "S"(second), "d"(third) : "rcx", "r11", "memory");
}

enum { WRITE = 1, EXIT_GROUP = 231 };

void _start(void) {
    call(WRITE, 1, "hello from the bundle\n", 22);
    call(EXIT_GROUP, 0, 0, 0);
}
