/* Draws calls about users, capabilities and file owners from a seed. It must start as root. Each round runs in a new process. */
#include "show.h"
#include <grp.h>
#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>

#define OF_CONTAINER 0xa80425fbu
#define PICK(...) ((long[]){__VA_ARGS__})[draw(sizeof((long[]){__VA_ARGS__}) / sizeof(long))]

static unsigned long state;
static struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};

static unsigned draw(unsigned count) {
    state = state * 6364136223846793005ul + 1442695040888963407ul;
    return (state >> 33) % count;
}

static const char *name(void) { return (const char *[]){"a", "b", "d", "d/a", "d/b", "d/d", "d/d/a"}[draw(7)]; }

static void change_ids(void) {
    long a = PICK(-1, 0, 70, 999), b = PICK(-1, 0, 70, 999), c = PICK(-1, 0, 70, 999);
    struct __user_cap_data_struct sets[2] = {0};
    uid_t u[3];
    gid_t g[3];
    dprintf(1, "%ld %ld %ld: ", a, b, c);
    switch (draw(12)) {
    case 0: SHOW(syscall(SYS_setuid, a)); break;
    case 1: SHOW(syscall(SYS_setgid, a)); break;
    case 2: SHOW(syscall(SYS_setreuid, a, b)); break;
    case 3: SHOW(syscall(SYS_setregid, a, b)); break;
    /* Only older kernels reset the id for files if these calls change nothing else. */
    case 4: setfsuid(geteuid()), SHOW(syscall(SYS_setresuid, a, b, c)); break;
    case 5: setfsgid(getegid()), SHOW(syscall(SYS_setresgid, a, b, c)); break;
    case 6: SHOW(setfsuid(a)); break;
    case 7: SHOW(setfsgid(a)); break;
    case 8: SHOW(syscall(SYS_setgroups, draw(3), (gid_t[]){999, 70})); break;
    case 9: SHOW(prctl(PR_SET_KEEPCAPS, 1)); break;
    case 10: SHOW(prctl(PR_CAPBSET_DROP, CAP_KILL)); break;
    case 11:
        sets[0].permitted = PICK(0, 0xc0, OF_CONTAINER), sets[0].effective = PICK(0, 0xc0, OF_CONTAINER);
        SHOW(syscall(SYS_capset, &header, sets));
    }
    getresuid(u, u + 1, u + 2), getresgid(g, g + 1, g + 2), syscall(SYS_capget, &header, sets);
    dprintf(1, "  user %d %d %d %d, group %d %d %d %d and %d more, capabilities %x %x\n", u[0], u[1], u[2], setfsuid(-1),
            g[0], g[1], g[2], setfsgid(-1), getgroups(0, 0), sets[0].effective, sets[0].permitted);
}

static void use_file(void) {
    const char *path = name(), *other = name();
    long user = PICK(-1, 0, 70, 999), group = PICK(-1, 0, 70, 999), wanted = PICK(R_OK, W_OK, X_OK);
    long mode = PICK(0777, 0755, 0700, 0070, 0640, 01777, 02775, 04755), fd = -1;
    struct stat s;
    dprintf(1, "%s %s %ld %ld %lo %ld: ", path, other, user, group, mode, wanted);
    switch (draw(13)) {
    case 0: close(fd = SHOW(open(path, O_WRONLY | O_CREAT | O_EXCL, mode & 0777))); break;
    case 1: SHOW(mkdir(path, mode)); break;
    case 2: case 3: SHOW(chown(path, user, group)); break;
    case 4: case 5: SHOW(chmod(path, mode)); break;
    case 6: close(SHOW(open(path, wanted == W_OK ? O_WRONLY : O_RDONLY))); break;
    case 7: SHOW(syscall(SYS_faccessat, AT_FDCWD, path, wanted)); break;
    case 8: SHOW(unlink(path)); break;
    case 9: SHOW(rmdir(path)); break;
    case 10: SHOW(rename(path, other)); break;
    case 11: SHOW(utimes(path, draw(2) ? 0 : (struct timeval[]){{1, 0}, {1, 0}})); break;
    case 12: SHOW(kill(getppid(), 0));
    }
    if (!stat(path, &s)) dprintf(1, "  %o of %d:%d\n", s.st_mode, s.st_uid, s.st_gid);
}

int main(int count, char **words) {
    syscall(SYS_close_range, 3, ~0u, 0);
    if (syscall(SYS_capset, &header, (struct __user_cap_data_struct[2]){{OF_CONTAINER, OF_CONTAINER, 0}})) return 1;
    umask(0);
    if (mkdir("users", 01777) || chdir("users") || mkdir("d", 0777)) return 2;
    for (int round = 0; round < 12; round++) {
        state = atoi(words[1]) * 100 + round;
        if (!fork()) {
            for (int call = 0; call < 30; call++) draw(5) ? use_file() : change_ids();
            _exit(0);
        }
        wait(0);
    }
}
