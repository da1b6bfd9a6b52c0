#include "pg/cluster/copy_files.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/beneath.h"
#include "base/cancel.h"
#include "base/parallel.h"
#include "base/progress.h"
#include "fs/client/compute_mount.h"
#include "pg/cluster/owner.h"

#define PIECE_BYTES (1 << 20)
#define THREADS     4

struct file {
    char *name; /* the rest of its path after `from`, with a slash in front */
    mode_t mode;
    off_t size;
    struct timespec times[2];
};

struct copying {
    const struct pfs_pg_cluster *cluster;
    const char *from, *to;
    int open_flags; /* for the copies */
    struct file *files;
    size_t n_files;
    uint64_t total_bytes;
    atomic_size_t next_file;
    _Atomic uint64_t done_bytes;
    struct pfs_progress progress; /* shown by thread 0 */
};

/* --- the tree --------------------------------------------------------------------------------- */

/* Whatever the umask is. */
static int make_directory(const char *path, mode_t mode)
{
    if ((mkdir(path, S_IRWXU) != 0 && errno != EEXIST) ||
        chmod(path, (mode & ALLPERMS) | S_IRWXU) != 0)
        return pfs_fail_errno(errno, "%s", path);
    return 0;
}

static int copy_link(const char *from, const char *to)
{
    struct pfs_path target = {""};

    if (readlink(from, target.s, sizeof(target.s) - 1) < 0)
        return pfs_fail_errno(errno, "%s", from);
    return symlink(target.s, to) == 0 ? 0 : pfs_fail_errno(errno, "%s", to);
}

static int note_file(struct copying *c, const char *name, const struct stat *st)
{
    const int err = pfs_array_grow(&c->files, c->n_files, 1, sizeof(*c->files));

    if (err)
        return err;
    c->files[c->n_files] =
        (struct file){strdup(name), st->st_mode, st->st_size, {st->st_atim, st->st_mtim}};
    c->total_bytes += (uint64_t)st->st_size;
    return c->files[c->n_files++].name ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int visit(struct copying *c, const FTSENT *entry)
{
    const char *name = entry->fts_path + strlen(c->from);
    const struct pfs_path to = pfs_path("%s%s", c->to, name);

    switch (entry->fts_info) {
    case FTS_D:
        return make_directory(to.s, entry->fts_statp->st_mode);
    case FTS_F:
        return note_file(c, name, entry->fts_statp);
    case FTS_SL:
        return copy_link(entry->fts_path, to.s);
    case FTS_DNR:
    case FTS_ERR:
    case FTS_NS:
        return pfs_fail_errno(entry->fts_errno, "%s", entry->fts_path);
    default:
        return 0;
    }
}

/* Make the directories and links, and list the files. */
static int walk(struct copying *c, const char *only)
{
    struct pfs_path top = pfs_path("%s", c->from);
    FTS *tree = fts_open((char *[]){top.s, NULL}, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    int err = 0;

    if (!tree)
        return pfs_fail_errno(errno, "%s", c->from);
    (void)mkdir(pfs_path("%.*s", (int)(basename(c->to) - c->to), c->to).s, S_IRWXU);
    for (FTSENT *entry; !err && (errno = 0, entry = fts_read(tree));)
        if (entry->fts_level == 1 && fnmatch(only, entry->fts_name, 0) != 0)
            fts_set(tree, entry, FTS_SKIP);
        else
            err = visit(c, entry);
    if (!err && errno)
        err = pfs_fail_errno(errno, "%s", c->from);
    fts_close(tree);
    return err;
}

/* --- the files -------------------------------------------------------------------------------- */

/* A full disk first shows as a short write. Sets errno. */
static bool write_all(int fd, const char *data, size_t len)
{
    for (ssize_t written; len > 0; data += written, len -= (size_t)written)
        if ((written = write(fd, data, len)) < 0)
            return false;
    return true;
}

static int copy_bytes(struct copying *c, const struct file *f, int out, char *piece, bool shows)
{
    const struct pfs_path from = pfs_path("%s%s", c->from, f->name);
    const int in = open(from.s, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    ssize_t len = -1;
    int err = 0;

    while (in >= 0 && !err && (len = read(in, piece, PIECE_BYTES)) > 0) {
        err = write_all(out, piece, (size_t)len) ? pfs_canceled()
                                                 : pfs_fail_errno(errno, "%s%s", c->to, f->name);
        c->done_bytes += (uint64_t)len;
        if (shows)
            pfs_progress_bytes(&c->progress, c->done_bytes, c->total_bytes);
    }
    pfs_close_quietly(in);
    return len < 0 ? pfs_fail_errno(errno, "%s", from.s) : err;
}

static int copy_file(struct copying *c, const struct file *f, char *piece, bool shows)
{
    const struct pfs_path to = pfs_path("%s%s", c->to, f->name);
    const mode_t mode = f->mode & ALLPERMS;
    const int out = open(to.s, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | c->open_flags, mode);
    int err;

    if (out < 0)
        return pfs_fail_errno(errno, "%s", to.s);
    err = f->size > 0 ? copy_bytes(c, f, out, piece, shows) : 0;
    /* A umask leaves the owner's own rights alone, and most files have no others. */
    if (!err &&
        ((mode & ~(mode_t)S_IRWXU && fchmod(out, mode) != 0) || futimens(out, f->times) != 0))
        err = pfs_fail_errno(errno, "%s", to.s);
    if (close(out) != 0 && !err)
        err = pfs_fail_errno(errno, "%s", to.s);
    return err;
}

static int copy_share(void *copying, unsigned thread)
{
    struct copying *c = copying;
    char *piece = aligned_alloc((size_t)getpagesize(), PIECE_BYTES);
    int err = piece ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    pfs_pg_owner_begin(c->cluster);
    for (size_t i; !err && (i = c->next_file++) < c->n_files;)
        err = copy_file(c, &c->files[i], piece, thread == 0);
    pfs_pg_owner_end();
    if (err)
        c->next_file = c->n_files;
    free(piece);
    return err;
}

static int larger_first(const void *one, const void *other)
{
    const struct file *a = one, *b = other;

    return (a->size < b->size) - (a->size > b->size);
}

int pfs_pg_copy_files(const struct pfs_pg_cluster *cluster, const char *from, const char *to,
                      const char *only)
{
    struct copying c = {.cluster = cluster, .from = from, .to = to};
    int err;

    pfs_pg_owner_begin(cluster);
    err = walk(&c, only);
    /* A mount takes direct writes of any length, which spare the kernel a copy into its cache. */
    c.open_flags = pfs_client_branch_id(to) ? O_DIRECT : 0;
    pfs_pg_owner_end();
    if (!err && c.n_files > 0) {
        qsort(c.files, c.n_files, sizeof(*c.files), larger_first);
        pfs_progress_start(&c.progress, true);
        err = pfs_parallel(THREADS, THREADS, copy_share, &c);
        pfs_progress_clear(&c.progress);
    }
    for (size_t i = 0; i < c.n_files; i++)
        free(c.files[i].name);
    free(c.files);
    return err;
}
