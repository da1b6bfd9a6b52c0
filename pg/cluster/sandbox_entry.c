#include "pg/cluster/sandbox_entry.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/landlock.h>
#include <linux/openat2.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <sched.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/beneath.h"

#define REFER (UINT64_C(1) << 13) /* LANDLOCK_ACCESS_FS_REFER, which older headers lack */

/* A process in a domain of Landlock can't trace those outside, or follow their links in /proc. The
 * domain's only rule forbids nothing. A kernel without Landlock is no error. */
static bool enter_domain(int root)
{
    const struct landlock_ruleset_attr all = {.handled_access_fs = REFER};
    const struct landlock_path_beneath_attr rule = {.allowed_access = REFER, .parent_fd = root};
    const int fd = (int)syscall(SYS_landlock_create_ruleset, &all, sizeof(all), 0);
    const bool good =
        fd < 0 || (syscall(SYS_landlock_add_rule, fd, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0 &&
                   syscall(SYS_landlock_restrict_self, fd, 0) == 0);

    pfs_close_quietly(fd);
    return good;
}

/* A filter can't see the address of a connect(), only its length. Those of IP are allowed. */
static bool enter_network(int network_fd)
{
    enum {
        LENGTH =
            offsetof(struct seccomp_data, args[2]) + (__BYTE_ORDER__ == __ORDER_BIG_ENDIAN__) * 4
    };
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_connect, 0, 4),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, LENGTH),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, sizeof(struct sockaddr_in), 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, sizeof(struct sockaddr_in6), 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENETUNREACH),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog filter = {.len = sizeof(steps) / sizeof(*steps), .filter = steps};

    return setns(network_fd, CLONE_NEWNET) == 0 &&
           prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0;
}

void pfs_pg_sandbox_release(struct pfs_pg_sandbox *s)
{
    const int all[] = {s->mounts, s->root, s->pin, s->network};

    for (unsigned i = 0; i < sizeof(all) / sizeof(*all); i++)
        if (all[i] > 0)
            close(all[i]);
    *s = (struct pfs_pg_sandbox){0};
}

/* setns() moves to the namespace's root, which isn't ours if we run in a chroot. */
bool pfs_pg_sandbox_enter(const struct pfs_pg_sandbox *s)
{
    if (s->network > 0 && !enter_network(s->network))
        return false;
    return !pfs_pg_sandbox_exists(s) ||
           (unshare(CLONE_FS) == 0 && setns(s->mounts, CLONE_NEWNS) == 0 && fchdir(s->root) == 0 &&
            chroot(".") == 0 && (!s->confined || enter_domain(s->root)));
}

bool pfs_pg_sandbox_hides(const struct pfs_pg_sandbox *s, const char *path)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_IN_ROOT};
    struct stat outside, inside;
    bool same;
    int fd;

    if (!pfs_pg_sandbox_exists(s) || stat(path, &outside) != 0)
        return false;
    do /* the kernel gives up on ".." while anything else is renamed or mounted */
        fd = (int)syscall(SYS_openat2, s->root, path, &how, sizeof(how));
    while (fd < 0 && errno == EAGAIN);
    same = fd >= 0 && fstat(fd, &inside) == 0 && inside.st_dev == outside.st_dev &&
           inside.st_ino == outside.st_ino;
    if (fd >= 0)
        close(fd);
    return !same;
}
