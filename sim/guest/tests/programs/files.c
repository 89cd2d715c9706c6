/* Files and names. The folder has the real file `real.txt` and the real folder `old` with `a` and `b`. */
#include "show.h"

static void list(const char *path) {
    struct dirent **entries;
    int count = SHOW(scandir(path, &entries, 0, alphasort));
    for (int i = 0; i < count; i++) TEXT(entries[i]->d_name);
}

static void content(const char *path) {
    char text[64] = {0};
    int fd = open(path, O_RDONLY);
    SHOW(read(fd, text, sizeof text - 1));
    TEXT(text);
    close(fd);
}

int main(void) {
    char text[64] = {0};
    struct stat s;
    syscall(SYS_close_range, 3, ~0u, 0);
    umask(022);
    int fd = SHOW(open("new", O_RDWR | O_CREAT | O_EXCL, 0666));
    SHOW(open("new", O_RDWR | O_CREAT | O_EXCL, 0666));
    SHOW(write(fd, "hello", 5));
    SHOW(pwrite(fd, "x", 1, 9));
    SHOW(lseek(fd, 0, SEEK_CUR));
    SHOW(lseek(fd, -1, SEEK_END));
    SHOW(lseek(fd, -99, SEEK_CUR));
    SHOW(pread(fd, text, 64, 0));
    SHOW(text[7]);
    SHOW(ftruncate(fd, 2));
    SHOW(ftruncate(fd, 4));
    SHOW(pread(fd, text, 64, 1));
    SHOW(text[1]);
    SHOW(writev(fd, (struct iovec[]){{"ab", 2}, {"", 0}, {"c", 1}}, 3));
    SHOW(fstat(fd, &s) + s.st_size);
    SHOW(s.st_mode);
    SHOW(fsync(fd));
    SHOW(pread(fd, (void *)8, 1, 0));
    SHOW(open((void *)8, O_RDONLY));
    SHOW(fchmod(fd, 0600) + stat("new", &s) + s.st_mode);
    SHOW(futimens(fd, (struct timespec[]){{5, 0}, {7, 0}}) + stat("new", &s) + s.st_mtime);

    /* Descriptors share their position. */
    int copy = SHOW(dup(fd));
    SHOW(lseek(fd, 1, SEEK_SET) + lseek(copy, 0, SEEK_CUR));
    SHOW(fcntl(fd, F_DUPFD_CLOEXEC, 20));
    SHOW(fcntl(20, F_GETFD));
    SHOW(dup2(fd, 20) + fcntl(20, F_GETFD));
    SHOW(dup3(20, 20, 0));
    SHOW(close(20) + close(20));
    SHOW(fcntl(fd, F_SETFL, O_APPEND) + write(fd, "z", 1) + lseek(fd, 0, SEEK_CUR));
    SHOW(write(open("new", O_RDONLY), "a", 1));
    SHOW(read(open("new", O_WRONLY), text, 1));
    SHOW(isatty(fd));

    /* Mappings and calls see the same bytes, also after the name has gone. */
    char *mapped = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    mapped[0] = 'M';
    SHOW(msync(mapped, 4096, MS_SYNC));
    SHOW(unlink("new"));
    SHOW(pread(fd, text, 1, 0) + text[0]);
    SHOW(fstat(fd, &s) + s.st_nlink);
    SHOW(munmap(mapped, 4096));
    SHOW(mmap(0, 4096, PROT_WRITE, MAP_SHARED, open("real.txt", O_RDONLY), 0));
    mapped = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    mapped[9] = 9;
    SHOW(((char *)mremap(mapped, 4096, 1 << 20, MREMAP_MAYMOVE))[9]);

    /* Real files can be changed, moved and removed. */
    SHOW(write(open("real.txt", O_WRONLY | O_APPEND), " more", 5));
    content("real.txt");
    SHOW(rename("old/a", "moved"));
    content("moved");
    SHOW(rmdir("old"));
    SHOW(unlink("old"));
    list("old");
    SHOW(unlink("old/b") + rmdir("old"));
    SHOW(stat("old/b", &s));
    SHOW(mkdir("old", 0777));
    list("old");

    SHOW(mkdir("old", 0777));
    SHOW(mkdir("none/deep", 0777));
    SHOW(mkdir("old/deep/", 0777));
    SHOW(symlink("../../moved", "old/deep/link"));
    content("old/deep/link");
    SHOW(readlink("old/deep/link", text, 5));
    SHOW(readlink("moved", text, 5));
    SHOW(open("old/deep/link", O_RDONLY | O_NOFOLLOW));
    SHOW(lstat("old/deep/link", &s) + S_ISLNK(s.st_mode));
    SHOW(symlink("loop", "loop") + stat("loop", &s));
    SHOW(link("moved", "second") + stat("moved", &s) + s.st_nlink);
    SHOW(truncate("second", 1));
    content("moved");
    SHOW(rename("old", "old/deep/inside"));
    SHOW(rename("moved", "old"));
    SHOW(rename("old", "moved"));
    int folder = open("old/deep", O_RDONLY | O_DIRECTORY);
    SHOW(rename("old", "renamed"));
    SHOW(faccessat(folder, "link", R_OK, 0));
    SHOW(fsync(folder));
    SHOW(read(folder, text, 1));
    SHOW(rename("real.txt", "second"));
    content("second");
    SHOW(open("moved/", O_RDONLY));
    SHOW(open("moved/x", O_RDONLY));
    SHOW(open("", O_RDONLY));
    SHOW(open("renamed", O_WRONLY));
    SHOW(access("moved", X_OK));
    SHOW(chdir("moved"));
    SHOW(fchdir(folder));
    TEXT(strrchr(getcwd(0, 0), '/'));
    list("../..");

    int one = open("link", O_RDWR), other = open("link", O_RDWR);
    SHOW(flock(one, LOCK_EX));
    SHOW(flock(other, LOCK_SH | LOCK_NB));
    struct flock range = {.l_type = F_WRLCK, .l_start = 2, .l_len = 5};
    SHOW(fcntl(other, F_SETLK, &range));
    if (!fork()) {
        range.l_start = 6;
        SHOW(fcntl(other, F_SETLK, &range));
        SHOW(fcntl(other, F_GETLK, &range) + range.l_start);
        _exit(0);
    }
    wait(0);
    SHOW(close(one) + flock(other, LOCK_SH | LOCK_NB));
    SHOW(sendfile(1, other, 0, 100));
    SHOW(read(open("/dev/zero", O_RDONLY), text, 3) + read(open("/dev/null", O_RDONLY), text, 3));
}
