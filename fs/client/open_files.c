#include "fs/client/open_files.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/human_text.h"
#include "base/path.h"
#include "base/proc_files.h"
#include "base/proc_stat.h"
#include "fs/node/mountpoint.h"
#include "fs/tree/tree.h"

#define PATIENCE_MS 2000 /* as long as the mount would wait */
#define POLL_MS     100

struct search {
    const char *name; /* NULL: all branches */
    const char *dir;
    struct statx root;
    uint64_t other; /* the number of a branch or state that is known to be another one */
};

/* Other filesystems, which may hang, aren't asked. */
static bool stat_cached(const char *path, struct statx *st)
{
    return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, st) == 0;
}

/* Past states have numbers of their own, so the mount is asked whose they are. */
static bool is_of_branch(struct search *s, unsigned major, unsigned minor, uint64_t ino,
                         const char *path)
{
    const uint64_t number = pfs_st_ino_branch(ino);
    char name[256] = "";

    if (major != s->root.stx_dev_major || minor != s->root.stx_dev_minor || number == s->other)
        return false;
    if (!s->name || number == pfs_st_ino_branch(s->root.stx_ino))
        return true;
    if (getxattr(path, "user.pagefs.branch", name, sizeof(name) - 1) < 0)
        return false;
    if (strcmp(name, s->name) == 0)
        return true;
    s->other = number;
    return false;
}

static bool read_link(const char *link, struct pfs_path *out)
{
    const ssize_t len = readlink(link, out->s, sizeof(out->s) - 1);

    out->s[len > 0 ? len : 0] = '\0';
    return len > 0;
}

static bool find_descriptor(struct search *s, int pid, struct pfs_path *file)
{
    struct pfs_proc_list fds = pfs_proc_list_fds(pid);
    bool found = false;

    for (int fd; !found && pfs_proc_list_next(&fds, &fd);) {
        const struct pfs_path link = pfs_path("/proc/%d/fd/%d", pid, fd);
        struct statx st;
        struct stat mode;

        /* The link of a descriptor with O_PATH, which opens nothing, has no permissions. */
        found = stat_cached(link.s, &st) &&
                is_of_branch(s, st.stx_dev_major, st.stx_dev_minor, st.stx_ino, link.s) &&
                lstat(link.s, &mode) == 0 && (mode.st_mode & S_IRWXU) && read_link(link.s, file);
    }
    pfs_proc_list_close(&fds);
    return found;
}

static bool find_mapping(struct search *s, int pid, struct pfs_path *file)
{
    struct pfs_proc_file maps = pfs_proc_open(pfs_proc_path(pid, "maps").s, '\n');
    unsigned long long ino;
    unsigned major, minor;
    bool found = false;

    for (const char *line; !found && (line = pfs_proc_next(&maps));)
        found =
            sscanf(line, "%*s %*s %*s %x:%x %llu %4095[^\n]", &major, &minor, &ino, file->s) == 4 &&
            is_of_branch(s, major, minor, ino, file->s);
    pfs_proc_close(&maps);
    return found;
}

static bool find_working_directory(struct search *s, int pid, struct pfs_path *file)
{
    const struct pfs_path link = pfs_path("/proc/%d/cwd", pid);
    struct statx st;

    return stat_cached(link.s, &st) &&
           is_of_branch(s, st.stx_dev_major, st.stx_dev_minor, st.stx_ino, link.s) &&
           read_link(link.s, file);
}

/* A further mount of the filesystem keeps it alive, unless an unmount here is passed on to it. */
static bool find_other_mount(struct search *s, int pid, struct pfs_path *file)
{
    const struct pfs_path device = pfs_path("%u:%u", s->root.stx_dev_major, s->root.stx_dev_minor);
    struct pfs_proc_file mounts;
    struct stat ours, theirs;
    bool is_ours, found = false;

    if (stat("/proc/self/ns/mnt", &ours) || stat(pfs_proc_path(pid, "ns/mnt").s, &theirs))
        return false;
    is_ours = ours.st_ino == theirs.st_ino;
    if (is_ours && pid != getpid())
        return false;
    mounts = pfs_proc_open(pfs_proc_path(pid, "mountinfo").s, '\n');
    for (const char *line; !found && (line = pfs_proc_next(&mounts));) {
        struct pfs_path copy = pfs_path("%s", line);
        struct pfs_mount_entry entry;

        found = pfs_mounts_parse(copy.s, &entry) && strcmp(entry.device, device.s) == 0 &&
                (is_ours ? strcmp(entry.dir, s->dir) != 0 : !entry.slave);
        if (found)
            *file = pfs_path("another mount of it on %s", entry.dir);
    }
    pfs_proc_close(&mounts);
    return found;
}

static bool find_use(struct search *s, int pid, struct pfs_path *file)
{
    if (find_descriptor(s, pid, file) || find_mapping(s, pid, file))
        return true;
    return !s->name && (find_working_directory(s, pid, file) || find_other_mount(s, pid, file));
}

/* A process that has ended meanwhile is no obstacle either. */
static bool is_allowed(int pid, const pid_t *allowed, unsigned n)
{
    struct pfs_proc_stat process;

    for (; pid > 0; pid = process.parent) {
        for (unsigned i = 0; i < n; i++)
            if (pid == allowed[i])
                return true;
        if (!pfs_proc_stat_read(pid, &process))
            return true;
    }
    return false;
}

static int check_once(struct search *s, const pid_t *allowed, unsigned n)
{
    struct pfs_proc_list processes = pfs_proc_list_processes();
    int err = processes.dir ? 0 : pfs_fail_errno(errno, "/proc");

    for (pid_t pid; !err && pfs_proc_list_next(&processes, &pid);) {
        struct pfs_path file = {""};
        struct pfs_proc_stat process;

        if (!find_use(s, pid, &file) || is_allowed(pid, allowed, n))
            continue;
        pfs_proc_stat_read(pid, &process); /* if it has just ended, it has no name */
        file = pfs_path("%s", pfs_shown(file.s));
        err = pfs_fail(PFS_EBUSY, "%s is in use: process %d (%s) has %s open",
                       s->name ? pfs_path("branch '%s'", s->name).s : s->dir, pid,
                       pfs_shown(process.name), file.s);
    }
    pfs_proc_list_close(&processes);
    return err;
}

int pfs_check_open_files(const char *root, const char *name, const pid_t *allowed, unsigned n)
{
    const uint64_t until_ms = pfs_mono_ms() + PATIENCE_MS;
    struct search s = {.name = name, .dir = root};
    int err;

    if (!stat_cached(root, &s.root))
        return pfs_fail_errno(errno, "%s", root);
    while ((err = check_once(&s, allowed, n)) == PFS_EBUSY && pfs_mono_ms() < until_ms)
        (void)poll(NULL, 0, POLL_MS);
    return err;
}
