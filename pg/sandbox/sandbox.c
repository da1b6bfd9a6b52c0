#include "pg/sandbox/sandbox.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/array.h"
#include "base/beneath.h"
#include "base/detached_mount.h"
#include "base/path.h"
#include "base/proc_files.h"
#include "base/thread.h"
#include "fs/node/mountpoint.h"
#include "fs/serve/served_volume.h"
#include "pg/cluster/owner.h"

#define FORBIDDEN 1 /* a result: this process may not make a sandbox */

struct names {
    struct dirent **at;
    int n;
};

struct pagefs_mount {
    struct pfs_path dir, source;
    dev_t device;
    bool slave;
};

struct builder {
    struct pfs_pg_cluster *cluster;
    const char *root; /* of the copy's branch */
    struct stat root_stat;
    int tree; /* a mount of that root, not yet attached anywhere */
    struct names entries, branches;
    const struct pfs_pg_confinement *confinement; /* or NULL */
    struct pagefs_mount *mounts;
    size_t n_mounts;

    int err; /* the outcome of the thread */
    struct pfs_path why;
};

/* --- what there is ---------------------------------------------------------------------------- */

static int is_entry(const struct dirent *entry)
{
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

static int list(const char *dir, struct names *out)
{
    out->n = scandir(dir, &out->at, is_entry, NULL);
    return out->n < 0 ? pfs_fail_errno(errno, "%s", dir) : 0;
}

static void release_names(const struct names *names)
{
    for (int i = 0; i < names->n; i++)
        free(names->at[i]);
    free(names->at);
}

static int note_mount(void *ctx, const struct pfs_mount_entry *entry)
{
    struct builder *b = ctx;
    unsigned major, minor;

    if (strcmp(entry->type, PFS_MOUNT_TYPE) != 0 ||
        sscanf(entry->device, "%u:%u", &major, &minor) != 2)
        return 0;
    if (pfs_array_grow(&b->mounts, b->n_mounts, 1, sizeof(*b->mounts)))
        return PFS_ENOMEM;
    b->mounts[b->n_mounts++] = (struct pagefs_mount){.dir = pfs_path("%s", entry->dir),
                                                     .source = pfs_path("%s", entry->source),
                                                     .device = makedev(major, minor),
                                                     .slave = entry->slave};
    return 0;
}

/* This asks no daemon, which may hang. */
static bool is_on(const char *path, dev_t device, uint64_t *ino)
{
    struct statx st;

    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &st) != 0)
        return false;
    if (ino)
        *ino = st.stx_ino;
    return makedev(st.stx_dev_major, st.stx_dev_minor) == device;
}

/* A served volume has a mount for each branch, and their URLs may name different pageservers. */
static bool may_be_of_volume(const struct builder *b, const struct pagefs_mount *m)
{
    for (const struct pagefs_mount *own = b->mounts; own < b->mounts + b->n_mounts; own++)
        if (own->device == b->root_stat.st_dev &&
            (strcmp(own->source.s, m->source.s) == 0 ||
             (pfs_served_is_url(own->source.s) && pfs_served_is_url(m->source.s))))
            return true;
    return false;
}

/* --- covering the volume's mounts ------------------------------------------------------------- */

static int mount_failed(const char *dir)
{
    return errno == EPERM || errno == EACCES ? FORBIDDEN : pfs_fail_errno(errno, "%s", dir);
}

/* The cover is empty, and only root may write to it. */
static int cover(const char *dir)
{
    if (mount("pagefs-sandbox", dir, "tmpfs", MS_NOSUID | MS_NODEV | MS_NOEXEC, "mode=755") == 0)
        return 0;
    return mount_failed(dir);
}

static int add_branch(const struct builder *b, const char *dir, const char *name)
{
    const struct pfs_path path = pfs_path("%s/%s", dir, name);

    if (strcmp(path.s, b->root) != 0
            ? symlink(b->root, path.s) != 0 && errno != EEXIST
            : mkdir(path.s, 0755) != 0 || pfs_detached_mount_attach(b->tree, path.s) != 0)
        return mount_failed(path.s);
    return 0;
}

/* Make a directory in which each branch is the copy's, unless the copy has a file of that name. */
static int add_branches(const struct builder *b, const char *dir)
{
    int err = 0;

    if (mkdir(dir, 0755) != 0)
        return errno == EEXIST ? 0 : pfs_fail_errno(errno, "%s", dir);
    for (int i = 0; i < b->branches.n && !err; i++)
        err = add_branch(b, dir, b->branches.at[i]->d_name);
    for (size_t i = 0; b->confinement && b->confinement->branches[i] && !err; i++)
        err = add_branch(b, dir, b->confinement->branches[i]);
    return err;
}

static bool is_above(const char *dir, const char *path)
{
    return strncmp(dir, path, strlen(dir)) == 0 && path[strlen(dir)] == '/';
}

static int add_entries(const struct builder *b, const char *dir)
{
    for (int i = 0; i < b->entries.n; i++) {
        const char *name = b->entries.at[i]->d_name;
        const struct pfs_path path = pfs_path("%s/%s", dir, name);

        if (!is_above(path.s, b->root) && symlink(pfs_path("%s/%s", b->root, name).s, path.s) &&
            errno != EEXIST)
            return pfs_fail_errno(errno, "%s", path.s);
    }
    return 0;
}

/* .pagefs is a mount of its own, so that unmounting dir outside doesn't take the cover away. */
static int cover_mount(const struct builder *b, const char *dir)
{
    const struct pfs_path hidden = pfs_path("%s/" PFS_HIDDEN_NAME, dir);
    int err;

    if (strcmp(dir, b->root) == 0) { /* the copy's branch is the one that is mounted there */
        if (pfs_detached_mount_attach(b->tree, dir) != 0)
            return mount_failed(dir);
    } else {
        if ((err = cover(dir)))
            return err;
        if (mkdir(hidden.s, 0755) != 0)
            return pfs_fail_errno(errno, "%s", hidden.s);
        if ((err = add_entries(b, dir)) || (err = add_branches(b, pfs_path("%s/branches", dir).s)))
            return err;
    }
    err = cover(hidden.s);
    return err ? err : add_branches(b, pfs_path("%s/branches", hidden.s).s);
}

/* Mounts of other volumes stay if they will follow an unmount outside. Otherwise they would keep
 * their daemons alive, and their volumes locked, for as long as the copy runs. */
static int cover_mounts(const struct builder *b)
{
    struct stat st;
    int err = 0;

    for (size_t i = b->n_mounts; i-- > 0;) {
        const struct pagefs_mount *m = &b->mounts[i];

        if ((!m->slave || b->confinement || may_be_of_volume(b, m)) &&
            is_on(m->dir.s, m->device, NULL))
            (void)umount2(m->dir.s, MNT_DETACH); /* a container may forbid that */
    }
    for (size_t i = 0; i < b->n_mounts && !err; i++) {
        const struct pagefs_mount *m = &b->mounts[i];
        bool is_covered = false;

        for (const struct pagefs_mount *other = b->mounts; other < b->mounts + b->n_mounts; other++)
            is_covered |=
                may_be_of_volume(b, other) && (is_above(other->dir.s, m->dir.s) ||
                                               (other < m && strcmp(other->dir.s, m->dir.s) == 0));
        if (may_be_of_volume(b, m) && !is_covered)
            err = cover_mount(b, m->dir.s);
        if (err == PFS_ENOENT || err == PFS_ENOTDIR) /* it is hidden by now, or a single file */
            err = 0;
    }
    if (!err && (stat(b->root, &st) != 0 || st.st_dev != b->root_stat.st_dev ||
                 st.st_ino != b->root_stat.st_ino))
        err = pfs_fail(PFS_ESTALE, "%s was renamed or unmounted in the meantime", b->root);
    return err;
}

/* --- covering what servers have outside the volume -------------------------------------------- */

/* What can't be opened is skipped: the process may have ended, or be no server. But if it is we who
 * lack something, the copy might get to see a server's files. */
static int skip_unless_exhausted(const char *path)
{
    const bool is_exhausted = errno == EMFILE || errno == ENFILE || errno == ENOMEM;

    return is_exhausted ? pfs_fail_errno(errno, "%s", path) : 0;
}

/* The link is the server's, so it may lead anywhere: only its owner's directories are covered. */
static int cover_target(const struct builder *b, const char *link)
{
    const int outside = open(link, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct pfs_path path = {""};
    struct stat st;
    int inside, err = 0;

    if (outside < 0)
        return skip_unless_exhausted(link);
    (void)!readlink(pfs_path("/proc/thread-self/fd/%d", outside).s, path.s, sizeof(path.s) - 1);
    close(outside);
    inside = open(path.s, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (inside < 0)
        return skip_unless_exhausted(path.s);
    if (fstat(inside, &st) == 0 && st.st_uid == b->cluster->uid &&
        st.st_dev != b->root_stat.st_dev && !is_above(path.s, b->root))
        err = cover(pfs_path("/proc/thread-self/fd/%d", inside).s);
    close(inside);
    return err;
}

static int cover_parts(const struct builder *b, const char *data)
{
    const struct pfs_path dir = pfs_path("%s/pg_tblspc", data);
    struct names tablespaces = {0};
    int err;

    tablespaces.n = scandir(dir.s, &tablespaces.at, is_entry, NULL);
    if (tablespaces.n < 0)
        return skip_unless_exhausted(dir.s);
    err = cover_target(b, pfs_path("%s/pg_wal", data).s);
    for (int i = 0; i < tablespaces.n && !err; i++)
        err = cover_target(b, pfs_path("%s/%s", dir.s, tablespaces.at[i]->d_name).s);
    release_names(&tablespaces);
    return err;
}

/* A server works in its data directory. Looking into branches instead would open them, which on a
 * served volume may make this machine their writer. */
static int cover_outside_parts(const struct builder *b)
{
    struct pfs_proc_list processes = pfs_proc_list_processes();
    uint64_t ino, last = 0;
    int err = processes.dir ? 0 : pfs_fail_errno(errno, "/proc");

    for (pid_t pid; !err && pfs_proc_list_next(&processes, &pid);) {
        const int fd = pfs_pg_open_cwd(pid);
        struct pfs_path cwd;

        if (fd < 0) {
            err = skip_unless_exhausted("looking for servers in /proc");
            continue;
        }
        cwd = pfs_path("/proc/thread-self/fd/%d", fd);
        if (is_on(cwd.s, b->root_stat.st_dev, &ino) && ino != last) {
            last = ino;
            err = cover_parts(b, cwd.s);
        }
        close(fd);
    }
    pfs_proc_list_close(&processes);
    return err;
}

/* --- hiding directories from a confined copy -------------------------------------------------- */

struct kept {
    struct pfs_path path;
    int tree;
};

/* Add a path to the list if it lies below dir. */
static int keep(const char *dir, const char *path, struct kept **all, size_t *n)
{
    struct kept k;

    if (!realpath(path, k.path.s) || !is_above(dir, k.path.s))
        return 0;
    if (pfs_array_grow(all, *n, 1, sizeof(k)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    k.tree = pfs_detached_mount_clone(k.path.s);
    if (k.tree < 0)
        return mount_failed(path);
    (*all)[(*n)++] = k;
    return 0;
}

/* It may be there already, as a part of another. */
static int put_back(const char *dir, struct kept *k)
{
    struct stat st;

    if (access(k->path.s, F_OK) == 0)
        return 0;
    for (char *slash = k->path.s + strlen(dir); (slash = strchr(slash + 1, '/'));) {
        *slash = '\0';
        (void)mkdir(k->path.s, 0755);
        *slash = '/';
    }
    if (fstat(k->tree, &st) != 0 ||
        (S_ISDIR(st.st_mode) ? mkdir(k->path.s, 0755) : mknod(k->path.s, S_IFREG, 0)) != 0 ||
        pfs_detached_mount_attach(k->tree, k->path.s) != 0)
        return mount_failed(k->path.s);
    return 0;
}

static int hide(const struct builder *b, const char *given)
{
    struct pfs_path dir;
    struct kept *all = NULL;
    size_t n = 0;
    int err = 0;

    if (!realpath(given, dir.s))
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", given);
    for (size_t i = 0; i < b->n_mounts && !err; i++)
        if (may_be_of_volume(b, &b->mounts[i]))
            err = keep(dir.s, b->mounts[i].dir.s, &all, &n);
    for (const char *const *path = b->confinement->kept; *path && !err; path++)
        err = keep(dir.s, *path, &all, &n);
    if (!err)
        err = cover(dir.s);
    for (size_t i = 0; i < n; i++) {
        if (!err)
            err = put_back(dir.s, &all[i]);
        close(all[i].tree);
    }
    free(all);
    return err;
}

/* --- the namespace ---------------------------------------------------------------------------- */

static int list_branches(struct builder *b)
{
    struct stat above;

    if (stat(b->root, &b->root_stat) != 0 || stat(pfs_path("%s/..", b->root).s, &above) != 0)
        return pfs_fail_errno(errno, "%s", b->root);
    if (b->confinement)
        return 0;
    return list(pfs_path("%s/%s", b->root,
                         above.st_dev == b->root_stat.st_dev ? ".." : PFS_HIDDEN_NAME "/branches")
                    .s,
                &b->branches);
}

static int build(struct builder *b)
{
    struct pfs_pg_sandbox *s = &b->cluster->sandbox;
    int err;

    /* Entering it will take the right to chroot, too. */
    if (unshare(CLONE_NEWNS) != 0 || chroot("/") != 0 ||
        mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0 ||
        (b->tree = pfs_detached_mount_clone(b->root)) < 0)
        return FORBIDDEN;
    umask(022);
    if ((err = list_branches(b)) || (err = list(b->root, &b->entries)) ||
        (err = pfs_mounts_walk(note_mount, b)) || (err = cover_mounts(b)) ||
        (err = cover_outside_parts(b)))
        return err;
    s->confined = b->confinement != NULL;
    for (size_t i = 0; s->confined && b->confinement->hidden[i]; i++)
        if ((err = hide(b, b->confinement->hidden[i])))
            return err;
    if ((s->root = open("/", O_PATH | O_CLOEXEC)) < 0 ||
        (s->mounts = open("/proc/thread-self/ns/mnt", O_RDONLY | O_CLOEXEC)) < 0)
        return pfs_fail_errno(errno, "opening it");
    return 0;
}

/* A thread of its own, since namespace and umask change for the thread that builds. */
static void *builder_main(void *ctx)
{
    struct builder *b = ctx;

    b->err = build(b);
    b->why = pfs_path("%s", pfs_err_message());
    if (b->tree > 0)
        close(b->tree);
    release_names(&b->entries);
    release_names(&b->branches);
    free(b->mounts);
    return NULL;
}

int pfs_pg_sandbox_make(struct pfs_pg_cluster *c, const char *root)
{
    return pfs_pg_sandbox_make_with(c, root, NULL);
}

int pfs_pg_sandbox_make_with(struct pfs_pg_cluster *c, const char *root,
                             const struct pfs_pg_confinement *confinement)
{
    struct builder b = {.cluster = c, .root = root, .confinement = confinement};
    pthread_t thread;
    int err;

    if (geteuid() != 0)
        return 0;
    if ((err = pfs_thread_start(&thread, "sandbox", builder_main, &b)))
        return err;
    pthread_join(thread, NULL);
    err = b.err < 0 ? pfs_fail(b.err, "creating the copy's mount namespace: %s", b.why.s)
          : b.err   ? 0
                    : pfs_pg_open_as_owner(c->data, "PG_VERSION", O_RDONLY, &c->sandbox.pin);
    if (err || b.err)
        pfs_pg_sandbox_release(&c->sandbox);
    return err;
}
