/* Links a cluster's `base` to a scratch directory, and gives a branch of it its own again. */
#include "pg/cluster/scratch_databases.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/io.h"
#include "base/notice.h"
#include "fs/client/compute_mount.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/server.h"

static struct pfs_path path_of(const struct pfs_pg_cluster *c, const char *name)
{
    return pfs_path("%s/%s", c->data, name);
}

static bool is_link(const char *dir, const char *name)
{
    struct stat st;

    return lstat(pfs_path("%s/%s", dir, name).s, &st) == 0 && S_ISLNK(st.st_mode);
}

bool pfs_pg_scratch_is_linked(const char *data)
{
    return pfs_exists(data, PFS_PG_SCRATCH_MARK) && is_link(data, "base");
}

/* In one step, so that every state has a `base`. */
static int exchange_bases(const struct pfs_pg_cluster *c)
{
    if (renameat2(AT_FDCWD, path_of(c, "base").s, AT_FDCWD, path_of(c, PFS_PG_OWN_BASE).s,
                  RENAME_EXCHANGE) != 0)
        return pfs_fail_errno(errno, "replacing %s/base", c->data);
    return 0;
}

typedef int entry_fn(const struct pfs_pg_cluster *c, const char *name, const char *arg);

static int each_entry(const struct pfs_pg_cluster *c, const char *in, entry_fn *fn, const char *arg)
{
    struct dirent **entries;
    const int n = scandir(path_of(c, in).s, &entries, NULL, NULL);
    int err = 0;

    if (n < 0)
        return pfs_fail_errno(errno, "%s/%s", c->data, in);
    for (int i = 0; i < n; i++) {
        if (!err && entries[i]->d_name[0] != '.')
            err = fn(c, entries[i]->d_name, arg);
        free(entries[i]);
    }
    free(entries);
    return err;
}

/* --- using a directory ------------------------------------------------------------------------ */

/* Make a link in `dir` to where an entry of `base` will be found. */
static int link_entry(const struct pfs_pg_cluster *c, const char *name, const char *dir)
{
    const struct pfs_path entry = pfs_path("%s/base/%s", c->data, name);
    struct pfs_path target = pfs_path("%s/" PFS_PG_OWN_BASE "/%s", c->data, name);

    if (is_link(c->data, "base") && !realpath(entry.s, target.s))
        return pfs_fail_errno(errno, "%s", entry.s);
    if (symlink(target.s, pfs_path("%s/%s", dir, name).s) != 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "%s/%s", dir, name);
    return 0;
}

/* The mark comes first, so that no state has the link without it. */
static int link_base(const struct pfs_pg_cluster *c, const char *dir)
{
    const bool is_first = !is_link(c->data, "base");
    const struct pfs_path link = path_of(c, is_first ? PFS_PG_OWN_BASE : PFS_PG_DRAFT);
    const struct pfs_path id = pfs_path("%" PRIu32 "\n", pfs_client_branch_id(c->data));
    int err = each_entry(c, "base", link_entry, dir);

    if (!err)
        err = pfs_pg_replace_as_owner(c, PFS_PG_SCRATCH_MARK, id.s);
    if (err)
        return err;
    if (symlink(dir, link.s) != 0)
        return pfs_fail_errno(errno, "%s", link.s);
    if (is_first)
        return exchange_bases(c);
    if (rename(link.s, path_of(c, "base").s) != 0)
        return pfs_fail_errno(errno, "replacing %s/base", c->data);
    return 0;
}

/* The server is paused, or it could create a database in a directory that we have listed. */
int pfs_pg_scratch_use(const struct pfs_pg_cluster *c, const char *dir)
{
    struct pfs_server_pause pause = {0};
    struct pfs_pg_server server = {0};
    int lock, err = pfs_pg_server_lock(c, &lock);

    if (!err)
        err = pfs_pg_server_inspect(c->data, &server);
    if (!err && server.pid)
        err = pfs_server_pause_and_wait(&pause, server.pid);
    if (!err) {
        pfs_pg_owner_begin(c);
        err = link_base(c, dir);
        pfs_pg_owner_end();
    }
    pfs_server_resume(&pause, 0);
    pfs_close_quietly(lock);
    return err;
}

/* --- a branch of the cluster ------------------------------------------------------------------ */

int pfs_pg_scratch_stamp(const struct pfs_pg_cluster *c, struct pfs_path *out)
{
    struct pfs_pg_control control;
    pfs_lsn end;
    const int err = pfs_pg_cluster_wal_end(c, &control, &end);

    if (!err)
        *out = pfs_path(PFS_PG_CAPTURE_DIR "/.%" PRIX64 "-%" PRIX64, control.checkpoint, end);
    return err;
}

int pfs_pg_scratch_drop_capture(const struct pfs_pg_cluster *c)
{
    struct pfs_io *io;
    int err;

    pfs_pg_owner_begin(c);
    if (!(err = pfs_io_posix_create(c->data, &io))) {
        err = pfs_io_remove_tree(io, PFS_PG_CAPTURE_DIR);
        io->ops->destroy(io);
    }
    pfs_pg_owner_end();
    return err == PFS_ENOENT ? 0 : err;
}

/* A dropped database may have left an empty directory of that name, which is replaced. */
static int move_in(const struct pfs_pg_cluster *c, const char *name, const char *unused)
{
    const struct pfs_path from = pfs_path("%s/" PFS_PG_CAPTURE_DIR "/%s", c->data, name);

    (void)unused;
    if (rename(from.s, pfs_path("%s/" PFS_PG_OWN_BASE "/%s", c->data, name).s) != 0)
        return pfs_fail_errno(errno, "moving %s", from.s);
    return 0;
}

static int restore_base(const struct pfs_pg_cluster *c)
{
    struct pfs_path stamp;
    bool is_captured = false;
    int err = pfs_pg_scratch_stamp(c, &stamp);

    if (!err)
        err = pfs_check_exists(c->data, stamp.s, &is_captured);
    if (!err && is_captured)
        err = each_entry(c, PFS_PG_CAPTURE_DIR, move_in, NULL);
    else if (!err)
        pfs_notice("warning: this state of a `pagefs dev run` may lack databases that the run has "
                   "created; they refuse connections. To keep those, copy the run by its name "
                   "alone, or give it --no-scratch");
    return err ? err : exchange_bases(c);
}

static int is_own_mark(const struct pfs_pg_cluster *c, bool *out)
{
    const uint32_t ours = pfs_client_branch_id(c->data);
    uint32_t id;
    FILE *f;
    const int err = pfs_pg_read_as_owner(c->data, PFS_PG_SCRATCH_MARK, &f);

    if (err)
        return err;
    *out = fscanf(f, "%" SCNu32, &id) == 1 && id == ours;
    fclose(f);
    return ours ? 0 : pfs_fail(PFS_ESTALE, "%s was taken over, or its mount has ended", c->data);
}

/* The mark goes last, so that an interrupted call is repeated. */
static int take_in(const struct pfs_pg_cluster *c)
{
    int err = is_link(c->data, "base") ? restore_base(c) : 0;

    if (!err)
        err = pfs_pg_scratch_drop_capture(c);
    if (!err) /* it is the link now */
        err = pfs_pg_remove_as_owner(c, PFS_PG_OWN_BASE);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_SCRATCH_MARK);
}

int pfs_pg_scratch_take_in(const struct pfs_pg_cluster *c)
{
    bool is_own = false;
    int err;

    pfs_pg_owner_begin(c);
    err = is_own_mark(c, &is_own);
    if (err == PFS_ENOENT) /* as in nearly every cluster */
        err = 0;
    else if (!err && !is_own)
        err = take_in(c);
    pfs_pg_owner_end();
    return err;
}
