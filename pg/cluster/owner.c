#include "pg/cluster/owner.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/child.h"
#include "base/clock.h"
#include "base/path.h"
#include "base/remove_tree.h"
#include "base/replace_file.h"
#include "fs/node/mountpoint.h"
#include "fs/postgres/markers.h"

#define GROUPS_MAX 1024
#define NO_GROUP   65534

struct groups {
    int n;
    gid_t all[GROUPS_MAX];
};

static _Thread_local unsigned depth; /* of nested calls that act as the owner */

int pfs_pg_owner_look_up(const struct stat *dir, struct pfs_pg_cluster *c)
{
    struct passwd user, *has_user;
    struct group group, *has_group;
    char scratch[16384];
    const int errnum = getpwuid_r(dir->st_uid, &user, scratch, sizeof(scratch), &has_user);

    if (errnum && errnum != ENOENT)
        return pfs_fail_errno(errnum, "looking up user %u", (unsigned)dir->st_uid);
    c->uid = dir->st_uid;
    snprintf(c->user, sizeof(c->user), "%s", has_user ? user.pw_name : "");
    if (has_user)
        c->gid = user.pw_gid;
    else if (dir->st_gid != 0 &&
             getgrgid_r(dir->st_gid, &group, scratch, sizeof(scratch), &has_group) == 0 &&
             !has_group)
        c->gid = dir->st_gid;
    else
        c->gid = NO_GROUP;
    return 0;
}

/* Only root needs them. */
static void groups_of(const struct pfs_pg_cluster *c, struct groups *g)
{
    const bool asks = *c->user && geteuid() == 0;

    g->n = asks ? GROUPS_MAX : 1;
    g->all[0] = c->gid;
    if (asks && getgrouplist(c->user, c->gid, g->all, &g->n) < 0)
        g->n = g->n > GROUPS_MAX ? GROUPS_MAX : 1;
    if (c->is_in_past && g->n < GROUPS_MAX)
        g->all[g->n++] = PFS_PAST_READER_GID;
}

/* --- in a child process ----------------------------------------------------------------------- */

static bool is_passed_on(const char *variable, const char *replaced)
{
    static const char *const kept[] = {"PATH=", "LD_LIBRARY_PATH=", "LANG=", "LC_",
                                       "TZ=",   "PGPORT="};
    bool yes = geteuid() != 0;

    for (unsigned i = 0; i < sizeof(kept) / sizeof(*kept); i++)
        yes |= strncmp(variable, kept[i], strlen(kept[i])) == 0;
    return yes && !(replaced && strncmp(variable, replaced, strcspn(replaced, "=") + 1) == 0);
}

/* All that a child needs to become the owner. It is looked up before, since the child inherits the
 * locks that other threads hold. */
struct identity {
    const struct pfs_pg_cluster *cluster;
    struct groups groups;
    const char *(*then)(void *ctx); /* may be NULL */
    void *ctx;
    struct pfs_path own[4];
    char *all[]; /* the environment */
};

static struct identity *identity_of(const struct pfs_pg_cluster *c, const char *variable)
{
    struct passwd entry, *user = NULL;
    char scratch[16384];
    struct identity *e;
    size_t inherited = 0, n = 0;

    assert(depth == 0); /* otherwise the child would keep root as its real user */
    if (geteuid() == 0)
        (void)getpwuid_r(c->uid, &entry, scratch, sizeof(scratch), &user);
    while (environ[inherited])
        inherited++;
    e = calloc(1, sizeof(*e) + (inherited + 4 + 1) * sizeof(char *));
    if (!e)
        return NULL;
    e->cluster = c;
    groups_of(c, &e->groups);
    if (variable)
        e->own[n++] = pfs_path("%s", variable);
    if (user) {
        e->own[n++] = pfs_path("HOME=%s", user->pw_dir);
        e->own[n++] = pfs_path("USER=%s", user->pw_name);
        e->own[n++] = pfs_path("LOGNAME=%s", user->pw_name);
    }
    for (size_t i = 0; i < n; i++)
        e->all[i] = e->own[i].s;
    for (size_t i = 0; i < inherited; i++)
        if (is_passed_on(environ[i], variable))
            e->all[n++] = environ[i];
    return e;
}

/* In the child. Returns NULL, or what has failed. */
static const char *become_owner(void *identity)
{
    struct identity *e = identity;
    const struct pfs_pg_cluster *c = e->cluster;

    environ = e->all;
    if (geteuid() == 0) {
        if (!pfs_pg_sandbox_enter(&c->sandbox))
            return "entering the copy's mount namespace";
        if (setgroups((size_t)e->groups.n, e->groups.all) != 0 ||
            setresgid(c->gid, c->gid, c->gid) != 0 || setresuid(c->uid, c->uid, c->uid) != 0)
            return "becoming the data directory's owner";
    }
    return e->then ? e->then(e->ctx) : NULL;
}

int pfs_pg_owner_start(const struct pfs_pg_cluster *c, const char *variable,
                       struct pfs_child *child)
{
    struct identity *e = identity_of(c, variable);
    int err;

    if (!e)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    e->then = child->prepare;
    e->ctx = child->ctx;
    child->prepare = become_owner;
    child->ctx = e;
    err = pfs_child_start(child);
    child->prepare = e->then;
    child->ctx = e->ctx;
    free(e);
    return err;
}

/* In memory that parent and child share. */
struct outcome {
    int err;
    struct pfs_path why;
};

int pfs_pg_owner_run(const struct pfs_pg_cluster *c, int (*work)(const struct pfs_pg_cluster *c))
{
    const pid_t parent = getpid();
    struct outcome *outcome;
    struct identity *e;
    pid_t child;
    int err;

    if (geteuid() != 0)
        return work(c);
    outcome =
        mmap(NULL, sizeof(*outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (outcome == MAP_FAILED)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *outcome = (struct outcome){PFS_EIO, pfs_path("%s: the work on it was cut short", c->data)};
    e = identity_of(c, NULL);
    fflush(NULL);
    child = e ? fork() : -1;
    if (child == 0) {
        const char *failed = become_owner(e);

        if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
            _exit(1);
        err = failed ? pfs_fail(PFS_EIO, "%s: %s", failed, strerrordesc_np(errno)) : work(c);
        outcome->why = pfs_path("%s", pfs_err_message());
        outcome->err = err;
        _exit(0);
    }
    err = child < 0 ? pfs_fail_errno(errno, "fork") : 0;
    free(e);
    while (!err && waitpid(child, NULL, 0) < 0 && errno == EINTR)
        continue;
    if (!err && outcome->err)
        err = pfs_fail(outcome->err, "%.1024s", outcome->why.s);
    munmap(outcome, sizeof(*outcome));
    return err;
}

/* --- in this thread --------------------------------------------------------------------------- */

static _Thread_local struct groups root_groups;

/* Starting a server switches to the owner dozens of times, and each lookup goes through all name
 * services. So the result is cached for a second. Starting a program always does a fresh lookup. */
static const struct groups *recent_groups_of(const struct pfs_pg_cluster *c)
{
    static _Thread_local struct groups known;
    static _Thread_local char user[sizeof(c->user)];
    static _Thread_local gid_t gid;
    static _Thread_local uint64_t until_ms;
    static _Thread_local bool is_in_past;

    if (pfs_mono_ms() >= until_ms || is_in_past != c->is_in_past || gid != c->gid ||
        strcmp(user, c->user) != 0) {
        groups_of(c, &known);
        memcpy(user, c->user, sizeof(user));
        gid = c->gid;
        is_in_past = c->is_in_past;
        until_ms = pfs_mono_ms() + 1000;
    }
    return &known;
}

/* The C library's functions would change all threads; the system calls change only this one. A user
 * namespace may forbid changing the groups. */
void pfs_pg_owner_begin(const struct pfs_pg_cluster *c)
{
    const struct groups *g;

    if (depth++ > 0 || getuid() != 0)
        return;
    g = recent_groups_of(c);
    root_groups.n = getgroups(GROUPS_MAX, root_groups.all);
    if ((syscall(SYS_setgroups, g->n, g->all) != 0 && errno != EPERM) ||
        syscall(SYS_setresgid, -1, c->gid, -1) != 0 || syscall(SYS_setresuid, -1, c->uid, -1) != 0)
        abort();
}

void pfs_pg_owner_end(void)
{
    const int errnum = errno;

    if (--depth > 0 || getuid() != 0)
        return;
    if (syscall(SYS_setresuid, -1, 0, -1) != 0 || syscall(SYS_setresgid, -1, getgid(), -1) != 0)
        abort();
    (void)syscall(SYS_setgroups, root_groups.n, root_groups.all);
    errno = errnum;
}

int pfs_pg_open_cwd(pid_t pid)
{
    const struct pfs_path cwd = pfs_path("/proc/%d/cwd", (int)pid);
    int fd = open(cwd.s, O_PATH | O_CLOEXEC), errnum;
    struct stat link;

    if (fd >= 0 || errno != EACCES || geteuid() != 0 || lstat(cwd.s, &link) != 0)
        return fd;
    (void)setfsgid(link.st_gid);
    (void)setfsuid(link.st_uid);
    fd = open(cwd.s, O_PATH | O_CLOEXEC);
    errnum = errno;
    (void)setfsuid(0);
    (void)setfsgid(getegid());
    errno = errnum;
    return fd;
}

/* Like Postgres, let the group read a new file if it may read the directory: it makes backups. */
static void share_with_group(int fd, const struct stat *dir)
{
    struct stat st;

    if ((dir->st_mode & S_IRGRP) && fstat(fd, &st) == 0 && st.st_mode == (S_IFREG | 0600) &&
        st.st_size == 0 && st.st_nlink == 1)
        (void)fchmod(fd, 0640);
}

/* Open a file relative to a directory that root has opened: the owner may lack access to the
 * directories above it. */
static int open_as_owner_of(int dir_fd, const char *dir, const char *name, int flags, int *fd)
{
    struct pfs_pg_cluster owner = {0};
    struct stat st;
    int err = fstat(dir_fd, &st) != 0 ? pfs_fail_errno(errno, "%s", dir)
              : geteuid() == 0        ? pfs_pg_owner_look_up(&st, &owner)
                                      : 0;

    if (err)
        return err;
    pfs_pg_owner_begin(&owner);
    *fd = openat(dir_fd, name, flags | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (*fd >= 0 && (flags & O_CREAT))
        share_with_group(*fd, &st);
    pfs_pg_owner_end();
    return *fd < 0 ? pfs_fail_errno(errno, "%s/%s", dir, name) : 0;
}

int pfs_pg_open_as_owner(const char *dir, const char *name, int flags, int *fd_out)
{
    const int dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct stat st;
    int fd = -1, err;

    if (dir_fd < 0)
        return pfs_fail_errno(errno, "%s", dir);
    err = open_as_owner_of(dir_fd, dir, name, flags, &fd);
    close(dir_fd);
    if (err)
        return err;
    if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) &&
        (st.st_nlink == 1 || (flags & O_ACCMODE) == O_RDONLY)) {
        *fd_out = fd;
        return 0;
    }
    close(fd);
    return pfs_fail(PFS_EINVAL, "%s/%s is not a regular file, or has other hard links", dir, name);
}

int pfs_pg_read_as_owner(const char *dir, const char *name, FILE **out)
{
    int fd, err = pfs_pg_open_as_owner(dir, name, O_RDONLY, &fd);

    *out = err ? NULL : fdopen(fd, "r");
    return err || *out ? err : pfs_fail_errno(errno, "%s/%s", dir, name);
}

int pfs_pg_append_in(const char *dir, const char *name, const char *text)
{
    int fd = -1, err;

    if ((err = pfs_path_check(text)) ||
        (err = pfs_pg_open_as_owner(dir, name, O_WRONLY | O_CREAT | O_APPEND, &fd)))
        return err;
    if (dprintf(fd, "%s", text) < 0)
        err = pfs_fail_errno(errno, "%s/%s", dir, name);
    close(fd);
    return err;
}

int pfs_pg_append_as_owner(const struct pfs_pg_cluster *c, const char *name, const char *text)
{
    int err;

    pfs_pg_owner_begin(c);
    err = pfs_pg_append_in(c->data, name, text);
    pfs_pg_owner_end();
    return err;
}

static int replace(const struct pfs_pg_cluster *c, const char *name, const char *text, bool syncs)
{
    const bool is_key = strstr(text, "PRIVATE KEY-----") != NULL;
    struct pfs_replace_options options = {.access.mode = 0600,
                                          .skips_sync = !syncs,
                                          .draft = is_key ? PFS_PG_KEY_DRAFT : PFS_PG_DRAFT};
    struct stat dir;
    int err = pfs_path_check(text);

    if (err)
        return err;
    pfs_pg_owner_begin(c);
    /* As in share_with_group(), but Postgres refuses a private key that others can read. */
    if (!is_key && stat(c->data, &dir) == 0 && (dir.st_mode & S_IRGRP))
        options.access = (struct pfs_file_access){.mode = 0640, .ignores_umask = true};
    err = pfs_replace_file(c->data, name, text, &options);
    pfs_pg_owner_end();
    return err;
}

/* No sync is needed on pagefs, where changes become durable in order: a crash leaves the old or the
 * new file, and the server's next commit covers the new one. */
int pfs_pg_replace_as_owner(const struct pfs_pg_cluster *c, const char *name, const char *text)
{
    return replace(c, name, text, false);
}

int pfs_pg_replace_durably_as_owner(const struct pfs_pg_cluster *c, const char *name,
                                    const char *text)
{
    return replace(c, name, text, true);
}

int pfs_pg_remove_as_owner(const struct pfs_pg_cluster *c, const char *name)
{
    int err = 0;

    pfs_pg_owner_begin(c);
    if (unlink(pfs_path("%s/%s", c->data, name).s) != 0 && errno != ENOENT)
        err = pfs_fail_errno(errno, "removing %s/%s", c->data, name);
    pfs_pg_owner_end();
    return err;
}

struct removal {
    struct pfs_pg_cluster cluster; /* first, since the work is passed only this */
    int (*remove)(const char *path);
    const char *path;
};

static int run_removal(const struct pfs_pg_cluster *c)
{
    const struct removal *r = (const struct removal *)c;

    return r->remove(r->path);
}

int pfs_pg_remove_tree_as_owner(const struct pfs_pg_cluster *c, const char *path)
{
    return pfs_pg_owner_run(&(struct removal){*c, pfs_remove_tree, path}.cluster, run_removal);
}

int pfs_pg_remove_contents_as_owner(const struct pfs_pg_cluster *c, const char *path)
{
    return pfs_pg_owner_run(&(struct removal){*c, pfs_remove_contents, path}.cluster, run_removal);
}
